/** `deploy/systemd/install.sh`, in a directory that stands for a machine. */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { describeConfig } from '../../../../configs/describe.js';
import { onLinux } from '../../../support/needs.js';
import { fileWith, load } from '../../../configs/fixture.js';

const FILES = ['ca.pem', 'node.env', 'node.key', 'node.pem', 'node.yaml', 'storage.key'];
const UNIT = 'etc/systemd/system/quorumkv.service';
const DROP_IN = `${UNIT}.d/backups.conf`;

/** Commands that would change this computer only note their arguments in the file `calls`. */
class Machine {
  readonly root: string;
  readonly #t: ExecutionContext;

  constructor(t: ExecutionContext) {
    this.#t = t;
    this.root = dirname(fileWith(t, readFileSync('deploy/systemd/quorumkv.service'), 'quorumkv.service'));
    const script = readFileSync('deploy/systemd/install.sh', 'utf8')
      .replaceAll('$root/etc/', `$root${this.root}/etc/`)
      .replace(/^service_path=.*/m, 'service_path=$PATH')
      .replace(/^hidden_folders=.*/m, `hidden_folders=${this.root}/home`);
    if (script.replaceAll(`${this.root}/etc/`, '').includes('/etc/'))
      throw new Error("install.sh would use this computer's /etc");
    this.write('install.sh', script);
    this.write('calls', '');
    for (const name of FILES) this.write(`node1/${name}`, `/etc/quorumkv/${name}`);
    for (const name of ['chown', 'systemctl', 'useradd'])
      this.provide(name, `echo ${name} "$@" >> ${this.root}/calls`);
    this.provide('id', `if [ $1 = -u ]; then echo 0; else grep -q useradd ${this.root}/calls; fi`);
    this.provide('runuser', 'shift 3; exec "$@"');
    this.provide('kv-server', `cat ${this.root}/settings`);
    this.useBackups('s3://bucket/prefix');
  }

  useBackups(to: string, mountPoint = '/'): void {
    this.write(
      'settings',
      describeConfig(load(this.#t, JSON.stringify({ raft: { nodeID: 'n1' }, backups: { to } }))),
    );
    this.provide('df', `echo Filesystem; echo 'nas:/export 100 1 99   1% ${mountPoint}'`);
  }

  provide(command: string, body: string): void {
    this.write(`bin/${command}`, `#!/bin/sh\n${body}\n`);
  }

  write(file: string, text: string): void {
    mkdirSync(dirname(join(this.root, file)), { recursive: true });
    writeFileSync(join(this.root, file), text, { mode: 0o755 });
  }

  read(file: string): string {
    return readFileSync(join(this.root, file), 'utf8');
  }

  has(file: string): boolean {
    return existsSync(join(this.root, file));
  }

  /** Returns the messages. */
  install(exitCode: number, folders = ['node1'], variables = {}): string {
    const env = { PATH: `${this.root}/bin:${process.env['PATH']}`, ...variables };
    const { status, stderr } = spawnSync('sh', ['install.sh', ...folders], {
      cwd: this.root,
      env,
      encoding: 'utf8',
    });
    this.#t.is(status, exitCode, stderr);
    return stderr.replaceAll(this.root, '');
  }
}

onLinux('it creates the user, hides the files from others, and starts the service', (t) => {
  const machine = new Machine(t);
  t.is(machine.install(0), '');
  const etc = join(machine.root, 'etc/quorumkv');
  t.deepEqual(readdirSync(etc), FILES);
  t.is(statSync(etc).mode & 0o777, 0o750);
  for (const name of FILES) {
    t.is(statSync(join(etc, name)).mode & 0o777, 0o640);
    t.true(machine.read('calls').includes(`chown root:quorumkv ${etc}/${name}`));
  }
  t.is(machine.read(UNIT), machine.read('quorumkv.service'));
  t.false(machine.has(DROP_IN));
  t.regex(machine.read('calls'), /^useradd --system --uid 850 [^]*enable --now quorumkv\n$/);
});

onLinux(
  'only generated files and paths that the settings name are installed, and the rest is listed',
  (t) => {
    const machine = new Machine(t);
    const installed = ['bucket-ca.pem', 'two words', '.aws/profiles/config', 'certs/a.pem', 'keys/old.key'];
    const skipped = [
      ...['admin.token', 'admin.token.old', 'bucket', 'ca/ca.key', 'ca.key', 'ca.key.bak', 'former.key'],
      ...['keys/new.key', 'remark.key', '.aws/credentials', '.ssh/id'],
    ];
    for (const name of [...installed, ...skipped]) machine.write(`node1/${name}`, name);
    const variables = [
      'AWS_CONFIG_FILE=/etc/quorumkv/.aws/profiles/config',
      'NODE_EXTRA_CA_CERTS=/etc/quorumkv/bucket-ca.pem\r',
      'SSL_CERT_DIR=/etc/quorumkv/certs/',
      '#KEY=/etc/quorumkv/former.key',
    ];
    machine.write('node1/node.env', variables.join('\n'));
    const settings = [
      "caFile: '/etc/quorumkv/ca.pem' # not /etc/quorumkv/remark.key",
      'files: ["/etc/quorumkv/two words", /etc/quorumkv/keys/old.key]',
    ];
    machine.write('node1/node.yaml', settings.join('\n'));
    t.deepEqual(
      machine
        .install(0)
        .match(/(?<=skipped node1\/)[^,]+/g)!
        .sort(),
      skipped.map((name) => name.replace(/^(ca|\.ssh)\/.*/, '$1')).sort(),
    );
    for (const name of installed) {
      t.is(machine.read(`etc/quorumkv/${name}`), name);
      t.is(statSync(join(machine.root, 'etc/quorumkv', name)).mode & 0o777, 0o640);
    }
    for (const name of skipped) t.false(machine.has(`etc/quorumkv/${name}`), name);
  },
);

onLinux('a second run replaces no file, and restarts no node', (t) => {
  const machine = new Machine(t);
  machine.useBackups(`${machine.root}/backups`, '/mnt/quorumkv/backups');
  machine.install(0);
  const calls = machine.read('calls');
  const edited = ['etc/quorumkv/storage.key', 'etc/quorumkv/node.yaml', UNIT, DROP_IN];
  for (const file of edited) machine.write(file, 'edited');
  t.regex(machine.install(0), /kept \/etc\/quorumkv\/storage.key, which differs/);
  for (const file of edited) t.is(machine.read(file), 'edited');
  t.is(machine.read('calls'), `${calls}systemctl daemon-reload\nsystemctl enable --now quorumkv\n`);
  machine.write('node1/node.key', 'another');
  t.regex(machine.install(1), /has another node's key/);
});

onLinux('the service may write to the parent of the mount point, unless that is the root', (t) => {
  const machine = new Machine(t);
  const target = `${machine.root}/backups/cluster #1`;
  for (const [mountPoint, writable, warning] of [
    ['/mnt/quorumkv/backups', '/mnt/quorumkv', /^$/],
    ['/mnt/file server/backups', '/mnt/file server', /^$/],
    ['/backups', target, /can't start while \/backups hangs/],
    ['/', target, /own disk/],
  ] as const) {
    machine.useBackups(target, mountPoint);
    t.regex(machine.install(0), warning);
    t.true(machine.read(DROP_IN).endsWith(`\nReadWritePaths="-${writable}"\n`));
    rmSync(join(machine.root, DROP_IN));
  }
  t.true(existsSync(target));
});

onLinux('a wrong folder or user changes nothing', (t) => {
  const machine = new Machine(t);
  for (const folders of [[], [''], ['--help'], ['node1', 'node2'], ['node2']])
    t.regex(machine.install(1, folders), /pass the folder of one node/);
  machine.write('node1/node.yaml', '/srv/trial/node1/node.pem');
  t.regex(machine.install(1), /without --local/);
  machine.provide('id', 'echo 1000');
  t.regex(machine.install(1), /as root/);
  t.false(machine.has('etc'));
  t.is(machine.read('calls'), '');
});

onLinux('unusable backups, settings or programs start no service', (t) => {
  const machine = new Machine(t);
  for (const [target, message] of [
    ['calls/below-a-file', /can't write to/],
    ['home/backups', /the unit hides \/home/],
    ['100%', /backups.to must not contain a quote/],
  ] as const) {
    machine.useBackups(join(machine.root, target));
    t.regex(machine.install(1), message);
  }
  machine.provide('kv-server', '[ $1 = --version ]');
  t.regex(machine.install(1), /correct the files in \/etc\/quorumkv/);
  machine.provide('kv-server', 'exit 127');
  t.regex(machine.install(1), /for all users/);
  t.false(machine.has(DROP_IN));
  t.notRegex(machine.read('calls'), /systemctl/);
});

onLinux('with DESTDIR, it only copies the files', (t) => {
  const machine = new Machine(t);
  machine.install(0, ['node1'], { DESTDIR: 'image' });
  t.deepEqual(readdirSync(join(machine.root, 'image', machine.root, 'etc/quorumkv')), FILES);
  t.is(machine.read('calls'), '');
});

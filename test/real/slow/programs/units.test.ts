/** The programs with the variables and options of their systemd units. */

import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, chmodSync, readFileSync } from 'node:fs';
import type { ExecutionContext } from 'ava';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { certificates } from '../../../support/certificates.js';
import { WAIT_MS } from '../../../support/wait-for.js';
import { needs, onLinux, permission } from '../../../support/needs.js';
import { fileWith, kvServer, ready, seedFile, temporaryDirectory } from '../../../server/process.js';

const ISOLATED = ['unshare', '--user', '--map-root-user', '--net', '--mount', 'sh', '-ec'];
const test = needs(
  permission('set up a network in a user namespace', `${ISOLATED.join(' ')} '/sbin/ip link set lo up'`),
);

const PROGRAMS = [
  { unit: 'quorumkv', name: 'kv-server', options: ['--id', 'n1'], started: 'n1 listens' },
  {
    unit: 'quorumkv-gateway',
    name: 'kv-gateway',
    options: ['--endpoints', '127.0.0.1:1'],
    started: 'listening',
  },
];

function logs(program: Subprocess, text: string): Promise<void> {
  return program.waitUntil(`it logs "${text}"`, () => program.lastLines().includes(text), WAIT_MS);
}

for (const { unit, name, options, started } of PROGRAMS) {
  const unitText = readFileSync(`deploy/systemd/${unit}.service`, 'utf8');
  const unitVariables: readonly string[] = unitText.match(/(?<=^Environment=).*/gm) ?? [];

  const start = (t: ExecutionContext, address: string, variables = unitVariables) => {
    const cwd = temporaryDirectory(t);
    const hosts = fileWith(cwd, '127.0.0.1 localhost\n', 'hosts');
    fileWith(cwd, 'hosts: files\n', 'nsswitch.conf');
    const setUp =
      '/sbin/ip link set lo up; for file in *; do mount --bind $file /etc/$file; done; exec env "$@"';
    const command = [process.execPath, `${process.cwd()}/bin/${name}.js`, ...options, '--listen', address];
    const program = new Subprocess([...ISOLATED, setUp, 'sh', ...variables, ...command], { cwd });
    t.teardown(() => program.kill());
    return { program, hosts };
  };

  test.serial(`${name} waits for its name, and then for its address`, async (t) => {
    const { program, hosts } = start(t, 'late.test:8080');
    await logs(program, 'waiting to listen on late.test:8080: its name does not resolve');
    appendFileSync(hosts, '192.0.2.1 late.test\n');
    await logs(program, 'this machine has no such address');
    await logs(program, "listen on ':8080' or the private address, and advertise the public one");
    const enter = [`--target=${program.pid}`, '--user', '--net', '--preserve-credentials'];
    execFileSync('nsenter', [...enter, '/sbin/ip', 'address', 'add', '192.0.2.1/32', 'dev', 'lo']);
    await logs(program, started);
    t.like(await program.stop(WAIT_MS), { code: 0 });
  });

  test.serial(
    `${name} exits with 1 for a bad setting, and for a missing address outside its unit`,
    async (t) => {
      t.like(await start(t, '192.0.2.1:99999').program.ended, { code: 1 });
      const { program } = start(t, '192.0.2.1:8080', []);
      t.like(await program.ended, { code: 1 });
      t.regex(program.lastLines(), /no such address/);
    },
  );

  test.serial(`a reload ends a starting ${name} in the way after which its unit restarts it`, async (t) => {
    const { program } = start(t, '192.0.2.1:8080');
    await logs(program, 'waiting to listen');
    program.signal('SIGHUP');
    const { signal } = await program.ended;
    t.true(unitText.includes(`\nRestartForceExitStatus=${signal}\n`));
  });
}

onLinux.serial("the node's unit fails a reload if the file is invalid", async (t) => {
  const folder = temporaryDirectory(t);
  const { file, url } = await seedFile(folder, '');
  const node = new Subprocess([process.execPath, 'bin/kv-server.js', '--config', file]);
  t.teardown(() => node.kill());
  await ready(url);
  const launcher = `#!/bin/sh\nexec '${process.execPath}' bin/kv-server.js "$@"\n`;
  chmodSync(fileWith(folder, launcher, 'kv-server'), 0o755);
  const commands = readFileSync('deploy/systemd/quorumkv.service', 'utf8').match(/(?<=^ExecReload=).*/gm)!;
  const script = commands.join(' && ').replace('/etc/quorumkv/node.yaml', file);
  const env = { PATH: folder, MAINPID: String(node.pid) };
  const reload = () => spawnSync('/bin/sh', ['-c', script], { env, encoding: 'utf8' });

  appendFileSync(file, 'limits: { requestsPerSecond: 1000 }\n');
  t.like(reload(), { status: 0, stdout: '' });
  await logs(node, 'settings-changed');
  appendFileSync(file, 'auth: { clinets: [] }\n');
  const { status, stderr } = reload();
  t.is(status, 1);
  t.regex(stderr, /clinets/);
});

onLinux.serial("the manual's drop-in and gateway.env reach a node with TLS and tokens", async (t) => {
  const page = readFileSync('docs/operations/deploy.md', 'utf8');
  const readSetting = (name: string): string => new RegExp(`^${name}=(.+)`, 'm').exec(page)![1]!;
  const { ca, certFile, keyFile } = await certificates(t);
  const token = 'only-for-this-test';
  const folder = temporaryDirectory(t);
  const { file, addresses } = await seedFile(
    folder,
    `tls: { certFile: ${certFile}, keyFile: ${keyFile} }
auth: { peerSecret: only-for-this-cluster, clients: [{ name: shop, token: ${token}, rights: write }] }`,
  );
  await kvServer(t, ['--config', file]).logs('listens');
  fileWith(folder, ca, readSetting('LoadCredential').split(':')[0]);
  const [address] = await freeAddresses(1);
  const variables = { KV_ENDPOINTS: `https://${addresses[0]}`, GATEWAY_ADDR: address, KV_TOKEN: token };
  for (const name of Object.keys(variables)) t.truthy(readSetting(name));
  const command = readSetting('ExecStart').replace('kv-gateway', '"$0" bin/kv-gateway.js');
  const gateway = new Subprocess(['/bin/sh', '-c', `exec ${command}`, process.execPath], {
    env: { CREDENTIALS_DIRECTORY: folder, ...variables },
  });
  t.teardown(() => gateway.kill());
  await ready(`http://${address}`);
  const response = await fetch(`http://${address}/set`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
    body: JSON.stringify({ key: 'colour', value: 'blue' }),
  });
  t.is(response.status, 200, await response.text());
});

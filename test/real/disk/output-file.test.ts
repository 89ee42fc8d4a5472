/** Output of exports and backups to targets that only a privileged user can create. */

import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { writeOutput } from '../../../apps/cli/files/output-file.js';
import { write } from '../../../apps/cli/output.js';
import { directory } from '../../apps/cli/kv.js';
import { needs, permission } from '../../support/needs.js';

const output = (file: string, text = 'all of it') => writeOutput(file, (out) => write(out, text));

needs(permission('create a device', 'mknod null c 1 3'))('a device is written to directly', async (t) => {
  const device = join(await directory(t), 'null');
  // A second device node like /dev/null.
  t.is(spawnSync('mknod', [device, 'c', '1', '3']).status, 0);
  await output(device).catch((error: unknown) => t.like(error, { code: 'EACCES' }));
  t.true(lstatSync(device).isCharacterDevice());
});

/**
 * A mounted file can't be replaced. Unprivileged users can only mount one in their own mount
 * namespace.
 */
const MOUNTED = ['unshare', '--user', '--map-root-user', '--mount', 'sh', '-ec'];
const BIND_MOUNT = permission(
  'mount a file in a user namespace',
  `touch a b; ${MOUNTED.join(' ')} 'mount --bind a b'`,
);

needs(BIND_MOUNT)('a mounted file is written in place', async (t) => {
  const folder = await directory(t);
  const [outside, file] = [join(folder, 'outside'), join(folder, 'file')];
  for (const name of [outside, file]) writeFileSync(name, 'before, and longer than what follows');
  const mount = `mount --bind '${outside}' '${file}'`;
  const [command, ...args] = MOUNTED;
  const script = `
    import { writeOutput } from '${resolve('dist/apps/cli/files/output-file.js')}';
    await writeOutput('${file}', async (out) => void out.write('all of it'));`;
  const run = `${mount}; '${process.execPath}' --input-type=module -e "$SCRIPT"`;
  const { status, stderr } = spawnSync(command!, [...args, run], {
    env: { ...process.env, SCRIPT: script },
    encoding: 'utf8',
  });
  t.is(status, 0, stderr);
  t.is(readFileSync(outside, 'utf8'), 'all of it');
  t.deepEqual(readdirSync(folder).toSorted(), ['file', 'outside']);
});

/** Replaces a file in another process, which then runs `setup`. Returns its warnings. */
function replace(file: string, setup = '', flags: readonly string[] = []): string {
  const script = `
    import { writeText } from '${resolve('dist/apps/cli/files/output-file.js')}';
    ${setup};
    await writeText('${file}', ['secret']);`;
  return spawnSync(process.execPath, [...flags, '--input-type=module', '-e', script], { encoding: 'utf8' })
    .stderr;
}

const readMode = (file: string) => (statSync(file).mode & 0o777).toString(8);

needs(permission('give a file away', 'touch a; chown 1234:5678 a'))(
  "a file whose group can't be kept gains no readers",
  async (t) => {
    const folder = await directory(t);
    chownSync(folder, 1234, 1234);
    const file = join(folder, 'api.env');
    for (const [before, after] of Object.entries({ 640: '600', 604: '600', 664: '644', 644: '644' })) {
      writeFileSync(file, 'before');
      chownSync(file, 1234, 5678);
      chmodSync(file, before);
      const warnings = replace(file, 'process.setgroups([]); process.setgid(1234); process.setuid(1234)');
      t.deepEqual([readMode(file), readFileSync(file, 'utf8')], [after, 'secret']);
      t.is(warnings.includes(`gets mode ${after} instead of ${before}`), before !== after, warnings);
    }
  },
);

const ACL = permission('set an ACL', 'touch a; setfacl -m u:1234:r a');

needs(ACL)('a file that loses its ACL gains no readers', async (t) => {
  const file = join(await directory(t), 'api.env');
  const modes = { 'u:1234:r,g::-,o::-': '600', 'u:1234:-,g::r,o::r': '600', 'u:1234:rw,g::r,o::r': '644' };
  for (const [acl, mode] of Object.entries(modes)) {
    writeFileSync(file, 'before');
    execFileSync('setfacl', ['--set', `u::rw,${acl}`, file]);
    t.regex(replace(file), new RegExp(`loses its ACL.*\\n.*gets mode ${mode} instead`));
    t.is(readMode(file), mode);
  }
});

needs(ACL)("a folder's default ACL adds no readers, and stays for a file that had it", async (t) => {
  const folder = await directory(t);
  const [older, newer] = [join(folder, 'older'), join(folder, 'newer')];
  writeFileSync(older, 'before', { mode: 0o640 });
  execFileSync('setfacl', ['--default', '-m', 'u:1234:r', folder]);
  writeFileSync(newer, 'before', { mode: 0o640 });
  t.regex(replace(older), /gets mode 600 instead of 640/);
  t.is(replace(newer), '');
  t.deepEqual([readMode(older), readMode(newer)], ['600', '640']);
});

/** The optional dependency that reads ACLs is an addon. */
const WITHOUT_KOFFI = ['--no-addons'];

needs(ACL)('without koffi, an ACL adds no readers, and a file without one keeps its mode', async (t) => {
  const folder = await directory(t);
  const [plain, shared, link] = [join(folder, 'plain'), join(folder, 'shared'), join(folder, 'link')];
  writeFileSync(plain, 'before', { mode: 0o640 });
  t.is(replace(plain, '', WITHOUT_KOFFI), '');
  t.is(readMode(plain), '640');
  writeFileSync(shared, 'before');
  symlinkSync(shared, link);
  for (const acl of ['u:1234:r,g::-,o::-', 'u:1234:-,g::r,o::r']) {
    execFileSync('setfacl', ['--set', `u::rw,${acl}`, shared]);
    t.regex(replace(link, '', WITHOUT_KOFFI), /ACL.*koffi.*\n.*gets mode 600 instead/);
    t.deepEqual([readMode(shared), readFileSync(shared, 'utf8')], ['600', 'secret']);
  }
  execFileSync('setfacl', ['--default', '-m', 'u:1234:r', folder]);
  t.regex(replace(plain, '', WITHOUT_KOFFI), /gets mode 600 instead of 640/);
});

needs(ACL)('without koffi and ls, a replaced file is private', async (t) => {
  const file = join(await directory(t), 'api.env');
  writeFileSync(file, 'before');
  execFileSync('setfacl', ['--set', 'u::rw,u:1234:r,g::-,o::-', file]);
  t.regex(replace(file, `process.env.PATH = '${file}'`, WITHOUT_KOFFI), /gets mode 600 instead of 640/);
  t.is(readMode(file), '600');
});

/** Output of exports and backups to targets that only a privileged user can create. */

import { spawnSync } from 'node:child_process';
import { lstatSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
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

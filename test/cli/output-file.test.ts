/**
 * Output of exports and backups: files that are replaced, and targets that are written in place.
 */

import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import test from 'ava';
import { writeOutput } from '../../cli/files/output-file.js';
import { write } from '../../cli/output.js';
import { directory } from './kv.js';
import { needs, permission } from '../needs.js';

const output = (file: string, text = 'all of it') => writeOutput(file, (out) => write(out, text));
const failure = (file: string) =>
  writeOutput(file, async (out) => {
    await write(out, 'half');
    throw new Error('broken off');
  });

test('a regular file is replaced once the new one is complete, and keeps its permissions', async (t) => {
  const folder = await directory(t);
  const file = join(folder, 'file');
  writeFileSync(file, 'before');
  chmodSync(file, 0o600);
  await t.throwsAsync(failure(file), { message: 'broken off' });
  t.is(readFileSync(file, 'utf8'), 'before');
  await output(file);
  t.is(readFileSync(file, 'utf8'), 'all of it');
  t.is(statSync(file).mode & 0o777, 0o600);
  t.deepEqual(readdirSync(folder), ['file']);
});

test('a missing folder is named, with the remedy', async (t) => {
  const folder = join(await directory(t), 'missing');
  await t.throwsAsync(output(join(folder, 'file')), {
    message: `the folder ${folder} does not exist: create it first`,
  });
});

test('links are kept, also one to a missing file', async (t) => {
  const folder = await directory(t);
  const [file, link] = [join(folder, 'file'), join(folder, 'link')];
  symlinkSync('file', link);
  for (const text of ['first', 'second']) {
    await output(link, text);
    t.is(readFileSync(file, 'utf8'), text);
    t.true(lstatSync(link).isSymbolicLink());
  }
});

test('a pipe is written to directly', async (t) => {
  const pipe = join(await directory(t), 'pipe');
  t.is(spawnSync('mkfifo', [pipe]).status, 0);
  const [text] = await Promise.all([readFile(pipe, 'utf8'), output(pipe)]);
  t.is(text, 'all of it');
  t.true(lstatSync(pipe).isFIFO());
});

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
    import { writeOutput } from '${resolve('dist/cli/files/output-file.js')}';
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

/**
 * Output of exports and backups: files that are replaced, and targets that are written in place.
 */

import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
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
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import test from 'ava';
import { writeOutput } from '../../../apps/cli/files/output-file.js';
import { write } from '../../../apps/cli/output.js';
import { onlyOn } from '../../support/needs.js';
import { directory } from './kv.js';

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
  chmodSync(file, 0o640);
  await t.throwsAsync(failure(file), { message: 'broken off' });
  t.is(readFileSync(file, 'utf8'), 'before');
  await output(file);
  t.is(readFileSync(file, 'utf8'), 'all of it');
  t.is(statSync(file).mode & 0o777, 0o640);
  t.deepEqual(readdirSync(folder), ['file']);
});

onlyOn('root', process.getuid?.() === 0)('a file that root replaces keeps its owner and group', async (t) => {
  const file = join(await directory(t), 'api.env');
  writeFileSync(file, 'before', { mode: 0o640 });
  chownSync(file, 1234, 5678);
  await output(file);
  t.like(statSync(file), { uid: 1234, gid: 5678, mode: 0o100640, size: 'all of it'.length });
});

test('a new file is private, and so is a file that is not complete yet', async (t) => {
  const folder = await directory(t);
  const file = join(folder, 'file');
  const listModes = () => readdirSync(folder).map((name) => statSync(join(folder, name)).mode & 0o777);
  await output(file);
  t.deepEqual(listModes(), [0o600]);
  await writeOutput(file, async (out) => {
    await once(out, 'open');
    t.deepEqual(listModes(), [0o600, 0o600]);
  });
});

test('a failure before the file is open leaves no partial one', async (t) => {
  const folder = await directory(t);
  let stream: Writable | undefined;
  const failed = writeOutput(join(folder, 'file'), (out) => {
    stream = out;
    return Promise.reject(new Error('at once'));
  });
  await t.throwsAsync(failed, { message: 'at once' });
  t.true(stream?.closed);
  t.deepEqual(readdirSync(folder), []);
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

/** The number and size of a log's files. */

import { readdir, stat } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import type { OpenedLog } from '../../../persistence/log/files/log-files.js';
import { openLogFiles } from '../../../persistence/log/files/log-files.js';
import type { LogStore } from '../../../persistence/log-store.js';
import {
  ALL,
  appended,
  compacted,
  entriesOf,
  entry,
  hardState,
  plain,
  readOf,
} from '../../support/contracts/log-store.js';
import { longTest } from '../../support/size.js';
import { waitFor } from '../../support/wait-for.js';
import { inTemporaryDirectory, unexpected } from '../directories.js';

function open(directory: string, segmentBytes?: number): Promise<OpenedLog> {
  const options = { owner: 'node1', tailBytesMax: ALL, fatal: unexpected };
  return openLogFiles(directory, segmentBytes === undefined ? options : { ...options, segmentBytes });
}

async function fill(store: LogStore, last: number): Promise<void> {
  for (let index = 1; index <= last; index += 1)
    await appended(store, { entries: entriesOf(index, index, 1), hardState: hardState(1, 'node1', index) });
}

longTest('a small log takes little disk space, and most writes do not extend its files', (t) =>
  inTemporaryDirectory(async (directory) => {
    const { store, size } = await open(directory);
    t.deepEqual(size(), { files: 0, bytes: 0 });
    const sizes = new Set<number>();
    for (let index = 1; index <= 1000; index += 1) {
      await appended(store, { entries: [entry(index, 1, 'x'.repeat(1000))], hardState: hardState(1) });
      sizes.add(size().bytes);
    }
    const [first] = sizes;
    t.is(first, 4096);
    t.true(sizes.size < 15, [...sizes].join());
    const [name = ''] = await readdir(directory);
    t.deepEqual(size(), { files: 1, bytes: (await stat(path.join(directory, name))).size });
    await appended(store, { entries: [entry(1001, 1, 'x'.repeat(1024 * 1024))], hardState: hardState(1) });
    const { bytes } = size();
    await appended(store, { entries: [entry(1002, 1, 'x')], hardState: hardState(1) });
    t.is(size().bytes, bytes);
    await store.close();
  }),
);

test('a compaction deletes unused files, but none that is being read', (t) =>
  inTemporaryDirectory(async (directory) => {
    const { store, size } = await open(directory, 1000);
    await fill(store, 300);
    t.true(size().files > 10);
    const reading = readOf(store, 1, 300);
    await compacted(store, { index: 299, term: 1 });
    t.deepEqual(plain(await reading), plain(entriesOf(1, 300, 1)));
    await waitFor(
      'the other files are gone',
      async () => size().files <= 2 && (await readdir(directory)).length === size().files,
    );
    await store.close();
  }));

longTest('files left by a compaction are deleted after the next start', (t) =>
  inTemporaryDirectory(async (directory) => {
    const first = await open(directory, 1000);
    await fill(first.store, 300);
    await compacted(first.store, { index: 290, term: 1 });
    await first.store.close();
    t.true((await readdir(directory)).length > 5);
    const { store, recovered } = await open(directory, 1000);
    t.is(recovered.base.index, 290);
    await waitFor('the other files are gone', async () => (await readdir(directory)).length <= 2);
    await store.close();
  }),
);

/** A state with blob files has the same contract as any other. */

import { readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { openDiskStateStore } from '../../../persistence/state/disk-state-store.js';
import { isRowKey } from '../../../persistence/state/state-rows.js';
import type { BlobOptions } from '../../../persistence/state/blobs/blob-database.js';
import {
  finished,
  restoredRows,
  restoreOf,
  stateRestoreContract,
} from '../../support/contracts/state-restore.js';
import type { StateContract } from '../../support/contracts/state-store.js';
import {
  appliedAt,
  batchOf,
  scanOf,
  stateStoreContract,
  valuesOf,
  written,
} from '../../support/contracts/state-store.js';
import { waitFor } from '../../support/wait-for.js';
import { temporaryDirectory, unexpected } from '../directories.js';
import { anyEngine } from '../engines.js';
import { bySize } from '../../support/size.js';

/** Every row but the applied position is in a file, and files are rewritten all the time. */
const blobs: BlobOptions = { isValue: isRowKey, isEnabled: () => true, bytesMin: 0, sparseFilesMax: 0 };

const contract: StateContract = {
  runs: bySize({ short: 2, long: 25 }),
  harness: async () => {
    const { path: directory, remove } = await temporaryDirectory();
    return {
      open: () => openDiskStateStore({ engine: anyEngine, directory, fatal: unexpected, blobs }),
      dispose: remove,
    };
  },
};
stateStoreContract(test, 'blob files', contract);
stateRestoreContract(test, 'blob files', contract);

test('deleted blobs free disk space, even if nothing else is written', async (t) => {
  const { path: directory, remove } = await temporaryDirectory();
  const state = await openDiskStateStore({
    engine: anyEngine,
    directory,
    fatal: unexpected,
    blobs: { ...blobs, sparseFilesMax: 2 },
  });
  const files = (): number => readdirSync(path.join(directory, '000001/values')).length;
  const row = (at: number): string => `row${at}`;
  for (let at = 1; at <= 24; at += 1) await written(state, batchOf(at, { [row(at)]: row(at) }));
  t.is(files(), 24);
  const deleted = Array.from({ length: 22 }, (_, at) => row(at + 1));
  await written(state, batchOf(25, {}, deleted));
  await waitFor('the files are removed', () => files() < 12);
  t.deepEqual((await valuesOf(state, [row(1), row(23), row(24)])).map(String), [
    'undefined',
    row(23),
    row(24),
  ]);
  await state.close();
  await remove();
});

test('blobs are readable even if writing them is off', async (t) => {
  const { path: directory, remove } = await temporaryDirectory();
  const options = { engine: anyEngine, directory, fatal: unexpected };
  const value = 'long'.repeat(2000);
  const first = await openDiskStateStore({ ...options, blobs: { isEnabled: () => true } });
  await written(first, batchOf(1, { v1: value, k1: value }));
  await first.close();
  t.is(readdirSync(path.join(directory, '000001/values')).length, 1);
  // As the conversion of a directory does.
  const second = await openDiskStateStore(options);
  t.deepEqual((await valuesOf(second, ['v1', 'k1'])).map(String), [value, value]);
  const { entries } = await scanOf(second);
  t.deepEqual(
    entries.map(([key, found]) => [key, String(found)]),
    [
      ['k1', value],
      ['v1', value],
    ],
  );
  await second.close();
  await remove();
});

test('a restore puts blobs into few files', async (t) => {
  const { path: directory, remove } = await temporaryDirectory();
  const options = { engine: anyEngine, directory, fatal: unexpected };
  const state = await openDiskStateStore({ ...options, blobs: { isEnabled: () => true } });
  const restore = await restoreOf(state);
  const value = 'long'.repeat(2000);
  for (let at = 100; at < 150; at += 1) await restoredRows(restore, { [`v${at}`]: value, [`k${at}`]: 's' });
  await finished(restore, appliedAt(9, 2));
  t.is(readdirSync(path.join(directory, '000002/values')).length, 1);
  t.deepEqual((await valuesOf(state, ['v100', 'k100', 'v149'])).map(String), [value, 's', value]);
  await state.close();
  await remove();
});

test('a blob file that a kill left incomplete is not damage', async (t) => {
  const { path: directory, remove } = await temporaryDirectory();
  const options = { engine: anyEngine, directory, fatal: unexpected, blobs };
  const first = await openDiskStateStore(options);
  await written(first, batchOf(1, { a: 'value' }));
  await first.close();
  const files = path.join(directory, '000001/values');
  writeFileSync(path.join(files, '00000002.values'), '');
  writeFileSync(path.join(files, '00000003.values.part'), 'half');
  const second = await openDiskStateStore(options);
  // Each write checks one of the files for garbage.
  for (let at = 2; at <= 6; at += 1) await written(second, batchOf(at, { a: `value ${at}` }));
  t.deepEqual((await valuesOf(second, ['a'])).map(String), ['value 6']);
  await second.close();
  t.false(readdirSync(files).includes('00000003.values.part'));
  await remove();
});

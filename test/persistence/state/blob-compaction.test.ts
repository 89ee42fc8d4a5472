/** A compaction on request collects the blob files that are mostly live, too. */

import { existsSync, promises, readdirSync, statSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Database } from '../../../persistence/engine/database.js';
import { ALL_ROWS } from '../../../persistence/engine/engine.js';
import { withChecksum } from '../../../persistence/records.js';
import { openBlobDatabase } from '../../../persistence/state/blobs/blob-database.js';
import { decodeReference } from '../../../persistence/state/blobs/blob-files.js';
import { temporaryDirectory, unexpected } from '../directories.js';
import { longTest } from '../../support/size.js';

const [FILES, BLOBS_PER_FILE, BLOB_BYTES] = [20, 5, 1000];
const OPTIONS = { isEnabled: () => true, isValue: () => true, bytesMin: 0 };

const KEYS = Array.from({ length: FILES * BLOBS_PER_FILE }, (_, at) => Buffer.from(`key${at}`));
const isDeleted = (_: unknown, at: number): boolean => at % BLOBS_PER_FILE === 1;
const createRecord = (key: Buffer): Buffer => withChecksum(key, Buffer.alloc(BLOB_BYTES - 4, key));

/** An engine in memory. Before each of its steps, it checks what a crash would leave. */
function createEngine(folder: string): Database {
  const rows = new Map<string, Buffer>();
  let synced = new Map(rows);
  const step = (change: () => void): Promise<void> => {
    const files = [...synced, ...rows].map(([key, row]) => decodeReference(Buffer.from(key), row)!.file);
    const isLost = (file: number) =>
      !existsSync(path.join(folder, `${String(file).padStart(8, '0')}.values`));
    if (files.some(isLost)) throw new Error('a row refers to a file that is gone');
    change();
    return Promise.resolve();
  };
  return {
    write: (operations) =>
      step(() => {
        for (const one of operations)
          if (one.type === 'put') rows.set(String(one.key), one.value);
          else rows.delete(String(one.key));
      }),
    sync: () => step(() => (synced = new Map(rows))),
    getMany: (keys) => Promise.resolve(keys.map((key) => rows.get(String(key)))),
    rows: () => ({ next: () => Promise.resolve([]), end: () => Promise.resolve() }),
    compact: () => Promise.resolve([]),
    close: () => step(() => undefined),
  };
}

/** A fifth of each file is garbage. */
async function openWithGarbage(t: ExecutionContext, { isRestarted = false } = {}) {
  const { path: directory, remove } = await temporaryDirectory();
  t.teardown(remove);
  const folder = path.join(directory, 'values');
  const engine = createEngine(folder);
  const open = () => openBlobDatabase(engine, directory, OPTIONS, (error) => unexpected(error as never));
  let database = await open();
  t.teardown(() => database.close());
  for (let at = 0; at < KEYS.length; at += BLOBS_PER_FILE)
    await database.write(
      KEYS.slice(at, at + BLOBS_PER_FILE).map((key) => ({ type: 'put', key, value: createRecord(key) })),
    );
  await database.write(KEYS.filter(isDeleted).map((key) => ({ type: 'del', key })));
  await database.sync();
  if (isRestarted) database = await database.close().then(open);
  const countBlobs = (): number =>
    readdirSync(folder).reduce(
      (sum, name) => sum + Math.floor(statSync(path.join(folder, name)).size / BLOB_BYTES),
      0,
    );
  const compact = async () => (await database.compact()).filter(({ bytes }) => bytes > 0);
  return { database, countBlobs, compact };
}

for (const isRestarted of [false, true])
  longTest(
    `a compaction leaves only live blobs, and no crash loses one (restarted: ${isRestarted})`,
    async (t) => {
      const { database, countBlobs, compact } = await openWithGarbage(t, { isRestarted });
      t.deepEqual(await compact(), []);
      t.is(countBlobs(), 80);
      const expected = KEYS.map((key, at) => (isDeleted(key, at) ? undefined : createRecord(key)));
      t.deepEqual(await database.getMany(KEYS), expected);
    },
  );

longTest('a compaction brings back no blob that is deleted meanwhile', async (t) => {
  const { database, compact } = await openWithGarbage(t);
  const compacting = compact();
  const deleted = KEYS.filter((_, at) => at % BLOBS_PER_FILE === 0);
  for (const key of deleted) await database.write([{ type: 'del', key }]);
  await compacting;
  t.deepEqual((await database.getMany(deleted)).filter(Boolean), []);
  t.is((await database.getMany(KEYS)).filter(Boolean).length, 60);
});

longTest('a compaction reports the files that a read still needs', async (t) => {
  const { database, compact } = await openWithGarbage(t);
  const iterator = database.rows({ ...ALL_ROWS, reverse: false, limit: -1, readAheadBytes: 1 });
  t.deepEqual(await compact(), [{ cause: 'read', bytes: KEYS.length * BLOB_BYTES }]);
  await iterator.end();
  t.deepEqual(await compact(), []);
});

test.serial('on a full disk, a compaction copies no live blob, and reports the garbage', async (t) => {
  const { countBlobs, compact } = await openWithGarbage(t);
  const { statfs } = promises;
  const replace = (by: unknown): void => {
    Object.assign(promises, { statfs: by });
    syncBuiltinESMExports();
  };
  t.teardown(() => replace(statfs));
  replace(() => Promise.resolve({ bavail: 1, bsize: 4096 }));
  t.deepEqual(await compact(), [{ cause: 'values', bytes: FILES * BLOB_BYTES }]);
  t.is(countBlobs(), 100);
});

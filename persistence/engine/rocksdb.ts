/**
 * RocksDB through the discontinued package `rocksdb`, for those who have installed it; the only
 * file that imports it. Its binary aborts the process on unsupported machines
 * (`docs/internals/storage.md`), so only `load-engine.ts` imports this, after a probe.
 */

import rocksdb from 'rocksdb';
import { watchBackgroundErrors } from './engine-properties.js';
import {
  ALL_ROWS,
  CHAINED_OPERATIONS_MIN,
  OVERLAP_OPERATIONS,
  SYNC_OPERATIONS,
  addOperations,
} from './engine.js';
import type { Engine, EngineDatabase, EngineOptions, KeyBounds } from './engine.js';

/** RocksDB's own names; all values are numbers. */
const PROPERTIES = [
  'estimate-num-keys',
  'cur-size-all-mem-tables',
  'estimate-table-readers-mem',
  'block-cache-usage',
  'num-files-at-level0',
  'num-running-flushes',
  'num-running-compactions',
  'estimate-pending-compaction-bytes',
  'total-sst-files-size',
  'is-write-stopped',
];

const UNSYNCED = { sync: false };

export const rocksdbEngine: Engine = {
  name: 'rocksdb',
  supportsBlobs: true,
  async open(options) {
    const { directory, compression, cacheBytes, writeBufferBytes } = options;
    const database = rocksdb(directory);
    const sizes = { cacheSize: cacheBytes, writeBufferSize: writeBufferBytes };
    await fromCallback((done) => database.open({ createIfMissing: true, compression, ...sizes }, done));
    return adapt(database, options);
  },
};

function adapt(database: rocksdb.RocksDB, options: EngineOptions): EngineDatabase {
  // Syncs every write-ahead log, not only the newest.
  const sync = (): Promise<void> =>
    fromCallback((done) => database.batch(SYNC_OPERATIONS, { sync: true }, done));
  const errors = watchBackgroundErrors(
    { getProperty: (name) => database.getProperty(name), probe: sync },
    options,
  );
  return {
    batch: (operations) =>
      fromCallback((done) => {
        errors.expectWork();
        if (operations.length < CHAINED_OPERATIONS_MIN) database.batch(operations, UNSYNCED, done);
        else addOperations(database.batch(), operations).write(UNSYNCED, done);
      }),
    sync: () => sync().then(errors.check),
    getMany: (keys) => fromCallback((done) => database.getMany(keys, done)),
    iterator({ readAheadBytes, ...range }) {
      const iterator = database.iterator({ ...range, highWaterMark: readAheadBytes });
      return {
        // The binding has read ahead, and returns row by row.
        next: () =>
          fromCallback((done) =>
            iterator.next((error, key, value) => done(error, key && value ? [[key, value]] : [])),
          ),
        end: () => fromCallback((done) => iterator.end(done)),
      };
    },
    tables: {
      approximateBytes: ({ gte, lt }) => fromCallback((done) => database.approximateSize(gte, lt, done)),
      compact: (range) => compact(database, range).then(errors.check),
    },
    properties: () =>
      Object.fromEntries(
        PROPERTIES.flatMap((name) => {
          const text = database.getProperty(`rocksdb.${name}`);
          return text === '' ? [] : [[name.replaceAll('-', '_'), Number(text)]];
        }),
      ),
    async close() {
      await errors.stop();
      await fromCallback((done) => database.close(done));
    },
  };
}

/**
 * RocksDB flushes the memtable only if it has a key in the compacted range, so the last step
 * compacts a key that `OVERLAP_OPERATIONS` has just written.
 */
async function compact(database: rocksdb.RocksDB, { gte, lt }: KeyBounds): Promise<void> {
  await fromCallback((done) => database.compactRange(gte, lt, done));
  await fromCallback((done) => database.batch(OVERLAP_OPERATIONS, UNSYNCED, done));
  await fromCallback((done) => database.compactRange(ALL_ROWS.gte, ALL_ROWS.gte, done));
}

function fromCallback<T = void>(
  call: (done: (error?: Error | null, result?: T) => void) => void,
): Promise<T> {
  return new Promise((resolve, reject) =>
    call((error, result) => {
      if (error) reject(error);
      else resolve(result as T);
    }),
  );
}

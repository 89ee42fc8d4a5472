/**
 * RocksDB through `rocksdb-native`; the only file that imports it. Its binaries are built without
 * compression. Every table file gets a Bloom filter, and every read verifies block checksums.
 */

import { createRequire } from 'node:module';
import type RocksDB from 'rocksdb-native';
import { oneLine } from '../errors.js';
import { errorCode } from '../files.js';
import { BackoffTimer } from '../backoff-timer.js';
import { watchBackgroundErrors } from './engine-properties.js';
import { SYNC_OPERATIONS, isCompactionDue } from './engine.js';
import type {
  Engine,
  EngineDatabase,
  EngineRow,
  Operation,
  RowIterator,
  RowRange,
  Tables,
} from './engine.js';
import { removeOldInfoLogs, trimInfoLog } from './info-log.js';
import { parseTableList } from './table-list.js';

/**
 * Uses `require`, since on Node.js 20 a failed `import` of the binary also causes an unhandled
 * rejection that kills the process.
 */
const Database = createRequire(import.meta.url)('#rocksdb-native') as typeof RocksDB;

const SETTINGS = Object.freeze({
  // At most one flush and one compaction at a time, so that a small machine has a core left for the
  // event loop.
  maxBackgroundJobs: 2,
  maxOpenFiles: 1000,
  tableBlockSize: 4096,
  // Keep filters out of the block cache, which has a fixed size that a large state would fill.
  tableCacheIndexAndFilterBlocks: false,
});
/**
 * RocksDB preallocates 1.1 times this for each write-ahead log. Two logs and a table file exist
 * during a flush, and must fit into the default of `limits.freeBytes`.
 */
const WRITE_BUFFER_BYTES_MAX = 16 * 1024 * 1024;

/** The block cache has 32 MiB or is off; it is off for a caller that asks for less than this. */
const BLOCK_CACHE_BYTES_MIN = 1024 * 1024;

/** The size that an iteration assumes for rows until it has read some. */
const FIRST_ROW_BYTES = 2048;
/**
 * The smallest row size that an iteration assumes, which bounds a read if later rows are larger.
 */
const ROW_BYTES_MIN = 256;
/** This many rows take about 3 ms to process, in one turn of the event loop. */
const ROWS_PER_READ_MAX = 512;

/**
 * `compactRange` mistakes a Buffer for its options, and encodes a string as UTF-8. So the database
 * is opened with this encoding for those bounds, and everything else uses a session without one.
 */
const LATIN1_KEYS: RocksDB.KeyEncoding = {
  preencode: (state, key) => void (state.end += key.length),
  encode: (state, key) => void state.buffer.write(key, 'latin1'),
};
/**
 * Forces the lowest level to be rewritten. Otherwise a file of tombstones may only be moved there.
 */
const FORCE_LOWEST_LEVEL = { bottommostLevelCompaction: 2 };

/** RocksDB's own names; all values are numbers. */
const PROPERTIES = [
  'estimate-num-keys',
  'cur-size-all-mem-tables',
  'estimate-table-readers-mem',
  'block-cache-usage',
  'num-files-at-level0',
  'estimate-pending-compaction-bytes',
  'total-sst-files-size',
  'is-write-stopped',
];
/** The binding only reports properties asynchronously, so they are sampled. */
const SAMPLE_INTERVAL_MS = 5_000;

export const rocksdbNativeEngine: Engine = {
  name: 'rocksdb-native',
  supportsBlobs: true,
  async open(options) {
    const { directory, cacheBytes, writeBufferBytes } = options;
    await removeOldInfoLogs(directory);
    const root = new Database(directory, {
      ...SETTINGS,
      writeBufferSize: Math.min(writeBufferBytes, WRITE_BUFFER_BYTES_MAX),
      blockCache: cacheBytes >= BLOCK_CACHE_BYTES_MIN,
      keyEncoding: LATIN1_KEYS,
    });
    await root.ready().catch(throwWithKind);
    const database = root.session({ keyEncoding: null });
    let properties = await readProperties(database);
    const maintain = async (): Promise<void> => {
      properties = await readProperties(database);
      await trimInfoLog(directory);
    };
    // Errors are ignored: this work doesn't affect the data, and the next pass tries again.
    const timer = new BackoffTimer(SAMPLE_INTERVAL_MS, () => void maintain().catch(() => undefined));
    // A read takes its view only once it runs in the thread pool, so a later write must wait for
    // it. A snapshot would work too, but releasing one blocks the event loop on a lock that
    // compactions hold.
    const reads = new Set<Promise<unknown>>();
    const batch: EngineDatabase['batch'] = async (operations) => {
      if (reads.size > 0) await Promise.allSettled(reads);
      await write(database, operations).catch(throwWithKind);
    };
    const errors = watchBackgroundErrors(
      { getProperty: (name) => database.getProperty(name), probe: () => batch(SYNC_OPERATIONS) },
      options,
    );
    return {
      batch(operations) {
        timer.reset();
        errors.expectWork();
        return batch(operations);
      },
      sync: () => sync(database, directory).catch(throwWithKind).then(errors.check),
      getMany(keys) {
        const read = getMany(database, keys).catch(throwWithKind);
        reads.add(read);
        return read.finally(() => reads.delete(read));
      },
      iterator: (range) => iterate(database, range),
      tables: adaptTables(root),
      listTableFiles: async () =>
        parseTableList((await database.getProperty('rocksdb.sstables')) ?? '', 'sst'),
      properties: () => properties,
      async close() {
        timer.stop();
        await errors.stop();
        await root.close();
      },
    };
  },
};

async function write(database: RocksDB, operations: readonly Operation[]): Promise<void> {
  if (operations.length === 0) return;
  const batch = database.write({ capacity: operations.length, autoDestroy: true });
  for (const operation of operations) {
    if (operation.type === 'put') batch.tryPut(operation.key, operation.value);
    else batch.tryDelete(operation.key);
  }
  await batch.flush();
}

/** The binding can't sync a write-ahead log, so this flushes: table files are synced. */
async function sync(database: RocksDB, directory: string): Promise<void> {
  await database.flush();
  const tableBytes = async (): Promise<number> =>
    Number(await database.getProperty('rocksdb.total-sst-files-size'));
  if (await isCompactionDue(directory, tableBytes)) await database.compact();
}

function adaptTables(root: RocksDB): Tables {
  return {
    approximateBytes: ({ gte, lt }) =>
      root.approximateSize(gte.toString('latin1'), lt.toString('latin1')).then(Number, throwWithKind),
    compact: ({ gte, lt }) =>
      root
        .compactRange(gte.toString('latin1'), lt.toString('latin1'), FORCE_LOWEST_LEVEL)
        .catch(throwWithKind),
  };
}

async function getMany(database: RocksDB, keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
  if (keys.length === 0) return [];
  const batch = database.read({ capacity: keys.length, autoDestroy: true });
  const values = keys.map((key) => batch.get(key));
  batch.tryFlush();
  return (await Promise.all(values)).map((value) => value ?? undefined);
}

/**
 * The binding reads ahead a fixed number of rows, whatever their size. To bound memory, each read
 * opens a new iterator on the same snapshot, with a limit based on the size of the previous rows.
 */
function iterate(database: RocksDB, range: RowRange): RowIterator {
  const { reverse, readAheadBytes } = range;
  const snapshot = database.snapshot();
  let { gte, lt } = range;
  let rowsLeft = range.limit < 0 ? Infinity : range.limit;
  let rowBytes = FIRST_ROW_BYTES;
  const next = async (): Promise<readonly EngineRow[]> => {
    const limit = Math.min(rowsLeft, ROWS_PER_READ_MAX, Math.ceil(readAheadBytes / rowBytes));
    if (limit === 0 || gte.compare(lt) >= 0) return [];
    // One slot more than the limit lets the binding detect the end without a second read.
    const rows = await collectRows(snapshot.iterator({ gte, lt, reverse, limit, capacity: limit + 1 }));
    rowsLeft = rows.length < limit ? 0 : rowsLeft - limit;
    const [lastKey] = rows.at(-1) ?? [];
    if (lastKey === undefined) return rows;
    const bytes = rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    rowBytes = Math.max(ROW_BYTES_MIN, bytes / rows.length);
    if (reverse) lt = Buffer.from(lastKey);
    else gte = Buffer.concat([lastKey, Buffer.of(0)]);
    return rows;
  };
  return { next: () => next().catch(throwWithKind), end: () => snapshot.close() };
}

/**
 * Uses events, since `for await` costs a promise per row. It doesn't wait for the iterator to
 * close, which takes another turn of the event loop. Closing the snapshot or database does wait.
 */
function collectRows(iterator: RocksDB.Iterator): Promise<readonly EngineRow[]> {
  const rows: EngineRow[] = [];
  return new Promise((resolve, reject) => {
    iterator
      .on('data', ({ key, value }) => rows.push([key, value]))
      .on('error', reject)
      .on('end', () => resolve(rows));
  });
}

async function readProperties(database: RocksDB): Promise<Readonly<Record<string, number>>> {
  const properties: Record<string, number> = {};
  for (const name of PROPERTIES) {
    const text = await database.getProperty(`rocksdb.${name}`);
    if (typeof text === 'string') properties[name.replaceAll('-', '_')] = Number(text);
  }
  const { cur_size_all_mem_tables: memtables = 0, block_cache_usage: cache = 0 } = properties;
  // Adds the property that LevelDB reports under this name.
  return { ...properties, approximate_memory_usage: memtables + cache };
}

/**
 * Restores the `IO error` or `Corruption` prefix of a RocksDB message. The binding drops the prefix
 * and uses one code for both, but messages of failed system calls start with `While`.
 */
function throwWithKind(error: unknown): never {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  const code = errorCode(cause);
  if (code === undefined) throw error;
  const message = oneLine(cause);
  const isSystemCall = /^(while |lock hold )/i.test(message) || code === 'ENOSPC' || code === 'ENOENT';
  throw new Error(`${isSystemCall ? 'IO error' : 'Corruption'}: ${message}`, { cause });
}

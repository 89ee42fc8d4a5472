/**
 * LevelDB through `classic-level`; the only file that imports it. It also loads on machines where
 * the binary of `rocksdb` doesn't.
 */

import { ClassicLevel } from '#classic-level';
import {
  ALL_ROWS,
  CHAINED_OPERATIONS_MIN,
  OVERLAP_OPERATIONS,
  SYNC_OPERATIONS,
  addOperations,
  isCompactionDue,
} from './engine.js';
import type { Engine, EngineDatabase, KeyBounds } from './engine.js';
import { parseTableList } from './table-list.js';

type Level = ClassicLevel<Buffer, Buffer>;

/** Maximum rows per call of the engine; fewer when `readAheadBytes` is reached first. */
const ROWS_PER_READ_MAX = 1000;
/** LevelDB's default of 2 MiB makes 500 files per gigabyte, and it keeps at most 1,000 open. */
const FILE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * A read through the thread pool costs ten times the CPU time of a synchronous read from memory. So
 * keys are read synchronously for up to this time. On a slow disk, the remaining keys are read in
 * the pool, so that the event loop is not blocked.
 */
const DIRECT_READS_MS_MAX = 2;
const { gte: NO_ROW, lt: AFTER_ALL_ROWS } = ALL_ROWS;

export const classicLevelEngine: Engine = {
  name: 'classic-level',
  supportsBlobs: true,
  async open(options) {
    const level: Level = new ClassicLevel(options.directory, {
      keyEncoding: 'buffer',
      valueEncoding: 'buffer',
      createIfMissing: true,
      compression: options.compression,
      cacheSize: options.cacheBytes,
      writeBufferSize: options.writeBufferBytes,
      maxFileSize: FILE_BYTES_MAX,
    });
    try {
      await level.open();
    } catch (error) {
      // The outer error only says `Database failed to open`.
      throw error instanceof Error && error.cause instanceof Error ? error.cause : error;
    }
    return adapt(level);
  },
};

function adapt(level: Level): EngineDatabase {
  return {
    batch: (operations) =>
      operations.length < CHAINED_OPERATIONS_MIN
        ? level.batch([...operations])
        : addOperations(level.batch(), operations).write(),
    sync: () => sync(level),
    getMany: (keys) => getMany(level, keys),
    iterator({ readAheadBytes, ...range }) {
      const iterator = level.iterator({ ...range, highWaterMarkBytes: readAheadBytes });
      return { next: () => iterator.nextv(ROWS_PER_READ_MAX), end: () => iterator.close() };
    },
    tables: {
      approximateBytes: ({ gte, lt }) => level.approximateSize(gte, lt),
      compact: (range) => compact(level, range),
    },
    listTableFiles: () => Promise.resolve(parseTableList(level.getProperty('leveldb.sstables'), 'ldb')),
    properties: () => ({
      approximate_memory_usage: Number(level.getProperty('leveldb.approximate-memory-usage')),
      num_files_at_level0: Number(level.getProperty('leveldb.num-files-at-level0')),
    }),
    close: () => level.close(),
  };
}

async function getMany(level: Level, keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
  // Several keys are read from one snapshot, for consistency. A single key needs no snapshot.
  const snapshot = keys.length > 1 ? level.snapshot() : undefined;
  try {
    const values: (Buffer | undefined)[] = [];
    const untilMs = performance.now() + DIRECT_READS_MS_MAX;
    for (const key of keys) {
      if (performance.now() >= untilMs) break;
      values.push(level.getSync(key, { snapshot }));
    }
    if (values.length === keys.length) return values;
    return values.concat(await level.getMany(keys.slice(values.length), { snapshot }));
  } finally {
    await snapshot?.close();
  }
}

/**
 * Flushes the memtable, writes `OVERLAP_OPERATIONS`, and compacts the range. LevelDB reports a
 * failure only on the next write.
 */
async function compact(level: Level, { gte, lt }: KeyBounds): Promise<void> {
  await level.compactRange(NO_ROW, NO_ROW);
  await level.batch([...OVERLAP_OPERATIONS]);
  await level.compactRange(gte, lt);
}

/**
 * A synced write only syncs the newest write-ahead log. An older one, whose rows are still being
 * written to a table file, was never synced, and a power cut would lose it while keeping later
 * writes. Compacting a range without rows first writes all of them to table files, which are
 * synced. It reports no errors; the write that follows fails in that case.
 */
async function sync(level: Level): Promise<void> {
  await level.compactRange(NO_ROW, NO_ROW);
  if (await isCompactionDue(level.location, () => level.approximateSize(NO_ROW, AFTER_ALL_ROWS)))
    await level.compactRange(NO_ROW, AFTER_ALL_ROWS);
  await level.batch([...SYNC_OPERATIONS], { sync: true });
}

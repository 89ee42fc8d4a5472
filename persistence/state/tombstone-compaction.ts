/**
 * Compacts the ranges in which scans are slow because of deleted rows.
 *
 * An engine keeps a tombstone for each deleted row until a compaction reaches it, and only further
 * writes cause one. An iterator steps over every tombstone on its way to the next live row, even
 * beyond the end of its range, since no binding sets `iterate_upper_bound`. RocksDB's remedy is to
 * compact ranges with many deletes ("Implement Queue Service Using RocksDB" in its wiki), but no
 * binding offers that either.
 *
 * Scans trigger this, not deletes. So tombstones that no scan passes, such as those of pruned
 * history, cost nothing, and tombstones from before a restart are found too. A scan may be slow for
 * other reasons, so a slow scan only selects a range, which is compacted if it is much larger than
 * its live rows.
 */

import { ALL_ROWS, LOW_DISK_BYTES, readFreeBytes } from '../engine/engine.js';
import type {
  Engine,
  EngineDatabase,
  EngineOptions,
  Operation,
  KeyBounds,
  RowIterator,
  RowRange,
  Tables,
} from '../engine/engine.js';

export interface CompactionOptions {
  /** A scan counts as slow if it takes this much longer than expected for its number of rows. */
  readonly slowScanMs: number;
  /** The minimum pause between two investigations of slow scans. */
  readonly pauseMsMin: number;
}

const DEFAULTS: CompactionOptions = { slowScanMs: 1, pauseMsMin: 250 };
/** The expected time to read one live row. */
const ROW_MS = 0.02;
/** A pause is this many times as long as the work before it. */
const PAUSE_FACTOR = 4;

/** A range is compacted if its size exceeds `SIZE_FACTOR` times its live rows by this much. */
const GARBAGE_BYTES_MIN = 128 * 1024;
const SIZE_FACTOR = 4;

/**
 * Not every engine can report the size of a range in its memtable, so one in this many deleted keys
 * is sampled. The number is prime, so that alternating deletes in several tables all get sampled.
 */
const DELETES_PER_SAMPLE = 127;
/** Enough samples to represent about as many tombstones as a memtable holds. */
const SAMPLES_MAX = 4096;
const TOMBSTONE_BYTES = 32;

/** The most that a compaction is expected to write: level 0, and the level below it. */
const COMPACTION_BYTES_MAX = 1024 ** 3;

/** What an iteration has read. */
interface Scan {
  readonly range: RowRange;
  lastKey: Buffer | undefined;
  liveBytes: number;
  /** How much longer the scan took than expected for its number of rows. */
  lostMs: number;
}

export function withTombstoneCompaction(engine: Engine, options = DEFAULTS): Engine {
  return {
    ...engine,
    async open(engineOptions) {
      const database = await engine.open(engineOptions);
      if (database.tables === undefined) return database;
      const compactor = new Compactor(database, database.tables, { ...engineOptions, ...options });
      return {
        ...database,
        batch(operations) {
          compactor.sampleDeletes(operations);
          return database.batch(operations);
        },
        iterator: (range) => measure(database.iterator(range), range, (scan) => compactor.report(scan)),
        async close() {
          await compactor.running;
          await database.close();
        },
      };
    },
  };
}

function measure(iterator: RowIterator, range: RowRange, report: (scan: Scan) => void): RowIterator {
  const scan: Scan = { range, lastKey: undefined, liveBytes: 0, lostMs: 0 };
  return {
    async next() {
      const startMs = performance.now();
      const rows = await iterator.next();
      scan.lostMs += performance.now() - startMs - rows.length * ROW_MS;
      scan.lastKey = rows.at(-1)?.[0] ?? scan.lastKey;
      for (const [key, value] of rows) scan.liveBytes += key.length + value.length;
      return rows;
    },
    async end() {
      // End the iterator first, since a compaction can't drop anything that an open iterator can
      // see.
      await iterator.end();
      report(scan);
    },
  };
}

class Compactor {
  /** The investigation of a slow scan and its compaction, if one is running. Never rejects. */
  running: Promise<void> | undefined;
  readonly #database: EngineDatabase;
  readonly #tables: Tables;
  readonly #options: EngineOptions & CompactionOptions;
  #deletes = 0;
  /** Deleted keys as latin1, oldest first. */
  #samples: string[] = [];
  #slowest: Scan | undefined;
  /**
   * The time that the last compaction took, minus the time that scans have lost on garbage since.
   */
  #debtMs = 0;
  #pausedUntilMs = 0;

  constructor(database: EngineDatabase, tables: Tables, options: EngineOptions & CompactionOptions) {
    this.#database = database;
    this.#tables = tables;
    this.#options = options;
  }

  sampleDeletes(operations: readonly Operation[]): void {
    for (const { type, key } of operations) {
      if (type !== 'del') continue;
      this.#deletes += 1;
      if (this.#deletes % DELETES_PER_SAMPLE !== 0) continue;
      if (this.#samples.push(key.toString('latin1')) > SAMPLES_MAX) this.#samples.shift();
    }
  }

  /**
   * Reports a finished scan, and may start a compaction. Compactions are throttled to the time that
   * slow scans have lost, and to at most a fifth of all time.
   */
  report(scan: Scan): void {
    const { slowScanMs, pauseMsMin, onFailure } = this.#options;
    if (scan.lostMs < slowScanMs || this.running !== undefined) return;
    const slowest = this.#slowest !== undefined && this.#slowest.lostMs > scan.lostMs ? this.#slowest : scan;
    this.#slowest = slowest;
    this.#debtMs -= scan.lostMs;
    const startMs = performance.now();
    if (this.#debtMs > 0 || startMs < this.#pausedUntilMs) return;
    this.#slowest = undefined;
    this.running = this.#compactIfDue(slowest).then(
      () => {
        this.#debtMs = performance.now() - startMs;
        this.#pausedUntilMs = performance.now() + Math.max(pauseMsMin, PAUSE_FACTOR * this.#debtMs);
        this.running = undefined;
      },
      // `running` stays set: the failure is final.
      (error: unknown) => onFailure?.(error),
    );
  }

  async #compactIfDue(scan: Scan): Promise<void> {
    // Ignore a failed read here: a scan that needs the damaged row will report it.
    const range = await this.#findGarbage(scan).catch(() => undefined);
    if (range === undefined) return;
    const isInRange = createFilter(range);
    this.#samples = this.#samples.filter((key) => !isInRange(key));
    await this.#tables.compact(range);
  }

  /** The range that the scan has passed, if it is worth a compaction, and the disk has room. */
  async #findGarbage(scan: Scan): Promise<KeyBounds | undefined> {
    const bytesMin = GARBAGE_BYTES_MIN + SIZE_FACTOR * scan.liveBytes;
    const allBytes = await this.#estimateBytes(ALL_ROWS);
    if (allBytes < bytesMin) return undefined;
    const range = await this.#findPassedRange(scan);
    if ((await this.#estimateBytes(range)) < bytesMin) return undefined;
    // A compaction that runs out of space ends the node.
    const neededBytes = LOW_DISK_BYTES + Math.min(allBytes, COMPACTION_BYTES_MAX);
    return (await readFreeBytes(this.#options.directory)) < neededBytes ? undefined : range;
  }

  /** Live rows and tombstones. */
  async #estimateBytes(range: KeyBounds): Promise<number> {
    const deletes = this.#samples.filter(createFilter(range)).length * DELETES_PER_SAMPLE;
    return Math.max(deletes * TOMBSTONE_BYTES, await this.#tables.approximateBytes(range));
  }

  /**
   * The range that the engine's iterator really stepped over. An iterator stops only at the first
   * live row after its last result. A reverse iterator also seeks forward from the end of its range
   * first.
   */
  async #findPassedRange({ range: { gte, lt, reverse }, lastKey }: Scan): Promise<KeyBounds> {
    const afterLast = lastKey === undefined ? gte : Buffer.concat([lastKey, Buffer.of(0)]);
    const above = await this.#readFirstKey({ ...ALL_ROWS, gte: reverse ? lt : afterLast }, false);
    const below = reverse ? await this.#readFirstKey({ ...ALL_ROWS, lt: lastKey ?? lt }, true) : gte;
    return { gte: below ?? ALL_ROWS.gte, lt: above ?? ALL_ROWS.lt };
  }

  async #readFirstKey(bounds: KeyBounds, reverse: boolean): Promise<Buffer | undefined> {
    const iterator = this.#database.iterator({ ...bounds, reverse, limit: 1, readAheadBytes: 1 });
    try {
      return (await iterator.next())[0]?.[0];
    } finally {
      await iterator.end();
    }
  }
}

function createFilter({ gte, lt }: KeyBounds): (key: string) => boolean {
  const [first, end] = [gte.toString('latin1'), lt.toString('latin1')];
  return (key) => key >= first && key < end;
}

/**
 * The interface of the state machine's storage: an ordered map of bytes with atomic batches. Writes
 * are *not* synced: what a crash loses is applied again from the log, because the applied position
 * is part of each batch. Errors as in `log-store.ts`: final, reported once through `fatal`.
 * Buffers passed to `write` and those returned by reads must never be changed by either side, so
 * none has to be copied.
 */

import type { Configuration } from '../membership/configuration.js';
import type { Index, Position } from '../raft/entry.js';
import type { Leftover } from './engine/engine.js';

/**
 * A row's key: any bytes, as a latin1 string, so that keys are looked up and compared without
 * converting them to Buffers.
 */
export type RowKey = string;

/**
 * The position up to which entries are applied; part of every batch, so that none is applied twice.
 */
export interface Applied extends Position {
  /** The last configuration at or before `index`, and the index of its entry. */
  readonly configuration: Configuration | undefined;
  readonly configurationIndex: Index;
}

export interface StateBatch {
  /**
   * The index must be above that of the previous batch, and the term must not be lower. Otherwise
   * `write` throws.
   */
  readonly applied: Applied;
  /**
   * Allows the same index as the previous batch. That is needed to continue a large entry, and to
   * write a node's own changes between two entries.
   */
  readonly isContinued?: boolean;
  /**
   * Applied after `deletes`; the last one of a key wins. `isNew` is a hint that saves work: the
   * caller knows, from an earlier read, that the row does not exist yet.
   */
  readonly puts: ReadonlyArray<readonly [key: RowKey, value: Buffer, isNew?: boolean]>;
  readonly deletes: readonly RowKey[];
}

/**
 * A range in byte order of the keys. If both `gte` and `gt` are given, the stricter one counts;
 * likewise `lte` and `lt`.
 */
export interface Range {
  readonly gte?: RowKey;
  readonly gt?: RowKey;
  readonly lt?: RowKey;
  readonly lte?: RowKey;
  readonly reverse?: boolean;
  /**
   * The maximum number of entries. The result also ends once its keys and values reach `bytesMax`,
   * so it exceeds that size by less than one entry.
   */
  readonly limit: number;
  readonly bytesMax: number;
  /** A performance hint: the range may begin with many deleted rows, and may be scanned again. */
  readonly isHead?: boolean;
  /** A hint that saves work: a client reads this range of keys, and may read it again. */
  readonly isListing?: boolean;
  /**
   * A performance hint: the range's rows are small and will soon be read one after another. Only
   * for `gte` and `lt`, without `reverse` or `visit`. `done` may then be called synchronously.
   */
  readonly readsAhead?: boolean;
  /**
   * If set, receives each row in order instead of `entries`, so a scan of any length needs little
   * memory. It must not throw. Returning false rejects the row, and ends the scan with `more` set.
   */
  readonly visit?: (row: StateRow) => boolean;
}

export interface Scan {
  readonly entries: readonly StateRow[];
  /** Whether the range holds more than was returned. */
  readonly more: boolean;
  /** The applied position of the view that was read: it reflects exactly the entries up to it. */
  readonly applied: Position;
}

export type SkippedRange = Required<Pick<Range, 'gte' | 'lt'>>;

/** A row returned by a scan or a view, or passed to a restore. */
export type StateRow = readonly [key: RowKey, value: Buffer];

/**
 * A consistent view of everything, unaffected by later writes and restores. It keeps the disk from
 * freeing space, so close it soon. Neither method may be called before the previous call's `done`.
 */
export interface StateView {
  /** The view reflects exactly the entries up to it. */
  readonly applied: Applied;
  /**
   * Reads and verifies the next rows in key order, up to and including the one that makes keys and
   * values reach `bytesMax`. An empty result means the end.
   */
  next(bytesMax: number, done: (rows: readonly StateRow[]) => void): void;
  /** Closes the view. Any later use of it throws. */
  close(done: () => void): void;
}

/**
 * Builds new content beside the old content. No method may be called before the previous call's
 * `done`.
 */
export interface StateRestore {
  /**
   * Keys may come in any order; the last row of a key wins. The values are copied before it
   * returns.
   */
  write(rows: readonly StateRow[], done: () => void): void;
  /**
   * Replaces the old content atomically and durably. Earlier requests are answered from the old
   * content; reads continue meanwhile.
   */
  finish(applied: Applied, done: () => void): void;
  /** Drops the new content; the old one stays. */
  abandon(done: () => void): void;
}

/** The maximum number of open views of one store. */
export const VIEWS_MAX = 8;

/**
 * Implementations of stores, views and restores must define their methods as own properties, since
 * wrappers copy them with the spread operator.
 */
export interface StateStore {
  /**
   * The applied position when the store was opened. It is never updated: the node tracks its own.
   */
  readonly recovered: Applied;

  /**
   * Reads one value per key, in order and from one view; undefined for missing keys. `done` is
   * always asynchronous, here and below.
   */
  getMany(keys: readonly RowKey[], done: (values: ReadonlyArray<Buffer | undefined>) => void): void;

  /**
   * Like `getMany`, when the first `bytes` bytes of each value are enough: a longer value may be
   * truncated, and then takes no more memory than that.
   */
  getHeads(
    keys: readonly RowKey[],
    bytes: number,
    done: (heads: ReadonlyArray<Buffer | undefined>) => void,
  ): void;

  /**
   * Writes a batch atomically. Must not be called again before `done`; the store owns the Buffers
   * of the batch from then on. Calls of `getMany` and `scan` after `done` see the batch.
   */
  write(batch: StateBatch, done: () => void): void;

  /** Reads from one consistent view, unaffected by writes meanwhile. Any number may run at once. */
  scan(range: Range, done: (scan: Scan) => void): void;

  /**
   * Throws when `VIEWS_MAX` are open.
   *
   * @param skipped disjoint ranges, in order, which the view leaves out without reading them
   */
  openView(done: (view: StateView) => void, skipped?: readonly SkippedRange[]): void;

  /**
   * Makes earlier writes durable. `done` gets the position of the last write that was done at the
   * call: after a crash the store has applied at least that. The log must keep all later entries.
   */
  persist(done: (applied: Position) => void): void;

  /**
   * Frees the disk space of deleted rows, and may run alongside any other operation. `done` gets
   * the space that couldn't be freed. Only the disk store implements this.
   */
  compact?(done: (leftovers: readonly Leftover[]) => void): void;

  /**
   * Starts to replace the whole content. Until `finish` or `abandon` is done, reads, scans and
   * views use the old content, and `write` and another `beginRestore` throw; `beginRestore` throws
   * while a write is in flight. An unfinished restore is removed when the store is next opened.
   */
  beginRestore(done: (restore: StateRestore) => void): void;

  /**
   * Resolves after the operations in flight, and closes views; any later call throws. An unfinished
   * restore is dropped.
   */
  close(): Promise<void>;
}

/** The position of an empty store. */
export const NOTHING_APPLIED: Applied = Object.freeze({
  index: 0,
  term: 0,
  configuration: undefined,
  configurationIndex: 0,
});

/**
 * The first bytes of a value, for `getHeads`. A truncated value is a copy, so that it does not keep
 * the whole one in memory.
 */
export function headOf<T extends Buffer | undefined>(value: T, bytesMax: number): T | Buffer {
  return value === undefined || value.length <= bytesMax ? value : Buffer.from(value.subarray(0, bytesMax));
}

/** `getMany`, as a promise of what `decode` makes of the values. */
export function fetchDecoded<T>(
  store: Pick<StateStore, 'getMany'>,
  keys: readonly RowKey[],
  decode: (...values: (Buffer | undefined)[]) => T,
): Promise<T> {
  return new Promise((resolve) => store.getMany(keys, (values) => resolve(decode(...values))));
}

export function fetchRange(store: Pick<StateStore, 'scan'>, range: Range): Promise<Scan> {
  return new Promise((resolve) => store.scan(range, resolve));
}

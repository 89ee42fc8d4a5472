/**
 * The keys as a transaction sees them while it is planned: those of the state, with the writes of
 * its earlier operations. Nothing is changed yet, so that nothing has to be rolled back.
 */

import { countBelow } from '../key-order.js';
import { findDueKeys, isExpired } from '../keys/expiry.js';
import { recordOf, valueOf } from '../keys/keys.js';
import { findCountStart, measureKeys } from '../keys/measure.js';
import { keepKey, scanKeys, fetchValues, fetchKeys, readHeaders } from '../keys/reads.js';
import { DeferredDeletes } from '../large-entries/deferred-deletes.js';
import { isPaused, timeLeftMs } from '../layout/deadlines.js';
import { findDelete } from '../layout/pending-deletes.js';
import { decodeHeader, decodeMetadata } from '../layout/records.js';
import type { RowReads, Visitor } from '../row-reads.js';
import type { Row, RowBounds } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet, ReadonlyWorkingSet } from '../working-set.js';
import { TXN_WRITE_BYTES_MAX, type KeyOrRange, type TxnEntry } from './operation.js';
import { RangeBudget } from './range-budget.js';

export interface ReadLimit {
  /** The total size of the entries that the transaction may return. */
  readonly bytesMax: number;
  /** Whether their keys and metadata count, besides their values. */
  readonly countsKeys: boolean;
}

const NO_READS: ReadLimit = { bytesMax: 0, countsKeys: false };

/** The size of an entry in a result, without its key and value. */
const ENTRY_BYTES = 64;

/** If a count would have to look up more keys than this, it scans its range instead. */
const LOOKUPS_MAX = 1000;

/**
 * The most expired keys that a transaction deletes from its compared ranges. The limit is part of
 * the state format.
 */
export const COMPARED_EXPIRIES_MAX = 1000;

export interface FoundKeys {
  readonly count: number;
  /** The rows of the first keys that were found, in order. They are loaded in the working set. */
  readonly rows: readonly Row[];
  /** The expired keys that a delete has deferred. `count` leaves them out. */
  readonly deferredExpired?: number;
}

type RangeUse = 'read' | 'delete' | 'take';

/** The view that operations get while they are planned. It has no way to change a key. */
export interface PlanningView extends Omit<TxnView, 'workingSet' | 'commit'> {
  readonly workingSet: ReadonlyWorkingSet;
}

export class TxnView {
  readonly workingSet: WorkingSet;
  /** The expired keys that reads of ranges have skipped, up to one more than may be deleted. */
  readonly skippedRows = new Set<Row>();
  /**
   * The keys that a range delete defers past the first batch. Unset for commands without a range.
   */
  #deferred: DeferredDeletes | undefined;
  readonly #limit: ReadLimit;
  readonly #budget = new RangeBudget();
  /** The values written by the operations planned so far; undefined for a deleted key. */
  readonly #written = new Map<Row, Uint8Array | undefined>();
  /** The keys that those operations create. Sorted, since later range operations search them. */
  readonly #added: Row[] = [];
  /** The keys whose values are needed, and come from the state. */
  readonly #stored: Row[] = [];
  /** Caches the stored keys whose deadlines have passed. Filled when a count first needs them. */
  #due: readonly Row[] | 'too-many' | undefined;
  #returnedBytes = 0;
  #copiedBytes = 0;
  #isTooLarge = false;

  constructor(workingSet: WorkingSet, limit = NO_READS) {
    this.workingSet = workingSet;
    this.#limit = limit;
  }

  /**
   * Whether the transaction exceeds its read limits. If so, the keys found so far are incomplete.
   */
  get isTooLarge(): boolean {
    return this.#isTooLarge || this.#budget.isExceeded || this.#returnedBytes > this.#limit.bytesMax;
  }

  /** @param value undefined deletes the key */
  write(row: Row, value: Uint8Array | undefined): void {
    if (this.workingSet.get(row) === undefined && this.exists(row) !== (value !== undefined)) {
      const at = countBelow(this.#added, row);
      if (value === undefined) this.#added.splice(at, 1);
      else this.#added.splice(at, 0, row);
    }
    this.#written.set(row, value);
  }

  exists(row: Row): boolean {
    return (this.#written.has(row) ? this.#written.get(row) : this.workingSet.get(row)) !== undefined;
  }

  /** The value that an earlier operation has set. */
  writtenValue(row: Row): Uint8Array | undefined {
    return this.#written.get(row);
  }

  /** Whether the deadline of an existing key has passed, and no operation has written it since. */
  isOverdue(row: Row): boolean {
    if (this.#written.has(row)) return false;
    const { workingSet } = this;
    if (timeLeftMs(decodeHeader(recordOf(workingSet, row)).deadlineMs, workingSet) !== 0) return false;
    // A key that the queue hooks expire doesn't count as overdue here: expiring it would change
    // other keys that this view doesn't know about.
    return workingSet.hooks.endsAtDeadline(workingSet.order.keyOfRow(row));
  }

  /** Whether readers must not see a key that a scan has found. */
  isExpired(row: Row, record = this.workingSet.get(row)): boolean {
    const { workingSet } = this;
    if (record === undefined || this.#written.has(row)) return false;
    const { deadlineMs } = decodeHeader(record);
    return (
      deadlineMs !== 0 &&
      supports(workingSet.format, 'liveRanges') &&
      isExpired(workingSet, workingSet.order.keyOfRow(row), deadlineMs)
    );
  }

  /**
   * Gives a higher layer, such as queues, read access to the working set. It must not change keys.
   */
  openReader<Reader>(open: (workingSet: WorkingSet) => Reader): Reader {
    return open(this.workingSet);
  }

  fetchValues(rows: readonly Row[]): RowReads {
    return fetchValues(this.workingSet, rows);
  }

  /** Counts these existing keys toward the size of the result. */
  willReturn(rows: readonly Row[]): void {
    for (const row of rows) {
      this.#returnedBytes += this.measureEntry(row);
      if (!this.#written.has(row)) this.#stored.push(row);
    }
  }

  /**
   * Records that this key's value will be rewritten. The first such value is exempt from the limit.
   */
  willCopy(row: Row): void {
    const isFirst = this.#copiedBytes === 0;
    this.#copiedBytes += this.measureEntry(row);
    this.#isTooLarge ||= !isFirst && this.#copiedBytes > TXN_WRITE_BYTES_MAX;
    if (!this.#written.has(row)) this.#stored.push(row);
  }

  /** Call once it is certain that the operations will run, and before the first one runs. */
  *commit(): RowReads {
    if (this.#stored.length > 0) yield* fetchValues(this.workingSet, this.#stored);
    if (this.#deferred !== undefined) yield* this.#deferred.schedule();
  }

  /** For an operation that is being executed: the keys as they are now. */
  readEntries(rows: readonly Row[]): TxnEntry[] {
    return rows.map((row) => readEntry(this.workingSet, row));
  }

  /** The size that an existing key counts toward the read limit. */
  measureEntry(row: Row): number {
    const valueBytes =
      this.#written.get(row)?.length ?? decodeHeader(recordOf(this.workingSet, row)).valueBytes;
    return valueBytes + (this.#limit.countsKeys ? ENTRY_BYTES + row.length : 0);
  }

  /** The entries that are read from one range must fit the limit, even if none is returned. */
  checkRangeSize(bytes: number): void {
    this.#isTooLarge ||= bytes > this.#limit.bytesMax;
  }

  /**
   * Finds the keys to delete. If they are not returned to the client, the removal of most of them
   * may be deferred.
   */
  *findAll(keys: KeyOrRange, areReturned: boolean): RowReads<FoundKeys> {
    if ('key' in keys) return this.findKey(keys.key);
    const bounds = this.workingSet.order.rangeRows(keys);
    const found = yield* this.#findInRange(bounds, Infinity, areReturned ? 'take' : 'delete');
    yield* fetchKeys(this.workingSet, found.rows);
    return found;
  }

  /** Finds the first keys, to read their values, and counts the others without keeping them. */
  *findFirst(keys: KeyOrRange, limit = Infinity): RowReads<FoundKeys> {
    if (!('key' in keys))
      return yield* this.#findInRange(this.workingSet.order.rangeRows(keys), limit, 'read');
    const { count, rows } = this.findKey(keys.key);
    return { count, rows: rows.slice(0, limit) };
  }

  /** Finds all keys of a range, to read their values. */
  *keepRange(bounds: RowBounds): RowReads<readonly Row[]> {
    return (yield* this.#findInRange(bounds, Infinity, 'read')).rows;
  }

  findKey(key: string): FoundKeys {
    const row = this.workingSet.order.keyRow(key);
    return this.exists(row) ? { count: 1, rows: [row] } : { count: 0, rows: [] };
  }

  /**
   * Visits the keys that the store has in a range, while `visit` returns true. Before state format
   * 5, all of them count against the bounds of one entry.
   */
  *scan(bounds: RowBounds, visit: Visitor, use: RangeUse = 'read'): RowReads {
    if (this.isTooLarge) return;
    const isCharged = use === 'take' || !supports(this.workingSet.format, 'largeReads');
    yield* scanKeys(this.workingSet, bounds, (row, record) => {
      if (this.#isHidden(row, record, use)) return true;
      if (isCharged) this.#budget.charge(row, record);
      return visit(row, record) && !this.isTooLarge;
    });
  }

  #isHidden(row: Row, record: Buffer, use: RangeUse): boolean {
    const { workingSet } = this;
    // Hide the expired keys that the command has already deleted from the working set.
    if (supports(workingSet.format, 'liveRanges') && workingSet.has(row) && workingSet.get(row) === undefined)
      return true;
    if (use !== 'read' || !this.isExpired(row, record)) return false;
    if (this.skippedRows.size <= COMPARED_EXPIRIES_MAX) this.skippedRows.add(row);
    return true;
  }

  /** @param use `take` deletes the keys and returns them, so they must all fit in one batch */
  *#findInRange({ gte, lt }: RowBounds, limit: number, use: RangeUse): RowReads<FoundKeys> {
    const deferred = (this.#deferred ??= new DeferredDeletes(this.workingSet));
    const added = this.#added.slice(countBelow(this.#added, gte), countBelow(this.#added, lt));
    const stored: Row[] = [];
    let count = added.length;
    let keptBytes = 0;
    let firstDeferred: Row | undefined;
    let deferredExpired = 0;
    const visit = (row: Row, record: Buffer): boolean => {
      if (this.#written.has(row) ? !this.exists(row) : deferred.has(row)) return true;
      if (use === 'delete' && deferred.defers(row, record)) {
        firstDeferred = row;
        return false;
      }
      // Skip a key that an operation's `convert` has removed but the store still has. Once `limit`
      // is reached, format 7 counts such a key.
      if (use !== 'delete' && stored.length < limit && this.workingSet.has(row) && !this.exists(row))
        return true;
      count += 1;
      if (stored.length >= limit) return true;
      keepKey(this.workingSet, row, record);
      stored.push(row);
      if (use !== 'read' || !supports(this.workingSet.format, 'largeReads')) return true;
      keptBytes += this.measureEntry(row);
      this.checkRangeSize(keptBytes);
      return true;
    };
    const middle = use === 'read' ? findCountStart(this.workingSet, { gte, lt }, limit) : lt;
    yield* this.scan({ gte, lt: middle }, visit, use);
    if (middle < lt) {
      const rest = { gte: middle, lt };
      const isOnlyCounted = stored.length >= limit && !deferred.overlaps(rest);
      const counted = isOnlyCounted ? yield* this.#countByStretches(rest) : undefined;
      if (counted === undefined) yield* this.scan(rest, visit, use);
      else count += counted;
    }
    if (firstDeferred !== undefined) {
      const rest = { gte: firstDeferred, lt };
      const fetched = this.workingSet.recordsIn(rest).flatMap(([row]) => (this.exists(row) ? row : []));
      for (const row of fetched.sort()) stored.push(row);
      const later = yield* deferred.add(rest);
      deferredExpired = later.expired;
      count += fetched.length + later.count - later.expired;
    }
    const rows = added.length === 0 ? stored : [...stored, ...added].sort().slice(0, limit);
    return { count, rows, deferredExpired };
  }

  /**
   * Computes the count that a scan would give: the stored keys, minus expired keys and keys that
   * this command deletes. Returns undefined if there are too many of those to look up. Stretches
   * differ between nodes, so using them may affect only the cost, never the result.
   */
  *#countByStretches(bounds: RowBounds): RowReads<number | undefined> {
    const { workingSet } = this;
    if (!supports(workingSet.format, 'liveRanges')) return undefined;
    this.#due ??= yield* findDueKeys(workingSet, LOOKUPS_MAX);
    if (this.#due === 'too-many') return undefined;
    // An operation's `convert` may have removed keys too.
    const suspects = new Set(workingSet.changesIn(bounds).keys());
    const isWithin = (row: Row): boolean => row >= bounds.gte && row < bounds.lt;
    for (const row of this.#due) if (isWithin(row)) suspects.add(row);
    for (const [row, value] of this.#written) if (value === undefined && isWithin(row)) suspects.add(row);
    if (suspects.size > LOOKUPS_MAX) return undefined;
    const gone = (suspects.size === 0 ? [] : yield* readHeaders([...suspects])).filter(
      ([row, record]) =>
        findDelete(workingSet.pendingDeletes, row, record) === undefined &&
        (this.#isHidden(row, record, 'read') || (this.#written.has(row) && !this.exists(row))),
    );
    return (yield* measureKeys(workingSet, bounds)).keys - gone.length;
  }
}

function readEntry(workingSet: WorkingSet, row: Row): TxnEntry {
  const record = recordOf(workingSet, row);
  const { revision, deadlineMs } = decodeHeader(record);
  const ttlMs = timeLeftMs(deadlineMs, workingSet);
  const { commandIndex, created, version, lease } = decodeMetadata(record);
  const entry = {
    key: workingSet.order.keyOfRow(row),
    value: valueOf(workingSet, row),
    revision,
    commandIndex,
    created,
    version,
    lease,
  };
  if (ttlMs === undefined) return entry;
  return isPaused(deadlineMs) ? { ttlMs, pauseTtl: true, ...entry } : { ttlMs, ...entry };
}

/**
 * The rows that one batch of entries reads and changes. Rows are fetched beforehand, so that
 * commands are applied without I/O, and all changes are written afterwards in one batch.
 *
 * Counters, sessions and session results are decoded once per batch. At its end, each entry writes
 * back those that it changed, in the order of their first change: neither the writes of an entry
 * nor their order may depend on how entries are batched (`hash-chain.ts`). Buckets of results are
 * not in the chain from state format 8 on, and so are written only once, at the end of the batch.
 */

import { CRC_THRESHOLD_BYTES, extendChain, hashBytes, type ChainState } from './hash-chain.js';
import type { Hooks } from './hooks.js';
import { invariant } from './invariant.js';
import type { KeyOrder } from './key-order.js';
import { decodeCorrections, type Corrections } from './layout/corrections.js';
import type { ClusterTime } from './layout/deadlines.js';
import {
  PENDING_DELETES_ROW,
  decodePendingDeletes,
  encodePendingDeletes,
  type PendingDelete,
} from './layout/pending-deletes.js';
import type { Quota } from './layout/quota-rows.js';
import type { Task } from './layout/remainder.js';
import {
  ResultBucket,
  decodeSession,
  encodeSession,
  resultBucketOf,
  resultsRow,
  sessionRow,
  type StoredResult,
  type Session,
} from './layout/session-rows.js';
import type { Stretch, UsageChange } from './layout/stretches.js';
import type { KeyChange } from './layout/version-rows.js';
import {
  KEEP_RULES_ROW,
  decodeKeepRules,
  encodeKeepRules,
  type Author,
  type KeepRule,
  type Origin,
} from './layout/kept-rows.js';
import { PrefixMap } from './prefix-map.js';
import {
  PREVIOUS_SINCE_ROW,
  WALL_CLOCK_ROW,
  decodeCount,
  decodeTime,
  encodeCount,
  type Row,
  type RowBounds,
} from './rows.js';
import { FORMAT_ROW, decodeFormat, keyOrderOf, supports } from './state-format.js';

/** The changes of one entry, in order. */
export interface EntryChanges {
  readonly revision: number;
  readonly changes: readonly KeyChange[];
}

/** A change that a rule will keep. The counts in `rule` may be outdated. */
export interface ChangeToKeep {
  readonly rule: KeepRule;
  readonly change: KeyChange;
  readonly revision: number;
  readonly origin: Origin;
}

interface Cell {
  readonly row: Row;
  /** Undefined if the row does not exist, or was deleted. */
  record: Buffer | undefined;
  /** The row was fetched and found to be missing from the store. */
  readonly isNew: boolean;
  isChanged: boolean;
}

/** A row whose record is decoded. */
interface DecodedRow<T> {
  readonly row: Row;
  value: T;
  /** Changed by the current entry. */
  isDirty: boolean;
  /** Returns undefined to delete the row. */
  encode: (value: T) => Buffer | undefined;
}

/** A working set, for code that must not change it. */
export type ReadonlyWorkingSet = Readonly<
  Pick<WorkingSet, 'get' | 'getCounter' | 'format' | 'order' | 'pendingDeletes' | 'putCount' | 'revision'>
> &
  ClusterTime;

export class WorkingSet {
  readonly #cells = new Map<Row, Cell>();
  /** The cells to write, in the order of their first change. */
  readonly #changed: Cell[] = [];
  readonly #counters = new Map<Row, DecodedRow<number>>();
  #sessions: Map<number, DecodedRow<Session | undefined>> | undefined;
  /** By session and bucket. */
  #results: Map<number, Map<number, DecodedRow<ResultBucket>>> | undefined;
  /** The buckets that `endBatch` writes, each with the `lowestPending` of its last result. */
  #changedBuckets: Map<Row, readonly [ResultBucket, number]> | undefined;
  #pendingDeletes: DecodedRow<readonly PendingDelete[]> | undefined;
  #keepRules: DecodedRow<readonly KeepRule[]> | undefined;
  /** Callbacks that write back what the current entry has changed in these decoded rows. */
  #writeBacks: (() => void)[] = [];
  #keyChanges: KeyChange[] = [];
  #putCount = 0;
  #recordBytes = 0;
  #chain: ChainState | undefined;
  #format: number | undefined;
  #previousSince: number | undefined;
  #readTime: ClusterTime | undefined;
  /** The index of the current entry, which is the revision of its writes. */
  revision = 0;
  /** The log time of the current entry. */
  logTimeMs = 0;
  /** The position of the current command in that entry. */
  commandIndex = 0;
  /** The author of the current command, if it names one. */
  author: Author | undefined;
  /** The kept changes that the current entry hasn't stored yet (`kept/store-changes.ts`). */
  readonly changesToKeep: ChangeToKeep[] = [];
  /**
   * The position of the newest change in this batch, from state format 2 on; 0 if there is none.
   */
  readonly newestChange = { revision: 0, commandIndex: 0 };
  /**
   * The work that the entry leaves to continuations. An entry with tasks must have its own batch.
   */
  readonly tasks: Task[] = [];
  /** The keys that the current entry has purged, with the revisions of their deletes. */
  readonly purged: { readonly revision: number; readonly change: KeyChange }[] = [];
  /** The number of changes that earlier batches of the entry have made. */
  firstChangeIndex = 0;
  /** The changes that `takeKeyChanges` has returned so far, kept for watches. */
  readonly entryChanges: EntryChanges[] = [];
  /** The keys whose earlier values this batch has erased. */
  readonly erasedKeys: string[] = [];
  /** Where this batch has changed the number or size of the keys, for the node's stretches. */
  readonly usageChanges: UsageChange[] = [];
  readonly hooks: Hooks;
  /** All quotas that have their own rows. Code that changes a quota must also write its row. */
  quotas: PrefixMap<Quota>;
  /** The store's key counts by range, which let `measureKeys` skip most rows. */
  stretches: readonly Stretch[] = [];

  /** `values` are the stored records of `rows`, in order. */
  constructor(
    rows: readonly Row[],
    values: readonly (Buffer | undefined)[],
    createHooks: (workingSet: WorkingSet) => Hooks,
    quotas = new PrefixMap<Quota>(),
  ) {
    this.quotas = quotas;
    this.hooks = createHooks(this);
    rows.forEach((row, at) => this.addFetched(row, values[at]));
  }

  /** Adds a row as read from the store, before it is used. */
  addFetched(row: Row, record: Buffer | undefined): void {
    this.#cells.set(row, { row, record, isNew: record === undefined, isChanged: false });
    this.#recordBytes += record?.length ?? 0;
  }

  /** The total size of the records fetched or written so far. */
  get recordBytes(): number {
    return this.#recordBytes;
  }

  /** Whether the row was fetched or changed, so that `get` knows it. */
  has(row: Row): boolean {
    return this.#cells.has(row);
  }

  /** The working set's existing rows within the bounds, with their records. */
  recordsIn({ gte, lt }: RowBounds): (readonly [row: Row, record: Buffer])[] {
    return [...this.#cells.values()].flatMap(({ row, record }) =>
      record !== undefined && row >= gte && row < lt ? [[row, record] as const] : [],
    );
  }

  /** The changed rows within the bounds. A deleted row maps to undefined. */
  changesIn({ gte, lt }: RowBounds): Map<Row, Buffer | undefined> {
    const changes = new Map<Row, Buffer | undefined>();
    for (const { row, record } of this.#changed) if (row >= gte && row < lt) changes.set(row, record);
    return changes;
  }

  /** From now on, every change except `putUnchained` is added to `chain`. */
  trackChain(chain: ChainState): void {
    this.#chain = chain;
  }

  /** The hash chain up to the latest change. */
  get chain(): ChainState {
    invariant(this.#chain !== undefined, 'the hash chain is not tracked');
    return this.#chain;
  }

  get(row: Row): Buffer | undefined {
    const cell = this.#cells.get(row);
    if (cell === undefined) invariant(false, `row ${row} was not fetched before it was read`);
    return cell.record;
  }

  put(row: Row, record: Buffer): void {
    this.#change(row, record);
  }

  /** Like `put`, for a record that is derived from others and so left out of the hash chain. */
  putUnchained(row: Row, record: Buffer | undefined): void {
    this.#write(row, record);
  }

  /** Like `putUnchained`, for a row that no command reads or changes. */
  append(row: Row, record: Buffer): void {
    this.#changed.push({ row, record, isNew: false, isChanged: true });
  }

  delete(row: Row): void {
    this.#change(row, undefined);
  }

  /** See `state-format.ts`. */
  get format(): number {
    this.#format ??= decodeFormat(this.get(FORMAT_ROW));
    return this.#format;
  }

  /**
   * Sets the time for a read-only transaction, which has no log entry. The node's clock offset may
   * be newer than the one in the log.
   */
  setReadTime(now: ClusterTime): void {
    this.logTimeMs = now.logTimeMs;
    this.#readTime = now;
  }

  /** Together with `logTimeMs`, this lets the working set serve as the entry's `ClusterTime`. */
  get wallClockOffsetMs(): number {
    return this.#readTime?.wallClockOffsetMs ?? decodeTime(this.get(WALL_CLOCK_ROW));
  }

  get corrections(): Corrections {
    return this.#readTime?.corrections ?? decodeCorrections(this.get(WALL_CLOCK_ROW));
  }

  get order(): KeyOrder {
    return keyOrderOf(this.format);
  }

  /** Upgrades the state to `format`; never downgrades it. */
  raiseFormat(format: number): void {
    if (format <= this.format) return;
    this.#format = format;
    // Left out of the hash chain, so a cluster that was only upgraded counts as unused
    // (`unused-cluster.ts`).
    this.putUnchained(FORMAT_ROW, encodeCount(format));
  }

  /** See `PREVIOUS_SINCE_ROW`; 0 if the history does not include previous values. */
  get previousSince(): number {
    this.#previousSince ??= decodeCount(this.get(PREVIOUS_SINCE_ROW));
    return this.#previousSince;
  }

  /** Takes effect with the next entry. */
  keepPrevious(): void {
    if (this.previousSince > 0) return;
    this.#previousSince = this.revision;
    // Left out of the hash chain, so that a cluster with no other writes still counts as unused.
    this.putUnchained(PREVIOUS_SINCE_ROW, encodeCount(this.revision));
  }

  get pendingDeletes(): readonly PendingDelete[] {
    return this.#decodePendingDeletes().value;
  }

  set pendingDeletes(pending: readonly PendingDelete[]) {
    if (pending !== this.pendingDeletes) this.#update(this.#decodePendingDeletes(), pending);
  }

  get keepRules(): readonly KeepRule[] {
    return this.#decodeKeepRules().value;
  }

  set keepRules(rules: readonly KeepRule[]) {
    this.#update(this.#decodeKeepRules(), rules);
  }

  /** The value of the counter in `row`. */
  getCounter(row: Row): number {
    return this.#counter(row).value;
  }

  /** Adds to the counter in `row`. If `encode` returns undefined, the row is deleted. */
  count(row: Row, change: number, encode: (count: number) => Buffer | undefined = encodeCount): void {
    if (change === 0) return;
    const counter = this.#counter(row);
    counter.encode = encode;
    this.#update(counter, counter.value + change);
  }

  session(clientId: number): Session | undefined {
    return this.#session(clientId).value;
  }

  /** Creates a session whose id is the current revision, so its row need not have been fetched. */
  openSession(session: Session): void {
    this.addFetched(sessionRow(this.revision), undefined);
    this.putSession(this.revision, session);
  }

  /** Undefined deletes the session. */
  putSession(clientId: number, session: Session | undefined): void {
    this.#update(this.#session(clientId), session);
  }

  getResult(clientId: number, seq: number): StoredResult | undefined {
    return this.#bucket(clientId, resultBucketOf(seq)).value.get(seq);
  }

  putResult(clientId: number, seq: number, result: StoredResult, lowestPending: number): void {
    const bucket = this.#bucket(clientId, resultBucketOf(seq));
    const added = bucket.value.add(seq, result);
    if (supports(this.format, 'chainedResults')) {
      hashBytes(this.chain, added);
      this.#recordBytes += added.length;
      this.#changedBuckets ??= new Map();
      this.#changedBuckets.set(bucket.row, [bucket.value, lowestPending]);
    } else this.#update(bucket, bucket.value);
  }

  deleteResults(clientId: number, bucket: number): void {
    const row = resultsRow(clientId, bucket);
    this.#changedBuckets?.delete(row);
    this.delete(row);
  }

  /** Call after the last entry. */
  endBatch(): void {
    this.#changedBuckets?.forEach(([bucket, lowest], row) => this.#write(row, bucket.encodeFrom(lowest)));
  }

  /** Call after each entry: writes back the counters, sessions and results that it changed. */
  endEntry(): void {
    for (const write of this.#writeBacks) write();
    this.#writeBacks = [];
  }

  /**
   * Like `endEntry`, but stops the hash chain first, which must not depend on where continuations
   * end.
   */
  endContinuation(): void {
    this.#chain = undefined;
    this.endEntry();
  }

  /** Records a change for the history. */
  addKeyChange(change: KeyChange): void {
    this.#keyChanges.push(change);
    if (change.kind === 'put') this.#putCount += 1;
  }

  /**
   * The number of changes since the last `takeKeyChanges`, which is the index of the next one
   * within its entry.
   */
  get keyChangeCount(): number {
    return this.#keyChanges.length;
  }

  /** How many of those changes are puts. */
  get putCount(): number {
    return this.#putCount;
  }

  /** Returns and clears the recorded changes. */
  takeKeyChanges(): readonly KeyChange[] {
    const changes = this.#keyChanges;
    if (changes.length === 0) return changes;
    this.#keyChanges = [];
    this.#putCount = 0;
    this.entryChanges.push({ revision: this.revision, changes });
    return changes;
  }

  /** The record that this batch writes to `row`, if any. */
  writtenRecord(row: Row): Buffer | undefined {
    const cell = this.#cells.get(row);
    return cell?.isChanged === true ? cell.record : undefined;
  }

  /** The writes of this batch, each row once. `isNew`: the row is known not to be in the store. */
  changes(): { readonly puts: [row: Row, value: Buffer, isNew: boolean][]; readonly deletes: Row[] } {
    const puts: [Row, Buffer, boolean][] = [];
    const deletes: Row[] = [];
    this.#changed.forEach(({ row, record, isNew }) => {
      if (record !== undefined) puts.push([row, record, isNew]);
      else if (!isNew) deletes.push(row);
    });
    return { puts, deletes };
  }

  #counter(row: Row): DecodedRow<number> {
    let counter = this.#counters.get(row);
    if (counter === undefined) {
      counter = { row, value: decodeCount(this.get(row)), isDirty: false, encode: encodeCount };
      this.#counters.set(row, counter);
    }
    return counter;
  }

  #decodePendingDeletes(): DecodedRow<readonly PendingDelete[]> {
    return (this.#pendingDeletes ??= {
      row: PENDING_DELETES_ROW,
      value: decodePendingDeletes(this.get(PENDING_DELETES_ROW)),
      isDirty: false,
      encode: encodePendingDeletes,
    });
  }

  #decodeKeepRules(): DecodedRow<readonly KeepRule[]> {
    return (this.#keepRules ??= {
      row: KEEP_RULES_ROW,
      value: decodeKeepRules(this.get(KEEP_RULES_ROW)),
      isDirty: false,
      encode: encodeKeepRules,
    });
  }

  #session(clientId: number): DecodedRow<Session | undefined> {
    this.#sessions ??= new Map();
    let session = this.#sessions.get(clientId);
    if (session === undefined) {
      const row = sessionRow(clientId);
      const record = this.get(row);
      const value = record === undefined ? undefined : decodeSession(record);
      session = { row, value, isDirty: false, encode: (open) => open && encodeSession(open) };
      this.#sessions.set(clientId, session);
    }
    return session;
  }

  /** When the bucket is written, results below `lowestPending` are dropped: the client has them. */
  #bucket(clientId: number, bucket: number): DecodedRow<ResultBucket> {
    this.#results ??= new Map();
    const buckets = this.#results.get(clientId) ?? new Map<number, DecodedRow<ResultBucket>>();
    let results = buckets.get(bucket);
    if (results === undefined) {
      const row = resultsRow(clientId, bucket);
      const value = new ResultBucket(bucket, this.get(row));
      const encode = (stored: ResultBucket): Buffer | undefined =>
        stored.encodeFrom(this.session(clientId)?.lowestPending ?? Infinity);
      results = { row, value, isDirty: false, encode };
      this.#results.set(clientId, buckets.set(bucket, results));
    }
    return results;
  }

  #update<T>(decoded: DecodedRow<T>, value: T): void {
    decoded.value = value;
    if (decoded.isDirty) return;
    decoded.isDirty = true;
    this.#writeBacks.push(() => {
      decoded.isDirty = false;
      this.#change(decoded.row, decoded.encode(decoded.value));
    });
  }

  #change(row: Row, record: Buffer | undefined): void {
    if (this.#chain !== undefined) {
      const useCrc =
        record !== undefined && record.length > CRC_THRESHOLD_BYTES && supports(this.format, 'chainCrc');
      extendChain(this.#chain, row, record, useCrc);
    }
    this.#write(row, record);
  }

  #write(row: Row, record: Buffer | undefined): void {
    let cell = this.#cells.get(row);
    if (cell === undefined) {
      cell = { row, record, isNew: false, isChanged: false };
      this.#cells.set(row, cell);
    }
    cell.record = record;
    this.#recordBytes += record?.length ?? 0;
    if (!cell.isChanged) {
      cell.isChanged = true;
      this.#changed.push(cell);
    }
  }
}

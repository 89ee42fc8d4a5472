/**
 * The rows that one batch of entries reads and changes. What it reads was fetched beforehand, so
 * that commands are applied without I/O; what it changes is written afterwards, in one batch.
 *
 * Counters, sessions and their results are decoded once a batch. Each entry writes those that it
 * has changed when it ends, in the order in which it first changed them: what an entry writes, and
 * in which order, must not depend on the entries that share its batch (`hash-chain.ts`).
 */

import { SUMMED_BYTES, lengthen, type ChainState } from './hash-chain.js';
import { invariant } from './invariant.js';
import type { KeyRange, Row, Rows } from './rows.js';
import { LEASE_KEYS_PREFIX, leaseKeysRow } from './keys/leases.js';
import { leaseOf } from './keys/records.js';
import { PREVIOUS_SINCE_ROW, decodeCount, encodeCount, isKeyRow, rangeRows } from './rows.js';
import {
  RESULTS_PER_ROW,
  decodeKept,
  decodeSession,
  encodeKept,
  encodeSession,
  partOf,
  resultsRow,
  sessionRow,
  type KeptResult,
  type KeptResults,
  type Session,
} from './sessions/session-rows.js';
import { FORMAT_ROW, decodeFormat } from './state-format.js';

/** What became of a key, for the history. */
export interface Change {
  readonly kind: 'put' | 'delete' | 'expired';
  readonly key: string;
  /** Of a `put`. */
  readonly value?: Uint8Array;
  /** Of a `put`: what the row of the key holds since. */
  readonly record?: Buffer;
  /**
   * What the row of the key held before, from `keep-previous` on; empty: there was no such key;
   * absent: it is not known.
   */
  readonly previous?: Buffer | undefined;
  /** Which command of the entry made it, from 0. */
  readonly commandIndex?: number;
}

interface Cell {
  readonly row: Row;
  /** Undefined: there is no such row by now. */
  record: Buffer | undefined;
  /** The store was found not to hold it. */
  readonly isNew: boolean;
  isChanged: boolean;
}

/** A row whose record is decoded. */
interface Decoded<T> {
  readonly row: Row;
  value: T;
  /** The entry that is being applied has changed it. */
  isTouched: boolean;
  /** Undefined: the row is deleted. */
  readonly encode: (value: T) => Buffer | undefined;
}

/** There is no row for a lease without keys. */
function encoderOf(row: Row): (count: number) => Buffer | undefined {
  if (!row.startsWith(LEASE_KEYS_PREFIX)) return encodeCount;
  return (count) => (count === 0 ? undefined : encodeCount(count));
}

export class WorkingSet {
  readonly #cells = new Map<Row, Cell>();
  readonly #ranges = new Map<KeyRange, readonly Row[]>();
  /** To which fetched keys are attached. */
  readonly #leases = new Set<number>();
  /** Those that are to be written, in the order in which they were first changed. */
  readonly #changed: Cell[] = [];
  readonly #counters = new Map<Row, Decoded<number>>();
  readonly #sessions = new Map<number, Decoded<Session | undefined>>();
  readonly #results = new Map<Row, Decoded<KeptResults>>();
  /** Write what the entry that is being applied has changed of these three. */
  #writesAtEnd: (() => void)[] = [];
  #noted: Change[] = [];
  #chain: ChainState | undefined;
  #format: number | undefined;
  #previousSince: number | undefined;
  /** The index of the entry that is being applied: the revision of what it writes. */
  revision = 0;
  /** Its log time. */
  logTimeMs = 0;
  /** The position in it of the command that is being applied. */
  commandIndex = 0;
  /** Of the second format of the state; 0 before there is one. */
  readonly newestChange = { revision: 0, commandIndex: 0 };

  /** `values` are those of `rows`, in order. */
  constructor(rows: readonly Row[], values: readonly (Buffer | undefined)[]) {
    rows.forEach((row, at) => this.fetched(row, values[at]));
  }

  /** What the store holds in a row, before anything is done with it. */
  fetched(row: Row, record: Buffer | undefined): void {
    if (record !== undefined && isKeyRow(row) && leaseOf(record) > 0) this.#leases.add(leaseOf(record));
    this.#cells.set(row, { row, record, isNew: record === undefined, isChanged: false });
  }

  /** The keys that the store holds in a range, with their headers. */
  fetchedRange(range: KeyRange, found: readonly (readonly [row: Row, header: Buffer])[]): void {
    // A key may be there already, with its value.
    for (const [row, header] of found) if (!this.#cells.has(row)) this.fetched(row, header);
    this.#ranges.set(
      range,
      found.map(([row]) => row),
    );
  }

  /** The bounds of a fetched range, and the rows that were found in it. */
  rowsIn(range: KeyRange): Rows & { readonly rows: readonly Row[] } {
    const rows = this.#ranges.get(range);
    invariant(rows !== undefined, 'a range was not fetched before it was read');
    return { ...rangeRows(range), rows };
  }

  /** The rows that detaching any of the fetched keys from its lease reads, and that are missing. */
  leaseRowsMissing(): Row[] {
    if (this.#leases.size === 0) return [];
    return [...this.#leases].map(leaseKeysRow).filter((row) => !this.#cells.has(row));
  }

  /** From now on, every change lengthens `chain`, but for those of `putUnchained`. */
  lengthenFromNow(chain: ChainState): void {
    this.#chain = chain;
  }

  get(row: Row): Buffer | undefined {
    const cell = this.#cells.get(row);
    invariant(cell !== undefined, `row ${row} was not fetched before it was read`);
    return cell.record;
  }

  put(row: Row, record: Buffer): void {
    this.#change(row, record);
  }

  /** As `put`, of a record that repeats what others say: it is left out of the chain. */
  putUnchained(row: Row, record: Buffer): void {
    this.#write(row, record);
  }

  delete(row: Row): void {
    this.#change(row, undefined);
  }

  /** See `state-format.ts`. */
  get format(): number {
    this.#format ??= decodeFormat(this.get(FORMAT_ROW));
    return this.#format;
  }

  /** From now on the state has this format, unless it has a later one. */
  raiseFormat(format: number): void {
    if (format <= this.format) return;
    this.#format = format;
    // Not in the chain: a state that was only upgraded counts as unused (`unused-cluster.ts`).
    this.putUnchained(FORMAT_ROW, encodeCount(format));
  }

  /** See `PREVIOUS_SINCE_ROW`; 0: the history does not have what changes replace. */
  get previousSince(): number {
    this.#previousSince ??= decodeCount(this.get(PREVIOUS_SINCE_ROW));
    return this.#previousSince;
  }

  /** From the next entry on. */
  keepPrevious(): void {
    if (this.previousSince > 0) return;
    this.#previousSince = this.revision;
    // Not in the chain, as the format.
    this.putUnchained(PREVIOUS_SINCE_ROW, encodeCount(this.revision));
  }

  /** What the counter in `row` stands at. */
  countOf(row: Row): number {
    return this.#counter(row).value;
  }

  /** Adds to the counter in `row`. */
  count(row: Row, change: number): void {
    if (change === 0) return;
    const counter = this.#counter(row);
    this.#touch(counter, counter.value + change);
  }

  session(clientId: number): Session | undefined {
    return this.#session(clientId).value;
  }

  /** As `putSession`, of a new one: there is no row of this id, and none was fetched. */
  openSession(session: Session): void {
    this.fetched(sessionRow(this.revision), undefined);
    this.putSession(this.revision, session);
  }

  /** Undefined: it ends. */
  putSession(clientId: number, session: Session | undefined): void {
    this.#touch(this.#session(clientId), session);
  }

  keptResult(clientId: number, seq: number): KeptResult | undefined {
    return this.#part(clientId, partOf(seq)).value.get(seq);
  }

  keepResult(clientId: number, seq: number, result: KeptResult): void {
    const part = this.#part(clientId, partOf(seq));
    part.value.set(seq, result);
    this.#touch(part, part.value);
  }

  /**
   * To be called once an entry is applied: writes what it has changed of counters, sessions and
   * their results.
   */
  endEntry(): void {
    for (const write of this.#writesAtEnd) write();
    this.#writesAtEnd = [];
  }

  /** Notes a change that the history is to have. */
  note(change: Change): void {
    this.#noted.push(change);
  }

  /**
   * How many changes were noted since the last `takeNotes`: the place of the next one among those
   * of its entry.
   */
  get notedCount(): number {
    return this.#noted.length;
  }

  /** What was noted since the last call. */
  takeNotes(): readonly Change[] {
    const noted = this.#noted;
    if (noted.length > 0) this.#noted = [];
    return noted;
  }

  /** What this batch writes into a row; undefined: nothing. */
  written(row: Row): Buffer | undefined {
    const cell = this.#cells.get(row);
    return cell?.isChanged === true ? cell.record : undefined;
  }

  /** What is to be written, each row once; `isNew`: the store was found not to hold it. */
  changes(): { readonly puts: [row: Row, value: Buffer, isNew: boolean][]; readonly deletes: Row[] } {
    const puts: [Row, Buffer, boolean][] = [];
    const deletes: Row[] = [];
    for (const { row, record, isNew } of this.#changed) {
      if (record !== undefined) puts.push([row, record, isNew]);
      else if (!isNew) deletes.push(row);
    }
    return { puts, deletes };
  }

  #counter(row: Row): Decoded<number> {
    let counter = this.#counters.get(row);
    if (counter === undefined) {
      counter = { row, value: decodeCount(this.get(row)), isTouched: false, encode: encoderOf(row) };
      this.#counters.set(row, counter);
    }
    return counter;
  }

  #session(clientId: number): Decoded<Session | undefined> {
    let session = this.#sessions.get(clientId);
    if (session === undefined) {
      const row = sessionRow(clientId);
      const record = this.get(row);
      const value = record === undefined ? undefined : decodeSession(record);
      session = { row, value, isTouched: false, encode: (known) => known && encodeSession(known) };
      this.#sessions.set(clientId, session);
    }
    return session;
  }

  /**
   * Results below the lowest pending number are left out when the part is written: their client has
   * them.
   */
  #part(clientId: number, part: number): Decoded<KeptResults> {
    const row = resultsRow(clientId, part);
    let results = this.#results.get(row);
    if (results === undefined) {
      const record = this.get(row);
      const value = decodeKept(record ?? Buffer.alloc(0), part * RESULTS_PER_ROW);
      const encode = (kept: KeptResults): Buffer | undefined =>
        encodeKept(kept, this.session(clientId)?.lowestPending ?? Infinity);
      results = { row, value, isTouched: false, encode };
      this.#results.set(row, results);
    }
    return results;
  }

  #touch<T>(decoded: Decoded<T>, value: T): void {
    decoded.value = value;
    if (decoded.isTouched) return;
    decoded.isTouched = true;
    this.#writesAtEnd.push(() => {
      decoded.isTouched = false;
      this.#change(decoded.row, decoded.encode(decoded.value));
    });
  }

  #change(row: Row, record: Buffer | undefined): void {
    if (this.#chain !== undefined) {
      const isSummed = record !== undefined && record.length > SUMMED_BYTES && this.format >= 2;
      lengthen(this.#chain, row, record, isSummed);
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
    if (!cell.isChanged) {
      cell.isChanged = true;
      this.#changed.push(cell);
    }
  }
}

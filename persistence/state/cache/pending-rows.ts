/**
 * Rows to be written to a store, the newest value of each. A row that is added and deleted before
 * it is written, and that the store certainly lacks, need not be written at all.
 */

import { boundsOf } from '../range.js';
import { BLOB_FILE_BYTES_MIN } from '../state-rows.js';
import type { Applied, Range, RowKey, StateBatch } from '../../state-store.js';

/** Null for a deletion. */
export type UnwrittenRow = readonly [key: RowKey, value: Buffer | null];

export class PendingRows {
  /** The number of this flush. Flushes are numbered from 1, and written in that order. */
  readonly number: number;
  /** Null for a deletion. */
  readonly rows = new Map<RowKey, Buffer | null>();
  /** Size of the keys and values in `rows`. */
  bytes = 0;
  /** The share of `bytes` that is in blobs. */
  blobBytes = 0;
  /** Undefined when there is nothing to write. */
  applied: Applied | undefined;
  /** The tables that have pending rows or deletions, identified by a row's first character. */
  readonly #tables = new Set<string>();
  /** The pending rows that the store doesn't have yet. Deleting one of these needs no write. */
  readonly #added = new Set<RowKey>();

  constructor(number: number) {
    this.number = number;
  }

  /** `isNew`: the row exists neither here nor in the store. */
  put(key: RowKey, value: Buffer, isNew: boolean): void {
    const before = this.#set(key, value);
    // The caller also sees a row with a pending deletion as new, but the store may still have that
    // row.
    if (isNew && before === undefined) this.#added.add(key);
  }

  /** @param isMissing whether the store will certainly not hold the row when these are written */
  delete(key: RowKey, isMissing: (key: RowKey) => boolean): void {
    if (this.#added.delete(key) || isMissing(key)) {
      this.#count(key, this.rows.get(key), -1);
      this.rows.delete(key);
    } else this.#set(key, null);
  }

  /** Returns what it replaces. */
  #set(key: RowKey, value: Buffer | null): Buffer | null | undefined {
    const before = this.rows.get(key);
    this.rows.set(key, value);
    this.#count(key, before, -1);
    this.#count(key, value, 1);
    if (before === undefined) this.#tables.add(key.charAt(0));
    return before;
  }

  #count(key: RowKey, value: Buffer | null | undefined, sign: 1 | -1): void {
    if (value === undefined) return;
    const valueBytes = value?.length ?? 0;
    this.bytes += sign * (key.length + valueBytes);
    if (valueBytes >= BLOB_FILE_BYTES_MIN) this.blobBytes += sign * (key.length + valueBytes);
  }

  listChanges(): Pick<StateBatch, 'puts' | 'deletes'> {
    const puts: [RowKey, Buffer][] = [];
    const deletes: RowKey[] = [];
    this.rows.forEach((value, key) => (value === null ? deletes.push(key) : puts.push([key, value])));
    return { puts, deletes };
  }

  /** The rows that are in the range, in no order. */
  within(range: Range): UnwrittenRow[] {
    const { from, end } = boundsOf(range);
    const [first, last] = [from.charAt(0), end?.charAt(0)];
    if (![...this.#tables].some((table) => table >= first && (last === undefined || table <= last)))
      return [];
    const found: UnwrittenRow[] = [];
    this.rows.forEach((value, key) => {
      if (key >= from && (end === undefined || key < end)) found.push([key, value]);
    });
    return found;
  }
}

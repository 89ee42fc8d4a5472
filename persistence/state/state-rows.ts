/**
 * The records of a state's database: a checksummed one per row, and one for the applied position,
 * which is part of every batch.
 */

import { isBlobRow, isKeyRow } from '../../state-machine/kv/rows.js';
import { ScanPage, boundsOf } from './range.js';
import { damaged } from '../errors.js';
import { decodeApplied, encodeApplied, withChecksum, checksumOf, verifyChecksum } from '../records.js';
import type { Applied, Range, RowKey, Scan, SkippedRange, StateBatch, StateRow } from '../state-store.js';
import { NOTHING_APPLIED } from '../state-store.js';
import type { Database } from '../engine/database.js';
import type { EngineRow, Operation, RowIterator, RowRange } from '../engine/engine.js';

/** Small enough that processing the rows blocks the event loop for less than a millisecond. */
const READ_AHEAD_BYTES = 64 * 1024;
/**
 * Scans of keys, and views, read further ahead, so that a page or a block takes one read. The rows
 * of keys are small, since long values are blobs.
 */
const KEYS_AHEAD_BYTES = 1024 * 1024;
const LIMIT_MAX = 2 ** 31 - 1;

// The first byte of a key is the kind of record, the rest orders records of a kind. This layout is
// part of the format version in the identity file: changing it requires a new version.
export const APPLIED_KEY: Buffer = Buffer.from('a');
const ROW_PREFIX = 0x72; // 'r'
/** The first key after all rows. */
const ROWS_END = Buffer.of(ROW_PREFIX + 1);

/**
 * A blob (`state-machine/kv/layout/records.ts`) of this size goes to a file; smaller ones are
 * faster as rows.
 */
export const BLOB_FILE_BYTES_MIN = 4096;

/**
 * With `checksum`, the record is in two parts, so that a large value is not copied. Measured: a
 * write of 512 KiB takes 2.5 ms of CPU instead of 2.9.
 */
export type RowOperation = Operation & { readonly checksum?: Buffer };

export async function readRows(
  database: Database,
  keys: readonly RowKey[],
): Promise<ReadonlyArray<Buffer | undefined>> {
  const rows = keys.map(rowKey);
  const records = await database.getMany(rows);
  return rows.map((key, at) => {
    const record = records[at];
    return record && decodeRow(key, record);
  });
}

/** Returns the verified rows of a range. */
export async function scanRows(database: Database, range: Range): Promise<Pick<Scan, 'entries' | 'more'>> {
  const { from, end } = boundsOf(range);
  // An iterator would still step over the tombstones that follow.
  if (end !== undefined && from >= end) return { entries: [], more: false };
  const found = new ScanPage(range);
  const take = (row: EngineRow): boolean => found.take(toStateRow(row));
  const iterator = database.rows(toEngineRange(range));
  try {
    let rows = await iterator.next();
    while (rows.length > 0 && rows.every(take)) rows = await iterator.next();
  } finally {
    await iterator.end();
  }
  return { entries: found.entries, more: found.more };
}

function toEngineRange(range: Range): RowRange {
  const { from, end } = boundsOf(range);
  return {
    gte: rowKey(from),
    lt: end === undefined ? ROWS_END : rowKey(end),
    reverse: range.reverse === true,
    // Read one row more than the page needs, to detect whether there are more.
    limit: Math.min(range.limit + 1, LIMIT_MAX),
    readAheadBytes: Math.max(
      1,
      Math.min(range.bytesMax, isKeyRow(from) ? KEYS_AHEAD_BYTES : READ_AHEAD_BYTES),
    ),
  };
}

/** A view of a database: the applied position, then the rows that are not skipped. */
export class DatabaseView {
  readonly #parts: readonly RowIterator[];
  #currentPart = 0;
  /** Read, but not yet returned. */
  #rows: readonly EngineRow[] = [];

  constructor(database: Database, skipped: readonly SkippedRange[] = []) {
    const starts = [APPLIED_KEY, ...skipped.map(({ lt }) => rowKey(lt))];
    this.#parts = starts.map((gte, at) => {
      const next = skipped[at];
      const lt = next === undefined ? ROWS_END : rowKey(next.gte);
      return database.rows({ gte, lt, reverse: false, limit: -1, readAheadBytes: KEYS_AHEAD_BYTES });
    });
  }

  /** To be called first, and once. */
  async readApplied(): Promise<Applied> {
    const [first] = await this.#peek();
    if (first === undefined) return NOTHING_APPLIED;
    this.#rows = this.#rows.slice(1);
    const [key, record] = first;
    if (!key.equals(APPLIED_KEY))
      throw damaged('the applied-position record', 'it is missing, but there are rows');
    return decodeApplied(key, record);
  }

  /** See `StateView.next`. */
  async next(bytesMax: number): Promise<readonly StateRow[]> {
    const found: StateRow[] = [];
    let bytes = 0;
    while (bytes < bytesMax && (await this.#peek()).length > 0) {
      const countBefore = found.length;
      for (const row of this.#rows) {
        if (bytes >= bytesMax) break;
        const stateRow = toStateRow(row);
        found.push(stateRow);
        bytes += stateRow[0].length + stateRow[1].length;
      }
      this.#rows = this.#rows.slice(found.length - countBefore);
    }
    return found;
  }

  async end(): Promise<void> {
    await Promise.all(this.#parts.map((part) => part.end()));
  }

  /** Returns the next rows without consuming them; none at the end. */
  async #peek(): Promise<readonly EngineRow[]> {
    while (this.#rows.length === 0 && this.#currentPart < this.#parts.length) {
      this.#rows = (await this.#parts[this.#currentPart]?.next()) ?? [];
      if (this.#rows.length === 0) this.#currentPart += 1;
    }
    return this.#rows;
  }
}

function toStateRow([key, record]: EngineRow): StateRow {
  if (!isRowKey(key)) throw damaged(`the record ${key.toString('hex')}`, 'its key has an unknown type');
  return [key.toString('latin1', 1), decodeRow(key, record)];
}

function decodeRow(key: Buffer, record: Buffer): Buffer {
  return verifyChecksum(() => `the row ${key.toString('hex', 1)}`, key, record);
}

export function operationsOf({ deletes, puts, applied }: StateBatch): RowOperation[] {
  const operations = deletes.map((userKey): RowOperation => ({ type: 'del', key: rowKey(userKey) }));
  puts.forEach(({ 0: userKey, 1: value }) => {
    const key = rowKey(userKey);
    if (value.length < BLOB_FILE_BYTES_MIN)
      operations.push({ type: 'put', key, value: withChecksum(key, value) });
    else operations.push({ type: 'put', key, value, checksum: checksumOf(key, value) });
  });
  operations.push(putApplied(applied));
  return operations;
}

export function putRow([userKey, value]: StateRow): Operation {
  const key = rowKey(userKey);
  return { type: 'put', key, value: withChecksum(key, value) };
}

export function putApplied(applied: Applied): Operation {
  return { type: 'put', key: APPLIED_KEY, value: encodeApplied(APPLIED_KEY, applied) };
}

/** True for the key of any row; false for the key of the applied position. */
export function isRowKey(key: Buffer): boolean {
  return key[0] === ROW_PREFIX;
}

/** True for a row of the table of large values, which the first character of its key identifies. */
export function isValueKey(key: Buffer): boolean {
  return isRowKey(key) && isBlobRow(String.fromCharCode(key[1] ?? 0));
}

/**
 * The database key of a row. A caller's key may be any bytes, or empty; the prefix separates it
 * from other records.
 */
export function rowKey(userKey: RowKey): Buffer {
  const key = Buffer.allocUnsafe(1 + userKey.length);
  key[0] = ROW_PREFIX;
  key.write(userKey, 1, 'latin1');
  return key;
}

/**
 * The layout of the state in an ordered map of bytes. The first letter of a row selects its table:
 *
 * - `k` + key in UTF-8: the record of a key (`keys/records.ts`), so that rows sort like keys
 * - `x`: keys by deadline
 * - `v`: blobs
 * - `h`: the history (`keys/history.ts`)
 * - `l`, `a`, `y`: leases (`keys/leases.ts`)
 * - `s`, `r`: sessions and their results (`sessions/session-rows.ts`)
 * - `u`: users and roles (`auth.ts`)
 * - `m`: metadata, such as counters and the clock
 */

import { INTEGER_BYTES, integerToLatin1, readInteger, writeInteger } from './codec/integers.js';

/**
 * The key of a row, one character per byte (latin1), so that rows can be looked up and compared
 * without converting to Buffers.
 */
export type Row = string;

/** The UTF-8 bytes of a string, as part of a row key. ASCII is unchanged. */
export function toLatin1(text: string): Row {
  return isAscii(text) ? text : Buffer.from(text, 'utf8').toString('latin1');
}

/** The inverse of `toLatin1`. */
export function fromLatin1(bytes: Row): string {
  return isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString('utf8');
}

function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length;
}

const KEY_PREFIX = 'k';
const EXPIRY_PREFIX = 'x';
const BLOB_PREFIX = 'v';

/** Holds the number of keys. */
export const KEY_COUNT_ROW: Row = 'mkeys';

/** Holds the total size of all keys and values. */
export const DATA_BYTES_ROW: Row = 'mbytes';

/** Holds the log time of the last command, in ms. */
export const CLOCK_ROW: Row = 'mclock';

/** Holds the revision up to which the history has been trimmed; 0 if it is complete. */
export const HISTORY_TRIMMED_ROW: Row = 'mhistorylost';

/**
 * Holds the revision of the `keep-previous` command, after which the history includes previous
 * values. Absent if there was none.
 */
export const PREVIOUS_SINCE_ROW: Row = 'mprevious';

/**
 * The prefix of a record that suffices to apply commands: the longest header of a key. Only session
 * results and the values that a transaction reads are fetched in full.
 */
export const RECORD_HEADER_BYTES_MAX = 6 * INTEGER_BYTES;

export interface RowBounds {
  readonly gte: Row;
  readonly lt: Row;
}

export const KEY_ROWS: RowBounds = rowsUnder(KEY_PREFIX);

export function keyRow(key: string): Row {
  return KEY_PREFIX + toLatin1(key);
}

export function isKeyRow(row: Row): boolean {
  return row.startsWith(KEY_PREFIX);
}

export function keyBytesIn(row: Row): number {
  return row.length - 1;
}

export function keyOfRow(row: Row): string {
  return fromLatin1(row.slice(1));
}

/** The keys from `start` (inclusive) to `end` (exclusive), in byte order. Both are optional. */
export interface KeyRange {
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

export function rangeRows({ start = '', end }: KeyRange): RowBounds {
  return { gte: keyRow(start), lt: end === undefined ? KEY_ROWS.lt : keyRow(end) };
}

/** How many of the sorted rows are less than `row`. */
export function countBelow(sorted: readonly Row[], row: Row): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] ?? row) < row) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The rows of all keys that begin with `prefix`. */
export function prefixRows(prefix: string): RowBounds {
  return rowsUnder(keyRow(prefix));
}

/** The row of a blob (`keys/records.ts`), identified by the change that wrote it. */
export function blobRowAt(revision: number, changeIndex: number): Row {
  return BLOB_PREFIX + integerToLatin1(revision) + integerToLatin1(changeIndex);
}

export function isBlobRow(row: Row): boolean {
  return row.startsWith(BLOB_PREFIX);
}

/**
 * All rows that start with `prefix`. It is never all 0xff, since it starts with a table's letter.
 */
export function rowsUnder(prefix: Row): RowBounds {
  let last = prefix.length - 1;
  while (prefix.charCodeAt(last) === 0xff) last -= 1;
  return { gte: prefix, lt: prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1) };
}

/** Orders keys by their deadline: the bytes of positive floats sort as the numbers do. */
export function expiryRow(deadlineMs: number, key: string): Row {
  return EXPIRY_PREFIX + encodeTime(deadlineMs).toString('latin1') + toLatin1(key);
}

export function keyOfExpiryRow(row: Row): string {
  return fromLatin1(row.slice(1 + INTEGER_BYTES));
}

export const EXPIRY_ROWS: RowBounds = rowsUnder(EXPIRY_PREFIX);

/** The expiry rows of the keys that have expired at `logTimeMs`. */
export function dueRows(logTimeMs: number): { readonly gte: Row; readonly lte: Row } {
  return { gte: EXPIRY_ROWS.gte, lte: expiryRow(logTimeMs, '') + AFTER_ALL_KEYS };
}

/** This byte never occurs in UTF-8. */
const AFTER_ALL_KEYS = '\xff';

export function encodeCount(count: number): Buffer {
  const record = Buffer.allocUnsafe(INTEGER_BYTES);
  writeInteger(record, count, 0);
  return record;
}

export function decodeCount(record: Buffer | undefined): number {
  return record === undefined ? 0 : readInteger(record, 0);
}

/** Log time in ms. */
export function encodeTime(timeMs: number): Buffer {
  const record = Buffer.allocUnsafe(8);
  record.writeDoubleBE(timeMs, 0);
  return record;
}

/** 0 before the first command. */
export function decodeTime(record: Buffer | undefined): number {
  return record?.readDoubleBE(0) ?? 0;
}

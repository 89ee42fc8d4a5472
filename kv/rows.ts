/**
 * How the state machine lies in an ordered map of bytes. A key's row is `k` + its UTF-8 bytes, so
 * that rows sort as keys do; one that expires has a row under `x` as well, and a long value one of
 * its own under `v`; counters and the clock are under `m`, what has changed under `h`
 * (`history.ts`), sessions under `s` and `r` (`session-rows.ts`).
 */

import { INTEGER_BYTES, integerText, readInteger, writeInteger } from './codec/integers.js';

/**
 * A row's name: its bytes, one character each (latin1), so that rows are looked up and compared
 * without a detour through Buffers.
 */
export type Row = string;

/** The UTF-8 of a text, as a part of a row. For ASCII that is the text itself. */
export function toLatin1(text: string): Row {
  return isAscii(text) ? text : Buffer.from(text, 'utf8').toString('latin1');
}

/** The text of a result of `toLatin1`. */
export function fromLatin1(bytes: Row): string {
  return isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString('utf8');
}

function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length;
}

const KEY_PREFIX = 'k';
const EXPIRY_PREFIX = 'x';
const VALUE_PREFIX = 'v';

/** Holds the number of keys. */
export const KEY_COUNT_ROW: Row = 'mkeys';

/** Holds the bytes of all keys and values together. */
export const DATA_BYTES_ROW: Row = 'mbytes';

/** Holds the log time of the last command, in ms. */
export const CLOCK_ROW: Row = 'mclock';

/** Holds the newest revision that the history has lost, with all before it; 0: none. */
export const HISTORY_LOST_ROW: Row = 'mhistorylost';

/**
 * Holds the revision after which the history has what each change replaced, if `keep-previous` was
 * applied; absent: it has not.
 */
export const PREVIOUS_SINCE_ROW: Row = 'mprevious';

/**
 * So much of the beginning of a record is enough to apply commands: the longest is the header of a
 * key. Only values that a transaction gets, and the results of sessions, are read whole.
 */
export const HEAD_BYTES = 6 * INTEGER_BYTES;

export interface Rows {
  readonly gte: Row;
  readonly lt: Row;
}

export const KEY_ROWS: Rows = rowsUnder(KEY_PREFIX);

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

/** Keys from `start` on and before `end`, in the order of their bytes; absent: no bound. */
export interface KeyRange {
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

export function rangeRows({ start = '', end }: KeyRange): Rows {
  return { gte: keyRow(start), lt: end === undefined ? KEY_ROWS.lt : keyRow(end) };
}

/** The rows of all keys that begin with `prefix`. */
export function prefixRows(prefix: string): Rows {
  return rowsUnder(keyRow(prefix));
}

/** The row of a value that lies apart (`records.ts`): which change of which revision made it. */
export function valueRow(revision: number, place: number): Row {
  return VALUE_PREFIX + integerText(revision) + integerText(place);
}

export function isValueRow(row: Row): boolean {
  return row.startsWith(VALUE_PREFIX);
}

/**
 * All rows that begin with `prefix`, which is not all 0xff: rows begin with their table's letter.
 */
export function rowsUnder(prefix: Row): Rows {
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

export const EXPIRY_ROWS: Rows = rowsUnder(EXPIRY_PREFIX);

/** The expiry rows of the keys whose time is over at `logTimeMs`. */
export function dueRows(logTimeMs: number): { readonly gte: Row; readonly lte: Row } {
  return { gte: EXPIRY_ROWS.gte, lte: expiryRow(logTimeMs, '') + BEHIND_ANY_KEY };
}

/** UTF-8 never holds this byte. */
const BEHIND_ANY_KEY = '\xff';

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

/**
 * The layout of the state in an ordered map of bytes. The first letter of a row selects its table:
 *
 * - `k` + the bytes of a key: the record of a key (`layout/records.ts`), so that rows sort like
 *   keys
 * - `x`: keys by deadline
 * - `v`: blobs
 * - `c`: the number of keys in each stretch (`layout/stretch-rows.ts`)
 * - `h`, `p`, `d`: the history (`layout/change-rows.ts`, `layout/version-rows.ts`)
 * - `e`, `f`, `g`: the changes that rules keep (`layout/kept-rows.ts`)
 * - `l`, `a`, `y`: leases (`keys/leases.ts`)
 * - `o`: quotas (`layout/quota-rows.ts`)
 * - `w`: the waiters of locks (`layout/waiters.ts`)
 * - `s`, `r`: sessions and their results (`layout/session-rows.ts`)
 * - `q`: queues, and schedules by their next time (`state-machine/queues/indexes/indexes.ts`)
 * - `j`: the indexes of jobs (`state-machine/queues/indexes/index-rows.ts`)
 * - `u`: users and roles (`commands/auth-rows.ts`)
 * - `t`: keys that are being moved (`large-entries/key-migration.ts`)
 * - `m`: metadata, such as counters and the clock
 */

import { INTEGER_BYTES, integerToLatin1, readInteger, writeInteger } from './codec/integers.js';

/**
 * The key of a row, one character per byte (latin1), so that rows can be looked up and compared
 * without converting to Buffers.
 */
export type Row = string;

/** The UTF-8 bytes of a name, as part of a row. ASCII is unchanged. For keys, see `KeyOrder`. */
export function toLatin1(text: string): Row {
  return isAscii(text) ? text : Buffer.from(text, 'utf8').toString('latin1');
}

/** The inverse of `toLatin1`. */
export function fromLatin1(bytes: Row): string {
  return isAscii(bytes) ? bytes : Buffer.from(bytes, 'latin1').toString('utf8');
}

export function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length;
}

const KEY_PREFIX = 'k';
const EXPIRY_PREFIX = 'x';
const BLOB_PREFIX = 'v';

/**
 * Holds the number of keys. Like `DATA_BYTES_ROW`, it counts a deleted key until the key is purged.
 */
export const KEY_COUNT_ROW: Row = 'mkeys';

/** Holds the total size of all keys and values. */
export const DATA_BYTES_ROW: Row = 'mbytes';

/** Holds the log time of the last command, in ms. */
export const CLOCK_ROW: Row = 'mclock';

/** Holds the time of day minus log time, in ms; absent if no leader has reported it. */
export const WALL_CLOCK_ROW: Row = 'mwallclock';

/** Holds the revision up to which the history has been trimmed; 0 if it is complete. */
export const HISTORY_TRIMMED_ROW: Row = 'mhistorylost';

/**
 * Holds the revision of the `keep-previous` command, after which the history includes previous
 * values. Absent if there was none.
 */
export const PREVIOUS_SINCE_ROW: Row = 'mprevious';

/** Holds the id of the archive that the cluster has last begun to write; absent if none. */
export const ARCHIVE_ROW: Row = 'marchive';

/**
 * How many bytes of a record are needed to apply commands: the longest possible header. Only
 * session results and the values that a transaction reads are fetched in full.
 */
export const RECORD_HEADER_BYTES_MAX = 6 * INTEGER_BYTES;

export interface RowBounds {
  readonly gte: Row;
  readonly lt: Row;
}

/** The overlap of two ranges. The result is empty if its `gte` isn't below its `lt`. */
export function intersect(one: RowBounds, other: RowBounds): RowBounds {
  return { gte: one.gte > other.gte ? one.gte : other.gte, lt: one.lt < other.lt ? one.lt : other.lt };
}

export const KEY_ROWS: RowBounds = rowsUnder(KEY_PREFIX);

export function isKeyRow(row: Row): boolean {
  return row.startsWith(KEY_PREFIX);
}

/** The row of a blob (`layout/records.ts`), identified by the change that wrote it. */
export function blobRowAt(revision: number, changeIndex: number): Row {
  return BLOB_PREFIX + integerToLatin1(revision) + integerToLatin1(changeIndex);
}

export function isBlobRow(row: Row): boolean {
  return row.startsWith(BLOB_PREFIX);
}

/**
 * All rows that start with `prefix`. A prefix is never all 0xff, since it starts with a table's
 * letter.
 */
export function rowsUnder(prefix: Row): RowBounds {
  let last = prefix.length - 1;
  while (prefix.charCodeAt(last) === 0xff) last -= 1;
  return { gte: prefix, lt: prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1) };
}

export const EXPIRY_ROWS: RowBounds = rowsUnder(EXPIRY_PREFIX);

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

/** The smallest bounds that contain both. */
export function cover(one: RowBounds, other: RowBounds): RowBounds {
  return { gte: one.gte < other.gte ? one.gte : other.gte, lt: one.lt > other.lt ? one.lt : other.lt };
}

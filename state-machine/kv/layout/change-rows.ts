/**
 * The history by revision (`docs/internals/state-machine.md`): `h` + revision holds the changes of
 * one entry, in order. A further row of the same entry also has the number of changes before it in
 * its name.
 *
 * A row starts with its size (8), which includes the versions and blobs that are dropped with it,
 * then flags and the number of changes (4). In format 5, the log time (8) and the wall-clock time
 * (8) follow, and for each change: kind (1), command index (2), key length (2), key, the record
 * that it wrote, and the one that it replaced. A record is named by its etcd revision (8; 0 if
 * there is none), its change index (2), and the size of its value (4). For older rows, see
 * `older-formats/history.ts`.
 */

import { Cursor } from '../codec/cursor.js';
import {
  INTEGER_BYTES,
  integerFromLatin1,
  integerToLatin1,
  readInteger,
  writeInteger,
} from '../codec/integers.js';
import { KEY_ROWS, blobRowAt, rowsUnder, type Row, type RowBounds } from '../rows.js';
import { indexOfRevision } from './etcd-revision.js';
import { identifyRecord, isBlob, type RecordId } from './records.js';
import { CHANGE_KINDS, decodeKind, type KeyChange } from './version-rows.js';

const HISTORY_PREFIX = 'h';
export const HISTORY_ROWS: RowBounds = rowsUnder(HISTORY_PREFIX);

/** Keeps a row small enough to be decoded, or dropped, in one turn of the event loop. */
export const CHANGES_PER_ROW = 1000;

export const FLAGS_AT = INTEGER_BYTES;
const FLAG_FORMAT_5 = 0x2000_0000;
/** Marks a row written by a purge. The purging entry's index (8) then precedes the changes. */
const FLAG_PURGED = 0x1000_0000;
const COUNT_MASK = 0x0fff_ffff;
const LOG_TIME_AT = FLAGS_AT + 4;
const WALL_TIME_AT = LOG_TIME_AT + 8;
const CHANGES_AT = WALL_TIME_AT + 8;
const RECORD_ID_BYTES = INTEGER_BYTES + 2 + 4;
/** The size of a change without its key. */
const CHANGE_BYTES = 5 + 2 * RECORD_ID_BYTES;
/** The approximate size of a version or deletion mark, excluding its key and value. */
const ROW_OVERHEAD_BYTES = 64;
const NO_RECORD: RecordId = { etcdRevision: 0, changeIndex: 0, valueBytes: 0 };

/**
 * A change as stored in a history row. It only refers to records, which are in key or version rows.
 */
export interface StoredChange {
  readonly kind: KeyChange['kind'];
  readonly keyRow: Row;
  readonly commandIndex: number;
  /** Only for a `put`. */
  readonly written: RecordId | undefined;
  /** Undefined if the key was new. */
  readonly replaced: RecordId | undefined;
}

export interface RevisionTimes {
  readonly logTimeMs: number;
  /** Milliseconds since the Unix epoch; 0 if unknown. */
  readonly wallTimeMs: number;
}

/** @param changesBefore the number of changes of this revision in earlier rows */
export function historyRow(revision: number, changesBefore = 0): Row {
  const first = HISTORY_PREFIX + integerToLatin1(revision);
  return changesBefore === 0 ? first : first + integerToLatin1(changesBefore);
}

export function revisionOfHistoryRow(row: Row): number {
  return integerFromLatin1(row, 1);
}

export function countChangesBefore(row: Row): number {
  return row.length > 1 + INTEGER_BYTES ? integerFromLatin1(row, 1 + INTEGER_BYTES) : 0;
}

export function countChanges(record: Buffer): number {
  return record.readUInt32BE(FLAGS_AT) & COUNT_MASK;
}

/** The space that is freed when the row is dropped. */
export function historyBytesOf(record: Buffer): number {
  return readInteger(record, 0);
}

export function isFormat5(record: Buffer): boolean {
  return (record.readUInt32BE(FLAGS_AT) & FLAG_FORMAT_5) !== 0;
}

/** If a purge wrote this row for an earlier revision, returns the purging entry's index; else 0. */
export function readPurgedAt(record: Buffer): number {
  return (record.readUInt32BE(FLAGS_AT) & FLAG_PURGED) === 0 ? 0 : readInteger(record, CHANGES_AT);
}

/** Undefined for a row from before format 5. */
export function decodeTimes(record: Buffer): RevisionTimes | undefined {
  if (!isFormat5(record)) return undefined;
  return { logTimeMs: record.readDoubleBE(LOG_TIME_AT), wallTimeMs: record.readDoubleBE(WALL_TIME_AT) };
}

export function toStoredChange(
  keyRow: Row,
  { kind, commandIndex = 0, record, previous }: KeyChange,
): StoredChange {
  const written = record && identifyRecord(record);
  const replaced = previous === undefined || previous.length === 0 ? undefined : identifyRecord(previous);
  return { kind, keyRow, commandIndex, written, replaced };
}

/** @param purgedAt see `readPurgedAt` */
export function encodeChangeRow(
  changes: readonly StoredChange[],
  times: RevisionTimes,
  purgedAt = 0,
): Buffer {
  let bytes = CHANGES_AT + (purgedAt > 0 ? INTEGER_BYTES : 0);
  let versionBytes = 0;
  for (const { kind, keyRow, replaced } of changes) {
    bytes += CHANGE_BYTES + keyRow.length - 1;
    if (replaced === undefined) continue;
    const rows = kind === 'put' ? 1 : 2;
    versionBytes += rows * (ROW_OVERHEAD_BYTES + keyRow.length) + replaced.valueBytes;
  }
  const out = Buffer.allocUnsafe(bytes);
  writeInteger(out, bytes + versionBytes, 0);
  out.writeUInt32BE(FLAG_FORMAT_5 + (purgedAt > 0 ? FLAG_PURGED : 0) + changes.length, FLAGS_AT);
  out.writeDoubleBE(times.logTimeMs, LOG_TIME_AT);
  let at = out.writeDoubleBE(times.wallTimeMs, WALL_TIME_AT);
  if (purgedAt > 0) at = writeInteger(out, purgedAt, at);
  for (const { kind, keyRow, commandIndex, written, replaced } of changes) {
    at = out.writeUInt16BE(commandIndex, out.writeUInt8(CHANGE_KINDS.indexOf(kind), at));
    at = out.writeUInt16BE(keyRow.length - 1, at);
    at += out.write(keyRow.slice(1), at, 'latin1');
    at = writeRecordId(out, replaced ?? NO_RECORD, writeRecordId(out, written ?? NO_RECORD, at));
  }
  return out;
}

function writeRecordId(out: Buffer, { etcdRevision, changeIndex, valueBytes }: RecordId, at: number): number {
  return out.writeUInt32BE(valueBytes, out.writeUInt16BE(changeIndex, writeInteger(out, etcdRevision, at)));
}

/** The changes of a row of format 5, in order. */
export function decodeChangeRow(record: Buffer): StoredChange[] {
  const cursor = new Cursor(record, CHANGES_AT + (readPurgedAt(record) > 0 ? INTEGER_BYTES : 0));
  const changes: StoredChange[] = [];
  while (cursor.remaining > 0) {
    const kind = decodeKind(cursor.uint8());
    const commandIndex = cursor.uint16();
    const keyRow = KEY_ROWS.gte + cursor.bytes(cursor.uint16()).toString('latin1');
    const written = readRecordId(cursor);
    changes.push({ kind, keyRow, commandIndex, written, replaced: readRecordId(cursor) });
  }
  return changes;
}

function readRecordId(cursor: Cursor): RecordId | undefined {
  const id = { etcdRevision: cursor.integer(), changeIndex: cursor.uint16(), valueBytes: cursor.uint32() };
  return id.etcdRevision === 0 ? undefined : id;
}

/** The row of the value of that record, if it is a blob. */
export function blobRowOfId({ etcdRevision, changeIndex, valueBytes }: RecordId): Row | undefined {
  return isBlob(valueBytes) ? blobRowAt(indexOfRevision(etcdRevision), changeIndex) : undefined;
}

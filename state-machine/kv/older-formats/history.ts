/**
 * The history up to state format 4, which a cluster writes until all of its nodes are upgraded. It
 * has only `h` rows (`layout/change-rows.ts`), one for each entry, with the values. It is the
 * same on every node: the leader limits it by proposing `trim-history`.
 */

import { Cursor } from '../codec/cursor.js';
import { writeInteger } from '../codec/integers.js';
import { FLAGS_AT, historyBytesOf, historyRow } from '../layout/change-rows.js';
import { HISTORY_BYTES_ROW, HISTORY_COUNT_ROW } from '../layout/floor.js';
import { decodeHeader, inlineValue, isBlob, blobRowOf, type BlobRef } from '../layout/records.js';
import { CHANGE_KINDS, decodeKind, type KeyChange } from '../layout/version-rows.js';
import { HISTORY_TRIMMED_ROW, decodeCount, encodeCount, blobRowAt, type Row } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import { releaseFromHistory } from './blobs.js';

/** Before format 5, removes the oldest revisions from the history; they are listed in order. */
export interface TrimHistoryCommand {
  readonly op: 'trim-history';
  readonly revisions: readonly number[];
  /**
   * The total size of those revisions' rows and blobs. The command carries this size and the list
   * of blobs, so that no node has to read the rows again.
   */
  readonly bytes: number;
  readonly values: readonly BlobRef[];
}

const HEADER_BYTES = FLAGS_AT + 4;
/**
 * In format 1, a change is: kind (1), key length (2), key, value length (4), and the value unless
 * it is a blob. This is its size without key and value.
 */
const CHANGE_BYTES = 7;
/**
 * Set in the number of changes from state format 2 on. Each change is then: kind (1), command index
 * (2), key length (2), key, record length (4), and for a `put` the record (`records.ts`).
 */
const FLAG_FORMAT_2 = 0x8000_0000;
const CHANGE_BYTES_2 = 9;
/**
 * Also set after `keep-previous`. Each change then ends with the length of the previous record (4)
 * and that record; the length is 0 if the key did not exist.
 */
const FLAG_PREVIOUS = 0x4000_0000;
/** The length of a previous record that is unknown (`blobs.ts`). */
const UNKNOWN = 0xffff_ffff;
const EMPTY = Buffer.alloc(0);

export function appendFormat4(workingSet: WorkingSet, changes: readonly KeyChange[]): void {
  const isFormat2 = supports(workingSet.format, 'keyMetadata');
  const record = encodeChanges(changes, isFormat2, isFormat2 && workingSet.previousSince > 0);
  // The hash chain already covers these changes.
  workingSet.putUnchained(historyRow(workingSet.revision), record);
  workingSet.count(HISTORY_COUNT_ROW, 1);
  workingSet.count(HISTORY_BYTES_ROW, historyBytesOf(record));
}

/**
 * Removes the oldest revisions, and returns their number. The leader chose them from an earlier
 * state of the history: if the first one has been trimmed since, the command is outdated and does
 * nothing.
 */
export function trimHistory(
  workingSet: WorkingSet,
  { revisions, bytes, values }: TrimHistoryCommand,
): number {
  if (supports(workingSet.format, 'versionRows')) return 0;
  const [first] = revisions;
  const last = revisions.at(-1);
  if (first === undefined || last === undefined || first <= decodeCount(workingSet.get(HISTORY_TRIMMED_ROW)))
    return 0;
  for (const revision of revisions) workingSet.delete(historyRow(revision));
  for (const blob of values) {
    const record = workingSet.get(workingSet.order.keyRow(blob.key));
    releaseFromHistory(workingSet, blob, record && decodeHeader(record));
  }
  workingSet.count(HISTORY_COUNT_ROW, -revisions.length);
  workingSet.count(HISTORY_BYTES_ROW, -bytes);
  workingSet.put(HISTORY_TRIMMED_ROW, encodeCount(last));
  return revisions.length;
}

function encodeChanges(changes: readonly KeyChange[], isFormat2: boolean, hasPrevious: boolean): Buffer {
  let bytes = HEADER_BYTES;
  let blobBytes = 0;
  for (const { key, value = EMPTY, record, previous = EMPTY } of changes) {
    bytes += (isFormat2 ? CHANGE_BYTES_2 : CHANGE_BYTES) + Buffer.byteLength(key);
    bytes += contentOf(record, isFormat2).length;
    if (isBlob(value.length)) blobBytes += value.length;
    if (!hasPrevious) continue;
    bytes += 4 + previous.length;
    blobBytes += blobBytesOf(previous);
  }
  const out = Buffer.allocUnsafe(bytes);
  const flags = (isFormat2 ? FLAG_FORMAT_2 : 0) + (hasPrevious ? FLAG_PREVIOUS : 0);
  let at = out.writeUInt32BE(changes.length + flags, writeInteger(out, bytes + blobBytes, 0));
  for (const { kind, key, value = EMPTY, record, commandIndex = 0, previous } of changes) {
    at = out.writeUInt8(CHANGE_KINDS.indexOf(kind), at);
    if (isFormat2) at = out.writeUInt16BE(commandIndex, at);
    const keyBytes = out.write(key, at + 2, 'utf8');
    at = out.writeUInt16BE(keyBytes, at) + keyBytes;
    const content = contentOf(record, isFormat2);
    at = out.writeUInt32BE(isFormat2 ? content.length : value.length, at);
    out.set(content, at);
    at += content.length;
    if (!hasPrevious) continue;
    at = out.writeUInt32BE(previous?.length ?? UNKNOWN, at);
    if (previous === undefined) continue;
    out.set(previous, at);
    at += previous.length;
  }
  return out;
}

/** What the history stores of a new record: all of it, or only its value in format 1. */
function contentOf(record: Buffer | undefined, isFormat2: boolean): Buffer {
  if (record === undefined) return EMPTY;
  return isFormat2 ? record : inlineValue(record);
}

/** The size of the blob that a record refers to; 0 if there is none. */
function blobBytesOf(record: Buffer): number {
  const valueBytes = record.length === 0 ? 0 : decodeHeader(record).valueBytes;
  return isBlob(valueBytes) ? valueBytes : 0;
}

/** A change as decoded from the history. */
export interface HistoryChange extends KeyChange {
  /** The row of its value, if that is a blob. */
  readonly blobRow?: Row;
}

/** The changes of a revision's record, in order. Values share memory with it. */
export function decodeChanges(revision: number, record: Buffer): HistoryChange[] {
  const cursor = new Cursor(record, FLAGS_AT);
  const flags = cursor.uint32();
  const isFormat2 = (flags & FLAG_FORMAT_2) !== 0;
  const hasPrevious = (flags & FLAG_PREVIOUS) !== 0;
  const changes: HistoryChange[] = [];
  while (cursor.remaining > 0) {
    const kind = decodeKind(cursor.uint8());
    const position = isFormat2 ? { commandIndex: cursor.uint16() } : {};
    const key = cursor.text(cursor.uint16());
    const content = isFormat2
      ? readFormat2Content(cursor)
      : readFormat1Content(cursor, blobRowAt(revision, changes.length));
    const previousBytes = hasPrevious ? cursor.uint32() : UNKNOWN;
    const previous = previousBytes === UNKNOWN ? {} : { previous: cursor.bytes(previousBytes) };
    changes.push({ kind, key, ...position, ...(kind === 'put' && content), ...previous });
  }
  return changes;
}

type Content = Pick<HistoryChange, 'record' | 'value' | 'blobRow'>;

function readFormat1Content(cursor: Cursor, blobRow: Row): Content {
  const bytes = cursor.uint32();
  return isBlob(bytes) ? { blobRow } : { value: cursor.bytes(bytes) };
}

function readFormat2Content(cursor: Cursor): Content {
  const record = cursor.bytes(cursor.uint32());
  if (record.length === 0) return {};
  const blobRow = blobRowOf(decodeHeader(record));
  return blobRow === undefined ? { record, value: inlineValue(record) } : { record, blobRow };
}

/** The blobs that the record of a revision keeps alive; see `blobs.ts`. */
export function blobsOf(revision: number, record: Buffer): BlobRef[] {
  // Usually there are none, and nothing needs to be decoded.
  if (historyBytesOf(record) === record.length) return [];
  const changes = decodeChanges(revision, record);
  if ((record.readUInt32BE(FLAGS_AT) & FLAG_PREVIOUS) !== 0)
    return changes.flatMap(({ key, previous = EMPTY }) => {
      if (blobBytesOf(previous) === 0) return [];
      const header = decodeHeader(previous);
      return [{ key, revision: header.revision, changeIndex: header.changeIndex }];
    });
  return changes.flatMap(({ key, blobRow }, changeIndex) =>
    blobRow === undefined ? [] : [{ key, revision, changeIndex }],
  );
}

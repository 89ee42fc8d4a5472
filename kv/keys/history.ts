/**
 * The latest changes by revision. They are part of the state, so that all nodes have the same ones,
 * and snapshots include them. A row (`h` + revision) contains all changes of one entry, in order;
 * it refers to blobs (`records.ts`).
 *
 * The leader limits the history by proposing `trim-history`, since the limit is a setting of nodes.
 */

import type { TrimHistoryCommand } from '../command.js';
import { Cursor } from '../codec/cursor.js';
import { findKey } from './keys.js';
import {
  INTEGER_BYTES,
  integerFromLatin1,
  integerToLatin1,
  readInteger,
  writeInteger,
} from '../codec/integers.js';
import { decodeHeader, inlineValue, isBlob, blobRowOf, type BlobRef } from './records.js';
import type { Row, RowBounds } from '../rows.js';
import { HISTORY_TRIMMED_ROW, decodeCount, encodeCount, rowsUnder, blobRowAt } from '../rows.js';
import { releaseFromHistory } from './blobs.js';
import type { KeyChange, WorkingSet } from '../working-set.js';

const HISTORY_PREFIX = 'h';
/**
 * Layout of a row: its size including blobs (8), the number of changes (4), then for each change:
 * kind (1), key length (2), key, value length (4), and the value unless it is a blob.
 */
const HEADER_BYTES = INTEGER_BYTES + 4;
/** The size of a change without its key and value. */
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
const KINDS = ['put', 'delete', 'expired'] as const;
const EMPTY = Buffer.alloc(0);

/** Hold the number of revisions in the history, and their total size. */
export const HISTORY_COUNT_ROW: Row = 'mhistory';
export const HISTORY_BYTES_ROW: Row = 'mhistorybytes';

export const HISTORY_ROWS: RowBounds = rowsUnder(HISTORY_PREFIX);

export function historyRow(revision: number): Row {
  return HISTORY_PREFIX + integerToLatin1(revision);
}

export function revisionOfHistoryRow(row: Row): number {
  return integerFromLatin1(row, 1);
}

/** Appends the changes of the current entry to the history. */
export function appendHistory(set: WorkingSet): void {
  const changes = set.takeKeyChanges();
  if (changes.length === 0) return;
  const isFormat2 = set.format >= 2;
  const record = encodeChanges(changes, isFormat2, isFormat2 && set.previousSince > 0);
  if (isFormat2) {
    set.newestChange.revision = set.revision;
    set.newestChange.commandIndex = changes.at(-1)?.commandIndex ?? 0;
  }
  // The hash chain already covers these changes.
  set.putUnchained(historyRow(set.revision), record);
  set.count(HISTORY_COUNT_ROW, 1);
  set.count(HISTORY_BYTES_ROW, historyBytesOf(record));
}

/**
 * Removes the oldest revisions, and returns their number. The leader chose them from an earlier
 * state of the history: if the first one has been trimmed since, the command is outdated and does
 * nothing.
 */
export function trimHistory(set: WorkingSet, { revisions, bytes, values }: TrimHistoryCommand): number {
  const [first] = revisions;
  const last = revisions.at(-1);
  if (first === undefined || last === undefined || first <= decodeCount(set.get(HISTORY_TRIMMED_ROW)))
    return 0;
  for (const revision of revisions) set.delete(historyRow(revision));
  for (const blob of values) releaseFromHistory(set, blob, findKey(set, blob.key).header);
  set.count(HISTORY_COUNT_ROW, -revisions.length);
  set.count(HISTORY_BYTES_ROW, -bytes);
  set.put(HISTORY_TRIMMED_ROW, encodeCount(last));
  return revisions.length;
}

/** The size of a history record including its blobs. */
export function historyBytesOf(record: Buffer): number {
  return readInteger(record, 0);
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
    at = out.writeUInt8(KINDS.indexOf(kind), at);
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
  const cursor = new Cursor(record, INTEGER_BYTES);
  const flags = cursor.uint32();
  const isFormat2 = flags >= FLAG_FORMAT_2;
  const hasPrevious = flags >= FLAG_FORMAT_2 + FLAG_PREVIOUS;
  const changes: HistoryChange[] = [];
  while (cursor.remaining > 0) {
    const kind = KINDS[cursor.uint8()];
    if (kind === undefined) throw new Error('unknown kind of change in the history');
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
  if (record.readUInt32BE(INTEGER_BYTES) >= FLAG_FORMAT_2 + FLAG_PREVIOUS)
    return changes.flatMap(({ key, previous = EMPTY }) => {
      if (blobBytesOf(previous) === 0) return [];
      const header = decodeHeader(previous);
      return [{ key, revision: header.revision, changeIndex: header.changeIndex }];
    });
  return changes.flatMap(({ key, blobRow }, changeIndex) =>
    blobRow === undefined ? [] : [{ key, revision, changeIndex }],
  );
}

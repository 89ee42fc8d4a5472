/**
 * The latest changes by revision. They are part of the state, so that all nodes have the same ones,
 * and snapshots include them. A row (`h` + revision) contains all changes of one entry, in order;
 * it refers to blobs (`records.ts`).
 *
 * The leader limits the history by proposing `trim-history`, since the limit is a setting of nodes.
 */

import type { TrimHistoryCommand } from '../command.js';
import { Cursor } from '../codec/cursor.js';
import { findEntry } from './entries.js';
import { INTEGER_BYTES, integerIn, integerText, readInteger, writeInteger } from '../codec/integers.js';
import { decodeHeader, inlineValue, isLong, blobRowOf } from './records.js';
import type { Row, Rows } from '../rows.js';
import { HISTORY_LOST_ROW, decodeCount, encodeCount, rowsUnder, valueRow } from '../rows.js';
import { leftByHistory, type ValueRef } from './blobs.js';
import type { Change, WorkingSet } from '../working-set.js';

const HISTORY_PREFIX = 'h';
/**
 * The record's own length, with that of its blobs (8), number of changes (4); of
 * each: kind (1), length of the key (2), key, length of the value (4), value, unless it is a blob.
 */
const HEADER_BYTES = INTEGER_BYTES + 4;
/** Of one change, beside its key and value. */
const CHANGE_BYTES = 7;
/**
 * Added to the number of changes in a row of the state's second format. There, each change is: kind
 * (1), position of its command (2), length of the key (2), key, length of its record (4), record
 * (`records.ts`), which only a `put` has.
 */
const FLAG_FORMAT_2 = 0x8000_0000;
const CHANGE_BYTES_2 = 9;
/**
 * Added as well from `keep-previous` on. Then each change ends with the length of the record that
 * it replaced (4), and that record; the length is 0 if there was no such key.
 */
const FLAG_PREVIOUS = 0x4000_0000;
/** In place of that length: the record is not known (`blobs.ts`). */
const UNKNOWN = 0xffff_ffff;
const KINDS = ['put', 'delete', 'expired'] as const;

/** How many revisions the history holds, and how many bytes. */
export const HISTORY_COUNT_ROW: Row = 'mhistory';
export const HISTORY_BYTES_ROW: Row = 'mhistorybytes';

export const HISTORY_ROWS: Rows = rowsUnder(HISTORY_PREFIX);

export function historyRow(revision: number): Row {
  return HISTORY_PREFIX + integerText(revision);
}

export function revisionOfHistoryRow(row: Row): number {
  return integerIn(row, 1);
}

/** Writes down what one entry has changed. */
export function keepChanges(set: WorkingSet): void {
  const changes = set.takeNotes();
  if (changes.length === 0) return;
  const isFormat2 = set.format >= 2;
  const record = encodeChanges(changes, isFormat2, isFormat2 && set.previousSince > 0);
  if (isFormat2) {
    set.newestChange.revision = set.revision;
    set.newestChange.commandIndex = changes.at(-1)?.commandIndex ?? 0;
  }
  // The chain has it already.
  set.putUnchained(historyRow(set.revision), record);
  set.count(HISTORY_COUNT_ROW, 1);
  set.count(HISTORY_BYTES_ROW, historyBytesOf(record));
}

/**
 * Forgets the revisions, which are the oldest ones, and returns how many. A leader has proposed it
 * by what the history held then: where the first of them was forgotten by an earlier entry, the
 * command is out of date, and nothing happens.
 */
export function trimHistory(set: WorkingSet, { revisions, bytes, values }: TrimHistoryCommand): number {
  const [first] = revisions;
  const last = revisions.at(-1);
  if (first === undefined || last === undefined || first <= decodeCount(set.get(HISTORY_LOST_ROW))) return 0;
  for (const revision of revisions) set.delete(historyRow(revision));
  for (const value of values) leftByHistory(set, value, findEntry(set, value.key).header);
  set.count(HISTORY_COUNT_ROW, -revisions.length);
  set.count(HISTORY_BYTES_ROW, -bytes);
  set.put(HISTORY_LOST_ROW, encodeCount(last));
  return revisions.length;
}

/** Bytes of the record and its blobs. */
export function historyBytesOf(record: Buffer): number {
  return readInteger(record, 0);
}

function encodeChanges(changes: readonly Change[], isFormat2: boolean, hasPrevious: boolean): Buffer {
  let bytes = HEADER_BYTES;
  let bytesApart = 0;
  for (const { key, value = EMPTY, record, previous = EMPTY } of changes) {
    bytes += (isFormat2 ? CHANGE_BYTES_2 : CHANGE_BYTES) + Buffer.byteLength(key);
    bytes += contentOf(record, isFormat2).length;
    if (isLong(value.length)) bytesApart += value.length;
    if (!hasPrevious) continue;
    bytes += 4 + previous.length;
    bytesApart += blobBytesOf(previous);
  }
  const out = Buffer.allocUnsafe(bytes);
  const flags = (isFormat2 ? FLAG_FORMAT_2 : 0) + (hasPrevious ? FLAG_PREVIOUS : 0);
  let at = out.writeUInt32BE(changes.length + flags, writeInteger(out, bytes + bytesApart, 0));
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

/** What a change has of the new record: all of it, or only its value in the first format. */
function contentOf(record: Buffer | undefined, isFormat2: boolean): Buffer {
  if (record === undefined) return EMPTY;
  return isFormat2 ? record : inlineValue(record);
}

/** Of the blob to which a record refers; 0: to none. */
function blobBytesOf(record: Buffer): number {
  const valueBytes = record.length === 0 ? 0 : decodeHeader(record).valueBytes;
  return isLong(valueBytes) ? valueBytes : 0;
}

const EMPTY = Buffer.alloc(0);

/** A change as the history holds it. */
export interface HeldChange extends Change {
  /** The row of its value, if that is a blob. */
  readonly blobRow?: Row;
}

/** The changes of a revision's record, in order. Values share memory with it. */
export function decodeChanges(revision: number, record: Buffer): HeldChange[] {
  const cursor = new Cursor(record, INTEGER_BYTES);
  const flags = cursor.uint32();
  const isFormat2 = flags >= FLAG_FORMAT_2;
  const hasPrevious = flags >= FLAG_FORMAT_2 + FLAG_PREVIOUS;
  const changes: HeldChange[] = [];
  while (cursor.left > 0) {
    const kind = KINDS[cursor.uint8()];
    if (kind === undefined) throw new Error('a change in the history is of no known kind');
    const position = isFormat2 ? { commandIndex: cursor.uint16() } : {};
    const key = cursor.text(cursor.uint16());
    const content = isFormat2 ? recordIn(cursor) : valueIn(cursor, valueRow(revision, changes.length));
    const previousBytes = hasPrevious ? cursor.uint32() : UNKNOWN;
    const previous = previousBytes === UNKNOWN ? {} : { previous: cursor.bytes(previousBytes) };
    changes.push({ kind, key, ...position, ...(kind === 'put' && content), ...previous });
  }
  return changes;
}

type Content = Pick<HeldChange, 'record' | 'value' | 'blobRow'>;

function valueIn(cursor: Cursor, blobRow: Row): Content {
  const bytes = cursor.uint32();
  return isLong(bytes) ? { blobRow } : { value: cursor.bytes(bytes) };
}

function recordIn(cursor: Cursor): Content {
  const record = cursor.bytes(cursor.uint32());
  if (record.length === 0) return {};
  const blobRow = blobRowOf(decodeHeader(record));
  return blobRow === undefined ? { record, value: inlineValue(record) } : { record, blobRow };
}

/** The blobs that stay because of the record of a revision: see `blobs.ts`. */
export function blobsOf(revision: number, record: Buffer): ValueRef[] {
  // Mostly there are none, and nothing needs to be decoded.
  if (historyBytesOf(record) === record.length) return [];
  const changes = decodeChanges(revision, record);
  if (record.readUInt32BE(INTEGER_BYTES) >= FLAG_FORMAT_2 + FLAG_PREVIOUS)
    return changes.flatMap(({ key, previous = EMPTY }) =>
      blobBytesOf(previous) === 0 ? [] : [{ key, ...placeOf(previous) }],
    );
  return changes.flatMap(({ key, blobRow }, place) =>
    blobRow === undefined ? [] : [{ key, revision, place }],
  );
}

/** The change that made a record. */
function placeOf(record: Buffer): Omit<ValueRef, 'key'> {
  const { revision, place } = decodeHeader(record);
  return { revision, place };
}

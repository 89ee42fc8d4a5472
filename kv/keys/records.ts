/**
 * The record of a key: a header, and its value. A value above `INLINE_BYTES_MAX` is a blob: it has
 * its own row, named after the change that wrote it, to which both the record and the history
 * refer. So it is stored once, and reads of the header skip it. `blobs.ts` decides when it is
 * deleted.
 */

import { readPosition, writePosition, type CommandPosition } from './etcd-revision.js';
import { INTEGER_BYTES, readInteger, writeInteger } from '../codec/integers.js';
import { HEAD_BYTES, valueRow, type Row } from '../rows.js';

/** Part of the format, the same on every node. Below it, a second row costs more than it saves. */
export const INLINE_BYTES_MAX = 2048;

const LENGTH_AT = 2 * INTEGER_BYTES;
const PLACE_AT = LENGTH_AT + 4;
const FIELDS_AT = PLACE_AT + 4;

/**
 * In the upper bits of the length. Records of the state's second format have `FLAG_FORMAT_2`, with
 * the position of their command in the upper half of the place. Behind the place follow the
 * position at which the key was created (8) and its version (8) unless the key is new, and its
 * lease (8) if it has one. Records of the first format stay until their keys are written again.
 */
const FLAG_FORMAT_2 = 0x8000_0000;
const FLAG_REWRITTEN = 0x4000_0000;
const FLAG_LEASE = 0x2000_0000;
const LENGTH_MASK = 0x1fff_ffff;
const PLACES = 0x1_0000;
const COMMANDS_OF_FORMAT_1 = 1024;

/** What the second format of the state adds to a record. */
export interface Origin {
  /** The position in its entry of the command that made the record. */
  readonly commandIndex: number;
  readonly created: CommandPosition;
  /** The writes of the key since it was created, 1 for a new key. */
  readonly version: number;
  /** The lease that the key is attached to; 0: none. */
  readonly lease: number;
}

/** What a new record of the second format is made of, beside its header and value. */
export interface NewOrigin extends Pick<Origin, 'commandIndex' | 'lease'> {
  /** The record that it takes the place of, or its beginning; undefined: the key is new. */
  readonly before: Buffer | undefined;
}

/** What is known of a key without its value. */
export interface ValueHeader {
  /** The log index of the write that made it. */
  readonly revision: number;
  /** Which change of that entry made it, from 0. */
  readonly place: number;
  /** The log time from which on it is to go; 0: never. */
  readonly deadlineMs: number;
  readonly valueBytes: number;
}

/** Whether a value of this length has a row of its own. */
export function isLong(valueBytes: number): boolean {
  return valueBytes > INLINE_BYTES_MAX;
}

/** The row of its value, if that is a blob. */
export function blobRowOf({ revision, place, valueBytes }: ValueHeader): Row | undefined {
  return isLong(valueBytes) ? valueRow(revision, place) : undefined;
}

/** A long value is not in it. Without `origin`, it is a record of the state's first format. */
export function encodeRecord(
  { revision, place, deadlineMs }: Omit<ValueHeader, 'valueBytes'>,
  value: Uint8Array,
  origin?: NewOrigin,
): Buffer {
  const flags = origin === undefined ? 0 : flagsOf(origin);
  const valueAt = valueOffset(flags);
  const inline = isLong(value.length) ? 0 : value.length;
  const record = Buffer.allocUnsafe(valueAt + inline);
  writeInteger(record, revision, 0);
  record.writeDoubleBE(deadlineMs, INTEGER_BYTES);
  record.writeUInt32BE(value.length + flags, LENGTH_AT);
  record.writeUInt32BE(place + (origin?.commandIndex ?? 0) * PLACES, PLACE_AT);
  if (origin?.before !== undefined) writeCreation(record, origin.before);
  if (origin !== undefined && origin.lease > 0) writeInteger(record, origin.lease, valueAt - INTEGER_BYTES);
  if (inline > 0) record.set(value, valueAt);
  return record;
}

function flagsOf({ before, lease }: NewOrigin): number {
  return FLAG_FORMAT_2 + (before === undefined ? 0 : FLAG_REWRITTEN) + (lease === 0 ? 0 : FLAG_LEASE);
}

function writeCreation(record: Buffer, before: Buffer): void {
  if ((before.readUInt32BE(LENGTH_AT) & FLAG_REWRITTEN) === 0) {
    writePosition(record, readInteger(before, 0), commandIndexOf(before), FIELDS_AT);
    writeInteger(record, 2, FIELDS_AT + INTEGER_BYTES);
    return;
  }
  before.copy(record, FIELDS_AT, FIELDS_AT, FIELDS_AT + INTEGER_BYTES);
  writeInteger(record, readInteger(before, FIELDS_AT + INTEGER_BYTES) + 1, FIELDS_AT + INTEGER_BYTES);
}

/** In the first format, writes that shared an entry had one change each. */
function commandIndexOf(record: Buffer): number {
  const places = record.readUInt32BE(PLACE_AT);
  if (record.readUInt32BE(LENGTH_AT) < FLAG_FORMAT_2) return places % COMMANDS_OF_FORMAT_1;
  return Math.floor(places / PLACES);
}

/** @param length with its flags */
function valueOffset(length: number): number {
  if (length <= FLAG_FORMAT_2 + LENGTH_MASK) return FIELDS_AT;
  return (
    FIELDS_AT +
    ((length & FLAG_REWRITTEN) === 0 ? 0 : 2 * INTEGER_BYTES) +
    ((length & FLAG_LEASE) === 0 ? 0 : INTEGER_BYTES)
  );
}

export function decodeHeader(record: Buffer): ValueHeader {
  const length = record.readUInt32BE(LENGTH_AT);
  const places = record.readUInt32BE(PLACE_AT);
  return {
    revision: readInteger(record, 0),
    place: length < FLAG_FORMAT_2 ? places : places % PLACES,
    deadlineMs: record.readDoubleBE(INTEGER_BYTES),
    valueBytes: length & LENGTH_MASK,
  };
}

/** Of a record of either format. */
export function decodeOrigin(record: Buffer): Origin {
  const length = record.readUInt32BE(LENGTH_AT);
  const commandIndex = commandIndexOf(record);
  const isRewritten = (length & FLAG_REWRITTEN) !== 0;
  return {
    commandIndex,
    created: isRewritten
      ? readPosition(record, FIELDS_AT)
      : { revision: readInteger(record, 0), commandIndex },
    version: isRewritten ? readInteger(record, FIELDS_AT + INTEGER_BYTES) : 1,
    lease: leaseOf(record),
  };
}

/** 0: none. */
export function leaseOf(record: Buffer): number {
  const length = record.readUInt32BE(LENGTH_AT);
  return (length & FLAG_LEASE) === 0 ? 0 : readInteger(record, valueOffset(length) - INTEGER_BYTES);
}

/** The value that is in a whole record. It shares memory with it. */
export function inlineValue(record: Buffer): Buffer {
  return record.subarray(valueOffset(record.readUInt32BE(LENGTH_AT)));
}

/** Whether the record has all of its value, unless that is a blob. */
export function isWhole(record: Buffer): boolean {
  const length = record.readUInt32BE(LENGTH_AT);
  const valueBytes = length & LENGTH_MASK;
  return isLong(valueBytes) || record.length === valueOffset(length) + valueBytes;
}

/**
 * What `decodeHeader` reads of a record, without a value that takes memory. Mostly it is no more
 * than that already.
 */
export function headerOf(record: Buffer): Buffer {
  if (record.length <= HEAD_BYTES) return record;
  return Buffer.from(record.subarray(0, valueOffset(record.readUInt32BE(LENGTH_AT))));
}

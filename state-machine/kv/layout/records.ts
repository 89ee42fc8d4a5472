/**
 * The record of a key: a header, and its value. A value above `INLINE_BYTES_MAX` is a blob: it has
 * its own row, named after the change that wrote it. So reads of the header skip it, and it stays
 * in place when the record moves to the history, with which it is deleted.
 */

import { etcdRevisionOf, readPosition, writePosition, type CommandPosition } from './etcd-revision.js';
import {
  INTEGER_BYTES,
  readInt64,
  readInteger,
  writeInt64,
  writeInteger,
  type LeaseId,
} from '../codec/integers.js';
import { RECORD_HEADER_BYTES_MAX, blobRowAt, type Row } from '../rows.js';

/** Part of the state format. For smaller values, a separate row would cost more than it saves. */
export const INLINE_BYTES_MAX = 2048;

const LENGTH_AT = 2 * INTEGER_BYTES;
const INDEXES_AT = LENGTH_AT + 4;
const FIELDS_AT = INDEXES_AT + 4;

/**
 * Flags in the upper bits of the length. Records of state format 2 have `FLAG_FORMAT_2`, and their
 * command index in the upper 16 bits of the change index. It is followed by the position at which
 * the key was created (8) and its version (8), unless the key is new, and by its lease (8), if it
 * has one. A record of format 1 stays as it is until its key is written again.
 */
const FLAG_FORMAT_2 = 0x8000_0000;
const FLAG_REWRITTEN = 0x4000_0000;
const FLAG_LEASE = 0x2000_0000;
const LENGTH_MASK = 0x1fff_ffff;
const CHANGES_MAX = 0x1_0000;
const COMMANDS_OF_FORMAT_1 = 1024;

/** Identifies a blob by the change that wrote it. */
export interface BlobRef {
  readonly key: string;
  readonly revision: number;
  readonly changeIndex: number;
}

/** Identifies one record among those of a key, and gives the size of its value. */
export interface RecordId extends Pick<RecordHeader, 'changeIndex' | 'valueBytes'> {
  readonly etcdRevision: number;
}

/** The metadata that state format 2 adds to a record. */
export interface KeyMetadata {
  /** The position of the command that wrote the record, within its entry. */
  readonly commandIndex: number;
  readonly created: CommandPosition;
  /** The number of writes since the key was created; 1 for a new key. */
  readonly version: number;
  /** The lease that the key is attached to; 0 if there is none. */
  readonly lease: LeaseId;
}

/** The input for the metadata of a new record. */
interface NewMetadata extends Pick<KeyMetadata, 'commandIndex' | 'lease'> {
  /** The previous record, or its header; undefined if the key is new. */
  readonly before: Buffer | undefined;
}

/** The fields of a record that exist in every format, without the value. */
export interface RecordHeader {
  /** The log index of the write. */
  readonly revision: number;
  /** The index of the change within that entry, from 0. From format 5 on, only puts count. */
  readonly changeIndex: number;
  /** When the key expires (`deadlines.ts`); 0 if it never does. */
  readonly deadlineMs: number;
  readonly valueBytes: number;
}

/** Whether a value of this length is stored as a blob. */
export function isBlob(valueBytes: number): boolean {
  return valueBytes > INLINE_BYTES_MAX;
}

/** The row of its value, if that is a blob. */
export function blobRowOf({ revision, changeIndex, valueBytes }: RecordHeader): Row | undefined {
  return isBlob(valueBytes) ? blobRowAt(revision, changeIndex) : undefined;
}

/** A blob is not included. Without `metadata`, the record has state format 1. */
export function encodeRecord(
  { revision, changeIndex, deadlineMs }: Omit<RecordHeader, 'valueBytes'>,
  value: Uint8Array,
  metadata?: NewMetadata,
): Buffer {
  const flags = metadata === undefined ? 0 : flagsOf(metadata);
  const valueAt = valueOffset(flags);
  const inline = isBlob(value.length) ? 0 : value.length;
  const record = Buffer.allocUnsafe(valueAt + inline);
  writeInteger(record, revision, 0);
  record.writeDoubleBE(deadlineMs, INTEGER_BYTES);
  record.writeUInt32BE(value.length + flags, LENGTH_AT);
  record.writeUInt32BE(changeIndex + (metadata?.commandIndex ?? 0) * CHANGES_MAX, INDEXES_AT);
  if (metadata?.before !== undefined) writeCreation(record, metadata.before);
  if (metadata !== undefined && metadata.lease !== 0)
    writeInt64(record, metadata.lease, valueAt - INTEGER_BYTES);
  if (inline > 0) record.set(value, valueAt);
  return record;
}

function flagsOf({ before, lease }: NewMetadata): number {
  return FLAG_FORMAT_2 + (before === undefined ? 0 : FLAG_REWRITTEN) + (lease === 0 ? 0 : FLAG_LEASE);
}

function writeCreation(record: Buffer, before: Buffer): void {
  if ((before.readUInt32BE(LENGTH_AT) & FLAG_REWRITTEN) === 0) {
    writePosition(record, readInteger(before, 0), commandIndexOf(before), FIELDS_AT);
    writeInteger(record, 2, FIELDS_AT + INTEGER_BYTES);
    return;
  }
  for (let at = FIELDS_AT; at < FIELDS_AT + INTEGER_BYTES; at += 1) record[at] = before.readUInt8(at);
  writeInteger(record, readInteger(before, FIELDS_AT + INTEGER_BYTES) + 1, FIELDS_AT + INTEGER_BYTES);
}

/** In format 1, each write of a batch made one change. */
function commandIndexOf(record: Buffer): number {
  const indexes = record.readUInt32BE(INDEXES_AT);
  if (record.readUInt32BE(LENGTH_AT) < FLAG_FORMAT_2) return indexes % COMMANDS_OF_FORMAT_1;
  return Math.floor(indexes / CHANGES_MAX);
}

/** @param length the length field, including its flags */
function valueOffset(length: number): number {
  if (length <= FLAG_FORMAT_2 + LENGTH_MASK) return FIELDS_AT;
  return (
    FIELDS_AT +
    ((length & FLAG_REWRITTEN) === 0 ? 0 : 2 * INTEGER_BYTES) +
    ((length & FLAG_LEASE) === 0 ? 0 : INTEGER_BYTES)
  );
}

export function decodeHeader(record: Buffer): RecordHeader {
  const length = record.readUInt32BE(LENGTH_AT);
  const indexes = record.readUInt32BE(INDEXES_AT);
  return {
    revision: readInteger(record, 0),
    changeIndex: length < FLAG_FORMAT_2 ? indexes : indexes % CHANGES_MAX,
    deadlineMs: record.readDoubleBE(INTEGER_BYTES),
    valueBytes: length & LENGTH_MASK,
  };
}

export function identifyRecord(record: Buffer): RecordId {
  const { revision, changeIndex, valueBytes } = decodeHeader(record);
  const etcdRevision = etcdRevisionOf({ revision, commandIndex: commandIndexOf(record) });
  return { etcdRevision, changeIndex, valueBytes };
}

/** Accepts records of every format. */
export function decodeMetadata(record: Buffer): KeyMetadata {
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

/** 0 if the key has no lease. */
export function leaseOf(record: Buffer): LeaseId {
  const length = record.readUInt32BE(LENGTH_AT);
  return (length & FLAG_LEASE) === 0 ? 0 : readInt64(record, valueOffset(length) - INTEGER_BYTES);
}

/** The inline value of a complete record, with which it shares memory. */
export function inlineValue(record: Buffer): Buffer {
  return record.subarray(valueOffset(record.readUInt32BE(LENGTH_AT)));
}

/** Whether the record has all of its value, unless that is a blob. */
export function isComplete(record: Buffer): boolean {
  const length = record.readUInt32BE(LENGTH_AT);
  const valueBytes = length & LENGTH_MASK;
  return isBlob(valueBytes) || record.length === valueOffset(length) + valueBytes;
}

/**
 * A copy of the header, so that the memory of the value can be released. A short record, the usual
 * case, is returned as it is.
 */
export function headerOf(record: Buffer): Buffer {
  if (record.length <= RECORD_HEADER_BYTES_MAX) return record;
  return Buffer.from(record.subarray(0, valueOffset(record.readUInt32BE(LENGTH_AT))));
}

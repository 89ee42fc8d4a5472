/**
 * The format of a record in a log file: `[crc32: 4][length: 4][owner: 4][segment: 4][write:
 * 6][kind: 1][body]`, big-endian. The length covers the whole record, the checksum everything after
 * itself.
 * Owner, segment and write identify where a record belongs, so that misplaced, restored or leftover
 * records are detected: `owner` is a digest of the data directory's identity, `segment` the number
 * of the file, `write` the number of the write. The records of one write share its number: if a
 * crash left only some of them, none is valid.
 */

import { crc32 } from 'node:zlib';

/** Stored on disk: a number must never change its meaning. */
export const KINDS = Object.freeze({
  /**
   * A header describes the log from here on, regardless of earlier records. Every file starts with
   * a header, and a compaction or reset also writes one.
   */
  header: 1,
  /** Entries of a batch that continues in the next record. */
  part: 2,
  /** A whole batch, or its last record. */
  batch: 3,
});
export type Kind = (typeof KINDS)[keyof typeof KINDS];

export const HEADER_BYTES = 23;
const AT = Object.freeze({ length: 4, owner: 8, segment: 12, write: 16, kind: 22 });

/** Identifies where the records of a file belong. */
export interface SegmentId {
  /** A 32-bit digest. */
  readonly owner: number;
  readonly segment: number;
}

/** A verified record. */
export interface VerifiedRecord extends SegmentId {
  readonly start: number;
  readonly write: number;
  readonly kind: number;
  /** Offset of the next record. */
  readonly end: number;
}

/** Writes the header of the record at `start` to `end`. */
export function writeRecordHeader(
  bytes: Buffer,
  start: number,
  end: number,
  { owner, segment }: SegmentId,
  write: number,
  kind: Kind,
): void {
  bytes.writeUInt32BE(end - start, start + AT.length);
  bytes.writeUInt32BE(owner, start + AT.owner);
  bytes.writeUInt32BE(segment, start + AT.segment);
  bytes.writeUIntBE(write, start + AT.write, 6);
  bytes.writeUInt8(kind, start + AT.kind);
  bytes.writeUInt32BE(crc32(bytes.subarray(start + AT.length, end)), start);
}

/** The record at `start`, whichever owner and segment it names; undefined when it is damaged. */
export function recordAt(bytes: Buffer, start: number): VerifiedRecord | undefined {
  if (start + HEADER_BYTES > bytes.length) return undefined;
  const end = start + bytes.readUInt32BE(start + AT.length);
  if (end < start + HEADER_BYTES || end > bytes.length) return undefined;
  if (crc32(bytes.subarray(start + AT.length, end)) !== bytes.readUInt32BE(start)) return undefined;
  return {
    start,
    end,
    owner: bytes.readUInt32BE(start + AT.owner),
    segment: bytes.readUInt32BE(start + AT.segment),
    write: bytes.readUIntBE(start + AT.write, 6),
    kind: bytes.readUInt8(start + AT.kind),
  };
}

/** Whether any record of a write after `write` follows `from`. */
export function hasLaterRecord(
  bytes: Buffer,
  from: number,
  { owner, segment }: SegmentId,
  write: number,
): boolean {
  const pattern = Buffer.alloc(AT.write - AT.owner);
  pattern.writeUInt32BE(owner, 0);
  pattern.writeUInt32BE(segment, AT.segment - AT.owner);
  for (let at = bytes.indexOf(pattern, from); at !== -1; at = bytes.indexOf(pattern, at + 1)) {
    const found = at < AT.owner ? undefined : recordAt(bytes, at - AT.owner);
    if (found !== undefined && found.write > write) return true;
  }
  return false;
}

/**
 * Finds damage in the middle of an engine's write-ahead log before the engine reads it. The
 * engines skip damaged records and apply those that follow, so an earlier write would be missing
 * under a later one: a flipped bit can yield stale values with a newer applied index.
 * The format is LevelDB's, also used by RocksDB: blocks of 32 KiB with fragments `[masked crc32c:
 * 4][length: 2][type: 1][payload]`, little-endian, the checksum over type and payload. The type
 * says whether it is a whole record, or the first, a middle or the last fragment of one. A
 * record is a batch, and starts with `[sequence number of its first operation: 8][operations: 4]`.
 */

import { readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { syncDirectory, truncateFile } from '../files.js';
import { readError } from '../errors.js';

const BLOCK_BYTES = 32_768;
/**
 * Bytes checked per turn of the event loop, in about 1 ms. The check must yield because a restore
 * opens a database while the node is running.
 */
const TURN_BYTES = 8 * BLOCK_BYTES;
const HEADER_BYTES = 7;
const FULL = 1;
const FIRST = 2;
const LAST = 4;
const BATCH_HEADER_BYTES = 12;

/** A write-ahead log that is damaged at `offset`, with at least one whole record after it. */
export interface Gap {
  readonly file: string;
  readonly offset: number;
}

/**
 * Finds the first gap; undefined when there is none. Damage at the very end is a write torn by a
 * crash, which the engines drop.
 */
export async function findGap(directory: string): Promise<Gap | undefined> {
  let torn: Gap | undefined;
  let previous: { readonly end: Gap; readonly nextSequence: bigint | undefined } | undefined;
  for (const file of await logFiles(directory)) {
    const bytes = await readFile(path.join(directory, file)).catch((error: unknown) => {
      throw readError(path.join(directory, file), error);
    });
    // A later file is only started once the earlier one is complete.
    if (torn !== undefined && hasRecord(bytes, 0)) return torn;
    const { fault: offset, lastRecord } = await scanLog(bytes);
    // A power cut may also end the earlier file between two records.
    if (
      previous !== undefined &&
      lastRecord !== undefined &&
      readSequences(bytes, 0).first !== previous.nextSequence
    )
      return previous.end;
    const nextSequence =
      lastRecord === undefined ? previous?.nextSequence : readSequences(bytes, lastRecord).next;
    previous = { end: { file, offset: bytes.length }, nextSequence };
    if (offset === undefined) continue;
    torn ??= { file, offset };
    if (hasRecordAfter(bytes, offset)) return torn;
  }
  return undefined;
}

/**
 * Truncates the log at the first damaged record, so that what remains is the content as of one
 * moment. No other process may have the directory open.
 */
export async function truncateAtGap(directory: string): Promise<void> {
  const gap = await findGap(directory);
  if (gap === undefined) return;
  const files = await logFiles(directory);
  // Remove the newest files first, so that the gap is still found after a crash in between.
  for (const file of files.slice(files.indexOf(gap.file) + 1).reverse()) await rm(path.join(directory, file));
  await truncateFile(path.join(directory, gap.file), gap.offset);
  await syncDirectory(directory);
}

/** Oldest first. */
async function logFiles(directory: string): Promise<string[]> {
  const names = await readdir(directory);
  return names.filter((name) => /^\d+\.log$/.test(name)).sort((a, b) => parseInt(a, 10) - parseInt(b, 10));
}

/** The sequence numbers of the intact record at `at`, and of the one that must follow it. */
function readSequences(bytes: Buffer, at: number): { readonly first: bigint; readonly next: bigint } {
  const start = at + HEADER_BYTES;
  const end = start + Math.min(bytes.readUInt16LE(at + 4), BATCH_HEADER_BYTES);
  // At the end of a block, the rest of the batch's header is in the next fragment.
  const header = Buffer.concat(
    [bytes.subarray(start, end), bytes.subarray(end + HEADER_BYTES)],
    BATCH_HEADER_BYTES,
  );
  const first = header.readBigUInt64LE(0);
  return { first, next: first + BigInt(header.readUInt32LE(8)) };
}

/** The offsets of the first damaged fragment, and of the last whole record before it. */
async function scanLog(
  bytes: Buffer,
): Promise<{ fault: number | undefined; lastRecord: number | undefined }> {
  let lastRecord: number | undefined;
  let recordStart = 0;
  let at = 0;
  let turnEnd = TURN_BYTES;
  while (at < bytes.length) {
    if (at >= turnEnd) {
      await setImmediate();
      turnEnd = at + TURN_BYTES;
    }
    const blockEnd = Math.min(bytes.length, at - (at % BLOCK_BYTES) + BLOCK_BYTES);
    if (BLOCK_BYTES - (at % BLOCK_BYTES) < HEADER_BYTES) {
      // The rest of a block that is too small for a header is zero-filled.
      if (bytes.subarray(at, blockEnd).some((byte) => byte !== 0)) return { fault: at, lastRecord };
      at = blockEnd;
      continue;
    }
    const end = fragmentEnd(bytes, at, blockEnd);
    if (end === undefined) return { fault: at, lastRecord };
    const type = bytes[at + 6];
    if (type === FULL || type === FIRST) recordStart = at;
    if (type === FULL || type === LAST) lastRecord = recordStart;
    at = end;
  }
  return { fault: undefined, lastRecord };
}

/** End of the fragment at `at`; undefined when it is damaged. */
function fragmentEnd(bytes: Buffer, at: number, blockEnd: number): number | undefined {
  if (at + HEADER_BYTES > blockEnd) return undefined;
  const type = bytes.readUInt8(at + 6);
  const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4);
  if (type < FULL || type > LAST || end > blockEnd) return undefined;
  const checksum = mask(crc32c(bytes, at + 6, end));
  return checksum === bytes.readUInt32LE(at) ? end : undefined;
}

/**
 * Whether a whole record follows the damage at `fault`: where the damaged fragment claims to end,
 * or in a later block. Not every byte is tried, since a client's value could contain what looks
 * like a record.
 */
function hasRecordAfter(bytes: Buffer, fault: number): boolean {
  const block = fault - (fault % BLOCK_BYTES);
  if (fault + HEADER_BYTES <= bytes.length) {
    const end = fault + HEADER_BYTES + bytes.readUInt16LE(fault + 4);
    if (startsRecord(bytes, end, block + BLOCK_BYTES)) return true;
  }
  return hasRecord(bytes, block + BLOCK_BYTES);
}

/** Whether a record starts in one of the blocks from `from` on. */
function hasRecord(bytes: Buffer, from: number): boolean {
  for (let at = from; at < bytes.length; at += BLOCK_BYTES) {
    if (startsRecord(bytes, at, at + BLOCK_BYTES)) return true;
  }
  return false;
}

/** Whether one of the intact fragments from `from` on starts a record. */
function startsRecord(bytes: Buffer, from: number, blockEnd: number): boolean {
  const end = Math.min(bytes.length, blockEnd);
  for (let at: number | undefined = from; at !== undefined && at < end; at = fragmentEnd(bytes, at, end)) {
    const type = bytes[at + 6];
    if ((type === FULL || type === FIRST) && fragmentEnd(bytes, at, end) !== undefined) return true;
  }
  return false;
}

/** Stored checksums are masked, because a checksum over data that contains checksums is weak. */
function mask(checksum: number): number {
  return (((checksum >>> 15) | (checksum << 17)) + 0xa282ead8) >>> 0;
}

/** CRC-32C, with the reversed Castagnoli polynomial. `node:zlib` only has plain CRC-32. */
const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let rest = byte;
  for (let bit = 0; bit < 8; bit += 1) rest = (rest >>> 1) ^ ((rest & 1) * 0x82f63b78);
  return rest;
});

function crc32c(bytes: Buffer, from: number, to: number): number {
  let checksum = 0xffffffff;
  for (let at = from; at < to; at += 1) {
    checksum = (TABLE[(checksum ^ (bytes[at] ?? 0)) & 0xff] ?? 0) ^ (checksum >>> 8);
  }
  return (checksum ^ 0xffffffff) >>> 0;
}

/**
 * Parses the format of `format.ts`. Data is used only after its checksum was verified, and memory
 * is allocated only for lengths within their limits. Damage is reported with its offset in the
 * file.
 */

import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { Cursor } from '../state-machine/kv/codec/cursor.js';
import { decode } from '../state-machine/kv/codec/fields.js';
import { decodeApplied } from '../persistence/records.js';
import type { StateRow } from '../persistence/state-store.js';
import { SnapshotError } from './errors.js';
import type { SnapshotHeader, SnapshotTotals } from './format.js';
import {
  APPLIED_CHECKSUM_KEY,
  BLOCK_BYTES_MAX,
  DIGEST_BYTES,
  FOOTER,
  FOOTER_BYTES,
  FRAME_HEADER_BYTES,
  FRAME_KINDS,
  HEADER,
  HEADER_BYTES_MAX,
  MAGIC,
  NEWEST_VERSION,
  OLDEST_VERSION,
  PREFIX_BYTES,
  ROW_HEADER_BYTES,
} from './format.js';

/** The source of the data: a file of the store, or any other. */
export interface SnapshotSource {
  readonly bytes: number;
  /** Returns fewer bytes at the end. Rejects with a SnapshotError. */
  read(offset: number, bytes: number): Promise<Buffer>;
}

export interface Block {
  readonly kind: 'block';
  /** The offset of its frame. */
  readonly offset: number;
  /** The bytes as stored, with their checksum already verified. */
  readonly data: Buffer;
  readonly compressed: boolean;
  readonly rawBytes: number;
}

export interface End {
  readonly kind: 'end';
  readonly totals: SnapshotTotals;
  readonly digest: string;
}

/** Bytes per read, unless a frame is longer. */
const READ_BYTES = 256 * 1024;

export function damagedAt(offset: number, how: string, cause?: unknown): SnapshotError {
  return new SnapshotError('damaged', `the snapshot is damaged at byte ${offset}: ${how}`, { offset, cause });
}

/** Every method rejects with a SnapshotError, after which the decoder can't be used any more. */
export class SnapshotDecoder {
  readonly #source: SnapshotSource;
  readonly #hash = createHash('sha256');
  /** The file offset of the next byte to parse. */
  #offset = 0;
  /** Bytes from `#offset` on that were already read. */
  #buffered: Buffer = Buffer.alloc(0);
  #blocks = 0;
  /** The file is known to be intact up to here: the end of the header, or of the last block. */
  intactBytes = 0;

  constructor(source: SnapshotSource) {
    this.#source = source;
  }

  /** To be called first, and once. */
  async header(): Promise<SnapshotHeader> {
    checkPrefix(await this.#takeAndHash(PREFIX_BYTES));
    const { payload, offset } = await this.#frame(true);
    this.intactBytes = this.#offset;
    return decodeHeader(payload, offset);
  }

  /** The next block, or the end of the file once all of it was verified. */
  async next(): Promise<Block | End> {
    const { kind, rawBytes, payload, offset } = await this.#frame(false);
    if (kind === FRAME_KINDS.footer) return this.#end(decodeFooter(payload, offset, this.#blocks));
    this.#blocks += 1;
    this.intactBytes = this.#offset;
    const compressed = kind === FRAME_KINDS.compressedBlock;
    return { kind: 'block', offset, data: payload, compressed, rawBytes };
  }

  async #end(totals: SnapshotTotals): Promise<End> {
    const offset = this.#offset;
    const digest = this.#hash.digest('hex');
    if ((await this.#take(DIGEST_BYTES)).toString('hex') !== digest)
      throw damagedAt(offset, "the file's digest does not match");
    if (this.#offset < this.#source.bytes) throw damagedAt(this.#offset, 'there is extra data after its end');
    return { kind: 'end', totals, digest };
  }

  async #frame(isFirst: boolean): Promise<FrameHeader & { readonly payload: Buffer }> {
    const header = decodeFrameHeader(await this.#takeAndHash(FRAME_HEADER_BYTES), this.#offset, isFirst);
    const payload = await this.#takeAndHash(header.storedBytes);
    if (crc32(payload) !== header.crc) throw damagedAt(header.offset, "a frame's checksum does not match");
    return { ...header, payload };
  }

  async #takeAndHash(bytes: number): Promise<Buffer> {
    const data = await this.#take(bytes);
    this.#hash.update(data);
    return data;
  }

  async #take(bytes: number): Promise<Buffer> {
    while (this.#buffered.length < bytes) {
      const from = this.#offset + this.#buffered.length;
      // Also read the next frame's header, so that each large block takes one read and isn't
      // copied.
      const missing = Math.max(READ_BYTES, bytes - this.#buffered.length + FRAME_HEADER_BYTES);
      const read = await this.#source.read(from, Math.min(missing, this.#source.bytes - from));
      if (read.length === 0) throw damagedAt(from, 'its end is missing');
      this.#buffered = this.#buffered.length === 0 ? read : Buffer.concat([this.#buffered, read]);
    }
    const taken = this.#buffered.subarray(0, bytes);
    this.#buffered = this.#buffered.subarray(bytes);
    this.#offset += bytes;
    return taken;
  }
}

interface FrameHeader {
  readonly offset: number;
  readonly kind: number;
  readonly rawBytes: number;
  readonly storedBytes: number;
  readonly crc: number;
}

function checkPrefix(prefix: Buffer): void {
  if (!prefix.subarray(0, MAGIC.length).equals(MAGIC))
    throw damagedAt(0, 'it does not start with the magic bytes of a snapshot');
  const version = prefix.readUInt32BE(MAGIC.length);
  if (version < OLDEST_VERSION || version > NEWEST_VERSION) {
    const message = `the snapshot has format version ${version}; this version of quorumkv reads ${OLDEST_VERSION} to ${NEWEST_VERSION}`;
    throw new SnapshotError('unsupported', message, { offset: MAGIC.length });
  }
}

/** The maximum payload size of each kind of frame. */
const BYTES_MAX: Readonly<Record<number, number>> = {
  [FRAME_KINDS.header]: HEADER_BYTES_MAX,
  [FRAME_KINDS.plainBlock]: BLOCK_BYTES_MAX,
  [FRAME_KINDS.compressedBlock]: BLOCK_BYTES_MAX,
  [FRAME_KINDS.footer]: FOOTER_BYTES,
};

/** @param end the offset after the frame header */
function decodeFrameHeader(head: Buffer, end: number, isFirst: boolean): FrameHeader {
  const offset = end - FRAME_HEADER_BYTES;
  if (crc32(head.subarray(0, 9)) !== head.readUInt32BE(9)) {
    throw damagedAt(offset, "the checksum of a frame's length fields does not match");
  }
  const kind = head.readUInt8(0);
  const rawBytes = head.readUInt32BE(1);
  const storedBytes = head.readUInt32BE(5);
  const isValid =
    isFirst === (kind === FRAME_KINDS.header) &&
    Math.max(rawBytes, storedBytes) <= (BYTES_MAX[kind] ?? -1) &&
    (rawBytes === storedBytes || kind === FRAME_KINDS.compressedBlock);
  if (!isValid) {
    const frame = `a frame of kind ${kind} with ${storedBytes} bytes, ${rawBytes} uncompressed,`;
    throw damagedAt(offset, `${frame} is not valid at this position`);
  }
  return { offset, kind, rawBytes, storedBytes, crc: head.readUInt32BE(13) };
}

function decodeHeader(payload: Buffer, offset: number): SnapshotHeader {
  return parseOrDamaged('header', offset, () => {
    const cursor = new Cursor(payload, 0);
    const header = HEADER.read(cursor);
    return { ...header, applied: decodeApplied(APPLIED_CHECKSUM_KEY, cursor.bytes(cursor.remaining)) };
  });
}

function decodeFooter(payload: Buffer, offset: number, blocks: number): SnapshotTotals {
  const totals = parseOrDamaged('footer', offset, () => decode(FOOTER, payload));
  if (totals.blocks !== blocks) throw damagedAt(offset, `it has ${blocks} blocks, not ${totals.blocks}`);
  return totals;
}

/** A payload may be wrong although its checksum matches. */
function parseOrDamaged<T>(what: string, offset: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw damagedAt(offset, `its ${what} cannot be read: ${(error as Error).message}`, error);
  }
}

/**
 * The rows of an uncompressed block; values are views of it.
 *
 * @param offset of the block's frame, for errors
 * @throws SnapshotError
 */
export function decodeRows(raw: Buffer, offset: number): StateRow[] {
  const rows: StateRow[] = [];
  let at = 0;
  while (at < raw.length) {
    const start = at + ROW_HEADER_BYTES;
    if (start > raw.length) throw damagedAt(offset, 'a row of the block is cut off');
    const middle = start + raw.readUInt32BE(at);
    const end = middle + raw.readUInt32BE(at + 4);
    if (end > raw.length) throw damagedAt(offset, 'a row of the block is cut off');
    rows.push([raw.toString('latin1', start, middle), raw.subarray(middle, end)]);
    at = end;
  }
  return rows;
}

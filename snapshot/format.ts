/**
 * The format of snapshot files: `magic, version, header, block…, footer, digest`.
 *
 * Header, blocks and footer are frames: `[kind: 1][raw length: 4][stored length: 4][crc32 of these:
 * 4][crc32 of the payload: 4][payload]`, so that a damaged length is detected before it is used.
 * Rows other than blobs are sorted by key, in blocks that may be compressed individually. The
 * digest is the SHA-256 of everything before it. Numbers are big-endian.
 *
 * This file encodes, `decoder.ts` decodes; both are pure.
 */

import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { BOUND, INTEGER, UINT8, encode, struct, type Field } from '../state-machine/kv/codec/fields.js';
import { STATE_FORMAT } from '../state-machine/kv/state-format.js';
import { encodeApplied } from '../persistence/records.js';
import type { ReusedMemory } from '../persistence/reused-memory.js';
import type { Applied, StateRow } from '../persistence/state-store.js';

export const MAGIC = Buffer.from('qkvsnap\n', 'latin1');
/**
 * The version of a snapshot whose state has format 1 (`state-machine/kv/state-format.ts`). Each
 * later format has the next version, so that older releases refuse the file.
 */
export const OLDEST_VERSION = 3;
export const NEWEST_VERSION = OLDEST_VERSION + STATE_FORMAT - 1;
export const PREFIX_BYTES = MAGIC.length + 4;
export const FRAME_HEADER_BYTES = 17;
export const DIGEST_BYTES = 32;
export const ROW_HEADER_BYTES = 8;
export const FOOTER_BYTES = 24;

/** The size of the first blocks. Each takes about 1 ms, so other work isn't delayed. */
export const BLOCK_BYTES = 64 * 1024;

/**
 * The block size after `stateBytes` of rows. Blocks grow with the snapshot, since each waits for
 * several turns of the event loop: with small blocks, a busy node would write only 2 MB per second.
 */
export function blockBytesAfter(stateBytes: number): number {
  return Math.min(8 * BLOCK_BYTES, Math.max(BLOCK_BYTES, Math.floor(stateBytes / 64)));
}

/**
 * The largest block, raw or stored: a row may have the largest value that can be configured (64
 * MiB), and its key.
 */
export const BLOCK_BYTES_MAX = 66 * 1024 * 1024;
/** The largest header; it contains a configuration. */
export const HEADER_BYTES_MAX = 1024 * 1024;

/** Part of the format: numbers must not be reused. */
export const FRAME_KINDS = { header: 1, plainBlock: 2, compressedBlock: 3, footer: 4 } as const;

export interface SnapshotHeader {
  readonly clusterId: string;
  readonly nodeId: string;
  /** The wall clock of that node, for information. */
  readonly createdAtMs: number;
  /** The rows reflect exactly the entries up to here. */
  readonly applied: Applied;
  /** The `Codec.id` of compressed blocks. */
  readonly codec: number;
}

export interface SnapshotTotals {
  readonly rows: number;
  /** Size of keys and values. */
  readonly bytes: number;
  readonly blocks: number;
}

/** The header; the applied position follows. */
export const HEADER: Field<Omit<SnapshotHeader, 'applied'>> = struct({
  codec: UINT8,
  createdAtMs: INTEGER,
  clusterId: BOUND,
  nodeId: BOUND,
});

export const FOOTER: Field<SnapshotTotals> = struct({ rows: INTEGER, bytes: INTEGER, blocks: INTEGER });

/** The key under which the applied position is checksummed in the header. */
export const APPLIED_CHECKSUM_KEY = Buffer.from('snapshot');

const NEW_MEMORY: ReusedMemory = (bytes) => Buffer.allocUnsafe(bytes);

/** The methods must be called in the order of the file. */
export class SnapshotEncoder {
  readonly #version: number;
  readonly #memory: ReusedMemory;
  readonly #hash = createHash('sha256');
  readonly #totals = { rows: 0, bytes: 0, blocks: 0 };

  /**
   * @param stateFormat not older than that of the state in the snapshot
   * @param memory for the frames
   */
  constructor(stateFormat: number, memory = NEW_MEMORY) {
    this.#memory = memory;
    this.#version = OLDEST_VERSION + stateFormat - 1;
  }

  /** The start of the file. */
  header(header: SnapshotHeader): Buffer {
    const prefix = Buffer.alloc(PREFIX_BYTES);
    MAGIC.copy(prefix);
    prefix.writeUInt32BE(this.#version, MAGIC.length);
    this.#hash.update(prefix);
    const createdAtMs = Math.max(0, Math.floor(header.createdAtMs));
    const payload = Buffer.concat([
      encode(HEADER, { ...header, createdAtMs }),
      encodeApplied(APPLIED_CHECKSUM_KEY, header.applied),
    ]);
    return Buffer.concat([prefix, this.#frame(FRAME_KINDS.header, payload.length, payload)]);
  }

  /** @param compressed the compressed form of `raw`; undefined stores it uncompressed */
  block({ raw, rows, bytes }: EncodedRows, compressed?: Buffer): Buffer {
    this.#totals.rows += rows;
    this.#totals.bytes += bytes;
    this.#totals.blocks += 1;
    if (compressed === undefined) return this.#frame(FRAME_KINDS.plainBlock, raw.length, raw);
    return this.#frame(FRAME_KINDS.compressedBlock, raw.length, compressed);
  }

  /** The end of the file, and its digest in hex. */
  footer(): { readonly data: Buffer; readonly digest: string } {
    const payload = encode(FOOTER, this.#totals);
    const frame = this.#frame(FRAME_KINDS.footer, payload.length, payload);
    const digest = this.#hash.digest();
    return { data: Buffer.concat([frame, digest]), digest: digest.toString('hex') };
  }

  #frame(kind: number, rawBytes: number, payload: Buffer): Buffer {
    const frame = this.#memory(FRAME_HEADER_BYTES + payload.length);
    frame.writeUInt8(kind, 0);
    frame.writeUInt32BE(rawBytes, 1);
    frame.writeUInt32BE(payload.length, 5);
    frame.writeUInt32BE(crc32(frame.subarray(0, 9)), 9);
    frame.writeUInt32BE(crc32(payload), 13);
    frame.set(payload, FRAME_HEADER_BYTES);
    this.#hash.update(frame);
    return frame;
  }
}

export interface EncodedRows extends Omit<SnapshotTotals, 'blocks'> {
  /** The payload of a block. */
  readonly raw: Buffer;
}

export function encodeRows(rows: readonly StateRow[], memory = NEW_MEMORY): EncodedRows {
  const bytes = rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  const raw = memory(bytes + rows.length * ROW_HEADER_BYTES);
  let at = 0;
  for (const [key, value] of rows) {
    at = raw.writeUInt32BE(key.length, at);
    at = raw.writeUInt32BE(value.length, at);
    at += raw.write(key, at, 'latin1');
    raw.set(value, at);
    at += value.length;
  }
  return { raw, rows: rows.length, bytes };
}

/**
 * What `etcdctl snapshot save` needs after a snapshot: it accepts a file only if the length is a
 * multiple of 512 plus 32 bytes for a SHA-256. The trailer has zeros, the magic, the length of the
 * snapshot (8), and the SHA-256 of everything before it.
 */

import { DIGEST_BYTES, MAGIC } from './format.js';

const BLOCK_BYTES = 512;
const LENGTH_BYTES = 8;
export const TRAILER_END_BYTES = MAGIC.length + LENGTH_BYTES + DIGEST_BYTES;

/** The trailer without its digest. */
export function trailerOf(snapshotBytes: number): Buffer {
  const end = snapshotBytes + MAGIC.length + LENGTH_BYTES;
  const trailer = Buffer.alloc(Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES - snapshotBytes);
  const at = trailer.length - LENGTH_BYTES;
  MAGIC.copy(trailer, at - MAGIC.length);
  trailer.writeBigUInt64BE(BigInt(snapshotBytes), at);
  return trailer;
}

/**
 * The length of the snapshot in a file of `fileBytes`, whose last `TRAILER_END_BYTES` are `end`:
 * `fileBytes` itself if there is no trailer.
 */
export function snapshotBytesIn(end: Buffer, fileBytes: number): number {
  const isTrailer = fileBytes % BLOCK_BYTES === DIGEST_BYTES && end.subarray(0, MAGIC.length).equals(MAGIC);
  return isTrailer ? Number(end.readBigUInt64BE(MAGIC.length)) : fileBytes;
}

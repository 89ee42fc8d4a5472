/**
 * A slice keeps its whole buffer in memory. Most small buffers are slices: of a request, or of the
 * pool of Node.js, which has 64 KiB in Node.js 24. See "Slices" in `docs/internals/bounds.md`.
 */

/** A slice may pin a buffer of at most this many times its own size. */
const KEPT_FACTOR_MAX = 4;

/**
 * Copies bytes that outlive their request if they are a small part of a buffer, so that they don't
 * keep the whole buffer alive.
 */
export function unshare<Bytes extends Uint8Array>(bytes: Bytes): Bytes | Buffer {
  if (bytes.buffer.byteLength <= KEPT_FACTOR_MAX * bytes.length) return bytes;
  // `Buffer.from` would return another slice of the pool.
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

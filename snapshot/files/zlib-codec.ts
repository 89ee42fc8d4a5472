/** Deflate, in the thread pool. */

import { promisify } from 'node:util';
import { constants, deflateRaw, inflateRaw } from 'node:zlib';
import type { Codec } from '../codec.js';
import { SnapshotError } from '../errors.js';

/** The fastest level: it halves text and JSON, and higher levels take more time than they save. */
const LEVEL = 1;

/**
 * Blocks that barely compress, such as random bytes in base64, are stored uncompressed, since
 * deflating takes 10 ms per MiB. A sample of this size from the middle of the block decides.
 */
const SAMPLE_BYTES = 4096;
const WORTHWHILE_RATIO = 0.7;
/** Bound of the memory that is allocated before a block's claimed length is confirmed. */
const CHUNK_BYTES_MAX = 1024 * 1024;

const deflateAsync = promisify(deflateRaw);
const inflateAsync = promisify(inflateRaw);

export const ZLIB_CODEC: Codec = {
  id: 1,
  async compress(block) {
    const start = Math.max(0, Math.floor((block.length - SAMPLE_BYTES) / 2));
    const sample = block.subarray(start, start + SAMPLE_BYTES);
    const compressed = await deflate(sample);
    const isWorthwhile = compressed !== undefined && compressed.length <= WORTHWHILE_RATIO * sample.length;
    return isWorthwhile ? deflate(block) : undefined;
  },
  async decompress(block, bytesMax) {
    // 0 would mean "unlimited".
    const maxOutputLength = Math.max(1, bytesMax);
    // Each chunk is a trip through the thread pool: with a single chunk, a block takes half of the
    // CPU time.
    const chunkSize = Math.min(CHUNK_BYTES_MAX, Math.max(constants.Z_MIN_CHUNK, bytesMax + 1));
    try {
      return await inflateAsync(block, { maxOutputLength, chunkSize });
    } catch (error) {
      const { message } = error as Error;
      throw new SnapshotError('damaged', `a block cannot be decompressed: ${message}`, { cause: error });
    }
  },
};

/** Undefined if the block would not become shorter, or there is not enough memory. */
async function deflate(block: Buffer): Promise<Buffer | undefined> {
  // Use large chunks: each one waits for an event loop iteration, which is long on a busy node.
  const chunkSize = Math.min(CHUNK_BYTES_MAX, Math.max(constants.Z_MIN_CHUNK, block.length));
  const compressed = await deflateAsync(block, { level: LEVEL, chunkSize }).catch(() => block);
  return compressed.length < block.length ? compressed : undefined;
}

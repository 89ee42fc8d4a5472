import type { Codec } from '../../../snapshot/codec.js';
import { SnapshotError } from '../../../snapshot/errors.js';

/**
 * No compression.
 *
 * @param defer runs a task asynchronously
 */
export function identityCodec(defer: (task: () => void) => void): Codec {
  const later = (): Promise<void> => new Promise((resolve) => defer(resolve));
  return {
    id: 0,
    async compress() {
      await later();
      return undefined;
    },
    async decompress(block, bytesMax) {
      await later();
      if (block.length <= bytesMax) return block;
      throw new SnapshotError('damaged', `a block is ${block.length} bytes, but the limit is ${bytesMax}`);
    },
  };
}

import type { KVClient } from '../../../client.js';
import { keys } from '../layout.js';

const BLOCK_MIN = 16;
const BLOCK_MAX = 4096;
/** With more queues than this, all reserved but unused ids are discarded. */
const QUEUES_MAX = 10_000;

interface Block {
  readonly size: number;
  readonly last: Promise<number>;
  left: number;
}

/**
 * Allocates job ids. It reserves blocks of growing size, so that processes don't compete for each
 * id.
 */
export class IdAllocator {
  /** The latest reservation, while it is under way. */
  reserving: Promise<unknown> | undefined;
  readonly #kv: KVClient;
  readonly #blocks = new Map<string, Block>();

  constructor(kv: KVClient) {
    this.#kv = kv;
  }

  /** The id may be in use, if another process has obliterated the queue. */
  async take(queue: string): Promise<string> {
    let block = this.#blocks.get(queue);
    if (block === undefined || block.left === 0) {
      const size = block === undefined ? BLOCK_MIN : Math.min(4 * block.size, BLOCK_MAX);
      block = { size, left: size, last: this.#kv.increment(keys.lastId(queue), size) };
      const reserving = block.last
        .catch(() => this.forget(queue))
        .finally(() => {
          if (this.reserving === reserving) this.reserving = undefined;
        });
      this.reserving = reserving;
      if (this.#blocks.size >= QUEUES_MAX) this.#blocks.clear();
      this.#blocks.set(queue, block);
    }
    const left = (block.left -= 1);
    return String((await block.last) - left);
  }

  forget(queue: string): void {
    this.#blocks.delete(queue);
  }
}

import { decodeHeader } from '../layout/records.js';
import type { Row } from '../rows.js';

/**
 * The limits of a prefix delete: the number of keys, their size, and the size of their values. They
 * bound memory use and the time to apply one entry, during which the node is unresponsive.
 */
export const PREFIX_KEYS_MAX = 10_000;
export const PREFIX_KEY_BYTES_MAX = 4 * 1024 * 1024;
export const PREFIX_VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** The running total of the keys that one entry has found in ranges. */
export class RangeBudget {
  #keys = 0;
  #keyBytes = 0;
  #valueBytes = 0;

  get isExceeded(): boolean {
    return (
      this.#keys > PREFIX_KEYS_MAX ||
      this.#keyBytes > PREFIX_KEY_BYTES_MAX ||
      this.#valueBytes > PREFIX_VALUE_BYTES_MAX
    );
  }

  /** Adds a key, and returns whether the total is still within the bounds. */
  charge(row: Row, record: Buffer): boolean {
    this.#keys += 1;
    this.#keyBytes += row.length;
    this.#valueBytes += decodeHeader(record).valueBytes;
    return !this.isExceeded;
  }
}

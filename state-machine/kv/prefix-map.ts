/** Finds the items whose prefixes cover a key, at a cost independent of the number of items. */

import { encodeKey } from './key-order.js';

export class PrefixMap<T extends { readonly prefix: string }> {
  /** Keyed by the bytes of each item's prefix. */
  readonly #items = new Map<string, T>();
  /** Every prefix length used so far, longest first. A search tries each length. */
  #lengths: number[] = [];

  constructor(items: Iterable<T> = []) {
    for (const item of items) this.set(item);
  }

  get size(): number {
    return this.#items.size;
  }

  get(prefix: string): T | undefined {
    return this.#items.get(encodeKey(prefix));
  }

  set(item: T): void {
    const bytes = encodeKey(item.prefix);
    this.#items.set(bytes, item);
    if (!this.#lengths.includes(bytes.length))
      this.#lengths = [...this.#lengths, bytes.length].sort((a, b) => b - a);
  }

  delete(prefix: string): void {
    this.#items.delete(encodeKey(prefix));
  }

  /** The items whose prefixes cover this key, longest prefix first. */
  covering(key: string): T[] {
    const found: T[] = [];
    if (this.#items.size === 0) return found;
    const bytes = encodeKey(key);
    for (const length of this.#lengths) {
      const item = length > bytes.length ? undefined : this.#items.get(bytes.slice(0, length));
      if (item !== undefined) found.push(item);
    }
    return found;
  }

  /** The items in the order of their prefixes. `isWanted` gets the bytes of a prefix. */
  list(isWanted: (bytes: string) => boolean = () => true): T[] {
    const found: [string, T][] = [];
    for (const entry of this.#items) if (isWanted(entry[0])) found.push(entry);
    return found.sort(([one], [other]) => (one < other ? -1 : 1)).map(([, item]) => item);
  }
}

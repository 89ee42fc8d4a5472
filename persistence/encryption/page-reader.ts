/** Reads and decrypts pages, and caches them. */

import { LRUCache } from 'lru-cache';
import type { EngineDatabase } from '../engine/engine.js';
import type { Aead } from './aead.js';
import type { Page } from './page-table.js';
import { openPage } from './pages.js';

const KEY_BYTES = 8;

/** Big-endian, so that pages sort by number. */
export function pageKey(number: number): Buffer {
  const key = Buffer.allocUnsafe(KEY_BYTES);
  key.writeBigUInt64BE(BigInt(number));
  return key;
}

export function numberOf(key: Buffer): number {
  return key.length === KEY_BYTES ? Number(key.readBigUInt64BE()) : Number.NaN;
}

export class PageReader {
  readonly #inner: Pick<EngineDatabase, 'getMany'>;
  readonly #aead: Aead;
  readonly #cached: LRUCache<Page, Buffer>;

  constructor(inner: Pick<EngineDatabase, 'getMany'>, aead: Aead, cacheBytes: number) {
    this.#inner = inner;
    this.#aead = aead;
    // The library accepts only positive integers as sizes.
    this.#cached = new LRUCache({
      maxSize: Math.max(1, Math.floor(cacheBytes)),
      sizeCalculation: (_plain, page) => Math.max(1, page.bytes),
    });
  }

  /**
   * Returns the decrypted pages as of the call.
   *
   * @param skipCache the pages are not needed again, so they are not cached
   */
  async read(pages: Iterable<Page>, skipCache = false): Promise<ReadonlyMap<Page, Buffer>> {
    const plain = new Map<Page, Buffer>();
    const missing: Page[] = [];
    for (const page of new Set(pages)) {
      const cached = this.#cached.get(page);
      if (cached === undefined) missing.push(page);
      else plain.set(page, cached);
    }
    if (missing.length === 0) return plain;
    const sealed = await this.#inner.getMany(missing.map(({ number }) => pageKey(number)));
    for (const [at, page] of missing.entries()) {
      const opened = openPage(this.#aead, page.number, sealed[at]);
      plain.set(page, opened);
      if (!skipCache) this.#cached.set(page, opened);
    }
    return plain;
  }

  forget(page: Page): void {
    this.#cached.delete(page);
  }
}

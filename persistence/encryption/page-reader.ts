/** Reads and decrypts pages, and caches them. */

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
  readonly #cacheBytes: number;
  /** In LRU order: the most recently used page comes last. */
  readonly #cached = new Map<Page, Buffer>();
  #bytes = 0;

  constructor(inner: Pick<EngineDatabase, 'getMany'>, aead: Aead, cacheBytes: number) {
    this.#inner = inner;
    this.#aead = aead;
    this.#cacheBytes = cacheBytes;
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
      else {
        this.#cache(page, cached);
        plain.set(page, cached);
      }
    }
    if (missing.length === 0) return plain;
    const sealed = await this.#inner.getMany(missing.map(({ number }) => pageKey(number)));
    for (const [at, page] of missing.entries()) {
      const opened = openPage(this.#aead, page.number, sealed[at]);
      plain.set(page, opened);
      if (!skipCache) this.#cache(page, opened);
    }
    return plain;
  }

  forget(page: Page): void {
    if (this.#cached.delete(page)) this.#bytes -= page.bytes;
  }

  #cache(page: Page, plain: Buffer): void {
    this.forget(page);
    this.#cached.set(page, plain);
    this.#bytes += page.bytes;
    for (const oldest of this.#cached.keys()) {
      if (this.#bytes <= this.#cacheBytes) break;
      this.forget(oldest);
    }
  }
}

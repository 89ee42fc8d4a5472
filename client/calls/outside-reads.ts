/**
 * The reads that a client makes while a callback of `transact` runs. The callback may have made
 * them through the client instead of `tx`. An `AsyncLocalStorage` could tell, but before Node.js 24
 * it slows down every promise of the process.
 */

/** Only the latest reads are kept, since a callback may hang. */
const READS_MAX = 10_000;

/** The revision is null for a missing key. */
export type OutsideRead = readonly [key: string, revision: string | null];

export class OutsideReads {
  readonly #reads: OutsideRead[] = [];
  #count = 0;
  #callbacks = 0;

  record(prefix: string, key: string, revision: unknown): void {
    if (this.#callbacks === 0) return;
    this.#reads[this.#count % READS_MAX] = [prefix + key, typeof revision === 'string' ? revision : null];
    this.#count += 1;
  }

  /** Returns a function that ends the recording, and returns the reads of the given keys. */
  begin(): (keys: ReadonlySet<string>) => OutsideRead[] {
    const start = this.#count;
    this.#callbacks += 1;
    return (keys) => {
      this.#callbacks -= 1;
      const found: OutsideRead[] = [];
      for (let at = Math.max(start, this.#count - READS_MAX); keys.size > 0 && at < this.#count; at += 1) {
        const read = this.#reads[at % READS_MAX];
        if (read !== undefined && keys.has(read[0])) found.push(read);
      }
      return found;
    };
  }
}

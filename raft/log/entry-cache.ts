/** The latest entries of the log with their payloads, limited in size. */

import { entryBytes, ORIGIN, toNoop, type Entry, type Index } from '../entry.js';
import { unshare } from '../unshare.js';

/**
 * Payloads below this size are copied, so that they don't pin a much larger buffer. A larger
 * payload fills at least a quarter of Node.js's buffer pool, or shares its buffer with entries that
 * arrived with it and are cached too.
 */
const COPIED_BYTES_MAX = 16 * 1024;

/** Takes the slot of an evicted entry, so that its payload is freed at once. */
const EVICTED = toNoop(ORIGIN);

export class EntryCache {
  readonly #bytesMax: number;
  /** Invariant: consecutive from `#head` to the log's last entry. Earlier slots are evicted. */
  #entries: Entry[];
  #head = 0;
  #bytes = 0;
  #nextIndex: Index;

  /** @param tail the last entries of the log, up to `lastIndex`; may be empty */
  constructor(bytesMax: number, tail: readonly Entry[], lastIndex: Index) {
    this.#bytesMax = bytesMax;
    this.#entries = [...tail];
    this.#nextIndex = lastIndex + 1;
    for (const entry of tail) this.#bytes += entryBytes(entry);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The array's length, including the slots of evicted entries. At most twice the slots in use. */
  get slots(): number {
    return this.#entries.length;
  }

  /** The index of the first entry in memory; one after the end of the log if there is none. */
  get #firstIndex(): Index {
    return this.#nextIndex - (this.#entries.length - this.#head);
  }

  push(entry: Entry): void {
    const { index, term, type, data } = entry;
    const kept = data.length < COPIED_BYTES_MAX ? unshare(data) : data;
    this.#entries.push(kept === data ? entry : { index, term, type, data: kept });
    this.#bytes += entryBytes(entry);
    this.#nextIndex = index + 1;
  }

  truncateFrom(index: Index): void {
    while (this.#nextIndex > index) {
      const entry = this.#entries.length > this.#head ? this.#entries.pop() : undefined;
      if (entry !== undefined) this.#bytes -= entryBytes(entry);
      this.#nextIndex -= 1;
    }
  }

  /**
   * Evicts the oldest entries down to `bytesMax`. Entries after `through` are always kept, since
   * they may not be on disk yet.
   */
  evict(through: Index, bytesMax = this.#bytesMax): void {
    while (this.#bytes > bytesMax) {
      const oldest = this.#entries[this.#head];
      if (oldest === undefined || oldest.index > through) break;
      this.#bytes -= entryBytes(oldest);
      this.#entries[this.#head] = EVICTED;
      this.#head += 1;
    }
    // The array is compacted only when half of it is free: this makes the cost per entry constant.
    if (this.#head * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }

  /** See `RaftLog.entries`. */
  slice(from: Index, to: Index, bytesMax: number): readonly Entry[] | undefined {
    if (from < this.#firstIndex) return undefined;
    const start = this.#head + (from - this.#firstIndex);
    const end = start + (to - from) + 1;
    let bytes = 0;
    for (let slot = start; slot < end; slot += 1) {
      const entry = this.#entries[slot];
      if (entry === undefined) break;
      bytes += entryBytes(entry);
      if (bytes > bytesMax && slot > start) return this.#entries.slice(start, slot);
    }
    return this.#entries.slice(start, end);
  }

  /** Size of the entries after `after`, up to `to`, without evicted ones. */
  bytesBetween(after: Index, to: Index): number {
    const first = this.#firstIndex;
    let bytes = 0;
    for (let index = Math.max(after + 1, first); index <= to; index += 1) {
      const entry = this.#entries[this.#head + (index - first)];
      if (entry !== undefined) bytes += entryBytes(entry);
    }
    return bytes;
  }
}

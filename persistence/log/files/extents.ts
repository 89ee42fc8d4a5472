/**
 * Maps entries of the log to files. An extent is a range of one file made of whole records, so
 * there is no object per entry. Entries that are replaced later in the same extent stay in it: a
 * reader takes the last one of each index.
 */

import type { Index } from '../../../raft/entry.js';

export interface Extent {
  readonly segment: number;
  readonly at: number;
  readonly end: number;
  /** Range of the entries that are valid. */
  readonly first: Index;
  readonly last: Index;
}

/** The extents of `all` from position `start` up to, but not including, position `end`. */
export interface ExtentRange {
  readonly all: readonly Extent[];
  readonly start: number;
  readonly end: number;
}

export class Extents {
  readonly #extentBytes: number;
  /**
   * Reads in progress share this array, so it is never shortened in place: a removal makes a copy.
   */
  #all: Extent[] = [];

  /**
   * @param extentBytes consecutive records share an extent up to this size; reading a single entry
   * reads that much
   */
  constructor(extentBytes: number) {
    this.#extentBytes = extentBytes;
  }

  /** In order of their entries, without gaps; so the files are in order as well. */
  get all(): readonly Extent[] {
    return this.#all;
  }

  /** Adds an extent. Existing entries at or above its first one are replaced. */
  put(extent: Extent): void {
    const { segment, end, first, last } = extent;
    this.#keepBelow(first);
    const before = this.#all.at(-1);
    if (before?.segment !== segment || end - before.at > this.#extentBytes) this.#all.push(extent);
    // Spelled out rather than spread: this runs for every append.
    else this.#all[this.#all.length - 1] = { segment, at: before.at, end, first: before.first, last };
  }

  /** Removes the entries up to `base` and those above `last`. */
  keep(base: Index, last: Index): void {
    this.#keepBelow(last + 1);
    const dropped = this.#countBelow(base + 1);
    // Startup calls this for every file and usually drops nothing, so avoid the copy.
    if (dropped > 0) this.#all = this.#all.slice(dropped);
  }

  #keepBelow(end: Index): void {
    if ((this.#all.at(-1)?.last ?? -1) < end) return;
    const count = this.#countBelow(end);
    const cut = this.#all[count];
    this.#all = this.#all.slice(0, count);
    if (cut !== undefined && cut.first < end) this.#all.push({ ...cut, last: end - 1 });
  }

  /** The number of extents whose entries are all below `index`. */
  #countBelow(index: Index): number {
    let low = 0;
    for (let high = this.#all.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#all[middle]?.last ?? index) < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * The extents that hold the entries `from`..`to`, unaffected by later changes to the log. They
   * aren't copied, since a lagging member may request a huge range but gets only its beginning.
   */
  holding(from: Index, to: Index): ExtentRange {
    return { all: this.#all, start: this.#countBelow(from), end: this.#countBelow(to) + 1 };
  }
}

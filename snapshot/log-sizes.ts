/**
 * Estimates the size of ranges of the log: how much was added since a snapshot, and where to
 * truncate it.
 */

import type { Index } from '../raft/entry.js';

interface Sample {
  readonly index: Index;
  /** Size of the log up to `index`, from an arbitrary start. */
  readonly bytes: number;
}

/**
 * Beyond this many samples, every second one is dropped, which makes estimates less precise. The
 * number is even, so that the newest sample is kept.
 */
const SAMPLES_MAX = 1024;

/** Assumes that bytes are distributed evenly between two samples. */
export class LogSizes {
  /** Invariant: never empty, and increasing in both index and bytes. */
  #samples: Sample[];

  /** A log of `bytes` from after `base` to `last`. */
  constructor(base: Index, last: Index, bytes: number) {
    this.#samples = [{ index: base, bytes: 0 }];
    if (last > base) this.#samples.push({ index: last, bytes });
  }

  /** Records that entries of this total size were added, up to `index`. Ignores known indexes. */
  add(index: Index, bytes: number): void {
    const newest = this.#newest;
    if (index <= newest.index) return;
    this.#samples.push({ index, bytes: newest.bytes + bytes });
    if (this.#samples.length > SAMPLES_MAX) this.#samples = this.#samples.filter((_, at) => at % 2 === 0);
  }

  /** Starts over with an empty log after `index`. */
  reset(index: Index): void {
    this.#samples = [{ index, bytes: 0 }];
  }

  /** The log starts after `index` now. */
  removeBefore(index: Index): void {
    while ((this.#samples[1]?.index ?? Infinity) <= index) this.#samples.shift();
  }

  /** Size of all entries since the start or the last reset, exactly. */
  get totalBytes(): number {
    return this.#newest.bytes;
  }

  /** Size of the entries after `from`, up to `to`. */
  between(from: Index, to: Index): number {
    return Math.max(0, this.#sampleAt('index', to).bytes - this.#sampleAt('index', from).bytes);
  }

  /** Estimates the largest index that has at least `bytes` of entries after it, up to `end`. */
  indexBefore(end: Index, bytes: number): Index {
    const { index } = this.#sampleAt('bytes', this.#sampleAt('index', end).bytes - bytes);
    return Math.min(end, Math.floor(index));
  }

  get #newest(): Sample {
    return this.#samples.at(-1) ?? { index: 0, bytes: 0 };
  }

  /** Estimates where the log reaches this index or size, clamped to the log's start and end. */
  #sampleAt(field: keyof Sample, value: number): Sample {
    const after = this.#samples.findIndex((sample) => sample[field] > value);
    const high = this.#samples[after] ?? this.#newest;
    const low = this.#samples[after - 1] ?? high;
    if (low === high) return high;
    const share = (value - low[field]) / (high[field] - low[field]);
    return {
      index: low.index + share * (high.index - low.index),
      bytes: low.bytes + share * (high.bytes - low.bytes),
    };
  }
}

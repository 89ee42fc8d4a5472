/**
 * Remembers, for some rows of a range that was counted, how many keys follow. A client that pages
 * through the range at that revision then gets each count from the first such row that a page
 * meets, whatever its page size, and even if other nodes serve the pages in between.
 */

import type { Row } from '../../../../kv/rows.js';

/** Ranges that are remembered; the one that was used least recently is dropped. */
const RANGES_MAX = 32;
/** The memory for the marks of one range. Beyond it, every second mark is dropped. */
const MARK_BYTES_MAX = 1024 * 1024;
const MARK_OVERHEAD_BYTES = 64;
/** The keys from one mark to the next, at first: fewer than the usual page. */
const STRIDE_MIN = 128;

/** For some rows, the number of keys from that row to the end of the range. */
export type Marks = ReadonlyMap<Row, number>;

/** Counts the rows of one walk through a range. */
export class RowCounter {
  /** The number of all rows, once the walk has met a known mark. */
  #total: number | undefined;
  #seen = 0;
  #stride = STRIDE_MIN;
  /** Every `#stride`th row, from the first on. */
  #rows: Row[] = [];
  #bytes = 0;
  readonly #known: Marks | undefined;

  constructor(known?: Marks) {
    this.#known = known;
  }

  /** Whether the rest of the range need not be read. */
  get isDone(): boolean {
    return this.#total !== undefined;
  }

  /** Final at the end of the range, or once `isDone`. */
  get count(): number {
    return this.#total ?? this.#seen;
  }

  add(row: Row): void {
    if (this.isDone) return;
    const remaining = this.#known?.get(row);
    if (remaining !== undefined) this.#total = this.#seen + remaining;
    else if (this.#seen % this.#stride === 0) this.#mark(row);
    this.#seen += 1;
  }

  #mark(row: Row): void {
    this.#rows.push(row);
    this.#bytes += row.length + MARK_OVERHEAD_BYTES;
    if (this.#bytes <= MARK_BYTES_MAX) return;
    this.#rows = this.#rows.filter((_, at) => at % 2 === 0);
    this.#bytes = this.#rows.reduce((sum, { length }) => sum + length + MARK_OVERHEAD_BYTES, 0);
    this.#stride *= 2;
  }

  /** The marks of a walk to the end; undefined if known marks ended it. */
  marks(): Marks | undefined {
    if (this.isDone) return undefined;
    return new Map(this.#rows.map((row, at) => [row, this.#seen - at * this.#stride]));
  }
}

export class CountMemo {
  /** In the order of their use. */
  readonly #ranges = new Map<string, Marks>();

  /** @param id names the revision, the direction and the end of the range, but not its start */
  get(id: string): Marks | undefined {
    const marks = this.#ranges.get(id);
    if (marks !== undefined) this.set(id, marks);
    return marks;
  }

  set(id: string, marks: Marks): void {
    this.#ranges.delete(id);
    this.#ranges.set(id, marks);
    const [oldest] = this.#ranges.keys();
    if (this.#ranges.size > RANGES_MAX && oldest !== undefined) this.#ranges.delete(oldest);
  }
}

/** A stable merge sort of entries that arrive in pages, in steps that leave the event loop free. */

import { timeSliced } from '../../../http/time-slices.js';
import type { StoredEntry } from '../../../../store/queries.js';
import type { Order } from './options.js';

/** Few, since a comparison of two values may read a megabyte. */
const COMPARISONS_PER_STEP = 256;

type Run = readonly StoredEntry[];

export class Sorter {
  readonly #order: Order;
  readonly #limit: number;
  /** Each is sorted. A run of level n was merged from 2^n pages. */
  readonly #runs: { readonly entries: Run; readonly level: number }[] = [];

  /** @param limit only this many entries are kept, the first in that order */
  constructor(order: Order, limit: number) {
    this.#order = order;
    this.#limit = limit;
  }

  /** The number of entries that are kept. */
  get length(): number {
    return this.#runs.reduce((sum, { entries }) => sum + entries.length, 0);
  }

  async add(page: Run): Promise<void> {
    let entries: Run = page.toSorted(this.#order).slice(0, this.#limit);
    let level = 0;
    for (let last = this.#runs.at(-1); last?.level === level; last = this.#runs.at(-1)) {
      this.#runs.pop();
      entries = await this.#merge(last.entries, entries);
      level += 1;
    }
    this.#runs.push({ entries, level });
  }

  async finish(): Promise<Run> {
    let sorted = this.#runs.pop()?.entries ?? [];
    for (const { entries } of this.#runs.splice(0).reverse()) sorted = await this.#merge(entries, sorted);
    return sorted;
  }

  async #merge(earlier: Run, later: Run): Promise<Run> {
    const length = Math.min(earlier.length + later.length, this.#limit);
    const merged: StoredEntry[] = [];
    let taken = 0;
    const step = (): void => {
      for (const end = Math.min(length, merged.length + COMPARISONS_PER_STEP); merged.length < end;) {
        const [one, other] = [earlier[taken], later[merged.length - taken]];
        if (one !== undefined && (other === undefined || this.#order(one, other) <= 0)) {
          merged.push(one);
          taken += 1;
        } else if (other !== undefined) merged.push(other);
      }
    };
    while (merged.length < length) await timeSliced(step);
    return merged;
  }
}

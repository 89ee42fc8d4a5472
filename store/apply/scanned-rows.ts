/** How many rows the latest entries have scanned, so that their clients can be charged for that. */

import type { Index } from '../../raft/entry.js';

/** Enough entries that a count is still here when the entry's proposer asks for it. */
const ENTRIES_MAX = 1024;
/** A log entry that scans fewer rows than this, such as a claim, is not recorded. */
const ROWS_MIN = 100;

export class ScannedRows {
  /** The oldest first. */
  readonly #byIndex = new Map<Index, number>();
  #latestIndex: Index | undefined;
  #latestRows = 0;

  add(index: Index, rows: number): void {
    this.#latestRows = (index === this.#latestIndex ? this.#latestRows : 0) + rows;
    this.#latestIndex = index;
    if (this.#latestRows < ROWS_MIN) return;
    this.#byIndex.set(index, this.#latestRows);
    const [oldest = index] = this.#byIndex.keys();
    if (this.#byIndex.size > ENTRIES_MAX) this.#byIndex.delete(oldest);
  }

  get(index: Index): number {
    return this.#byIndex.get(index) ?? 0;
  }
}

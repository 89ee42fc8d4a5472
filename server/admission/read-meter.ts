/**
 * Counts the rows that one read gets from the state, and makes the read wait for admission slots.
 * The store asks before each access, so no kind of read needs its own estimate.
 *
 * For example, a page of 10 keys reads 11 rows, and needs no slot. At an earlier revision, the same
 * page may have to skip 20,000 newer keys. It then takes 20 slots, one after another, and counts as
 * 200 operations.
 */

import type { RowMeter } from '../../store/queries.js';
import { PAGE_ROWS, calculateScanCost } from './cost.js';

/**
 * This many rows cost less than the request itself, so a read gets them without a slot, or on top
 * of one.
 */
const FREE_ROWS = 32;
/** A slot covers at least this many rows, so that many short accesses share one. */
export const SLOT_ROWS_MIN = 100;

/** Releases a slot, and reports what it has cost. */
export type ReleaseSlot = (cost: number) => void;

export interface ReadSlots {
  /** Waits until the tenant may begin another read that needs slots. */
  begin(): Promise<ReleaseSlot>;
  /** Waits for a slot to read this many rows. Rejects if nobody waits for the result. */
  take(rows: number): Promise<ReleaseSlot>;
  /** For the tenant's limits. */
  charge(rows: number): void;
}

export class ReadMeter implements RowMeter {
  readonly #slots: ReadSlots;
  /** What has been read in the current slot, and how many rows the slot allows. */
  #rows = 0;
  #bytes = 0;
  #rowsMax = 0;
  #endRead: ReleaseSlot | undefined;
  #releaseSlot: ReleaseSlot | undefined;
  /** Concurrent accesses wait for the same slot. */
  #nextSlot: Promise<void> | undefined;
  #isOver = false;

  constructor(slots: ReadSlots) {
    this.#slots = slots;
  }

  waitToRead(rowsMax: number): Promise<void> | undefined {
    const rows = Math.min(rowsMax, PAGE_ROWS);
    if (!this.#isOver && this.#rows + rows > this.#rowsMax + FREE_ROWS)
      this.#nextSlot ??= this.#acquireSlot(Math.max(rows, SLOT_ROWS_MIN));
    return this.#nextSlot;
  }

  count(rows: number, bytes: number): void {
    this.#rows += rows;
    this.#bytes += bytes;
  }

  /** Must be called when the read has ended. */
  end(): void {
    this.#isOver = true;
    this.#settle();
    this.#endRead?.(1);
  }

  async #acquireSlot(rows: number): Promise<void> {
    this.#settle();
    this.#rowsMax = rows;
    try {
      this.#endRead ??= await this.#slots.begin();
      this.#releaseSlot = await this.#slots.take(rows);
      this.#nextSlot = undefined;
    } finally {
      // Another access of the same read may have failed meanwhile.
      if (this.#isOver) this.end();
    }
  }

  #settle(): void {
    this.#slots.charge(this.#rows);
    this.#releaseSlot?.(calculateScanCost(this.#rows, this.#bytes));
    [this.#rows, this.#bytes, this.#releaseSlot] = [0, 0, undefined];
  }
}

/**
 * Hides an entry that is applied in several batches. While the gate is closed, reads and views
 * wait; they are bounded by the requests and tasks that wait for them. Writes always pass.
 */

import type { RowKey, StateStore } from '../state-store.js';

type Done<T> = (found: T) => void;
type RowFilter = (row: RowKey) => boolean;

export class StateGate {
  /** Reads that pass the closed gate, for the one who has closed it. */
  readonly bypass: Pick<StateStore, 'getMany' | 'getHeads' | 'scan'>;
  /** Undefined while the gate is open. */
  #mayPass: RowFilter | undefined;
  #waiting: (() => void)[] = [];
  #inFlight = 0;
  #onDrained: (() => void) | undefined;

  constructor(store: StateStore) {
    this.bypass = store;
  }

  get isOpen(): boolean {
    return this.#mayPass === undefined;
  }

  /** Begins a read once it may pass. A scan or a view names no rows. */
  read<T>(rows: readonly RowKey[] | undefined, begin: Done<Done<T>>, done: Done<T>): void {
    if (this.#mayPass !== undefined && rows?.every(this.#mayPass) !== true) {
      this.#waiting.push(() => this.read(rows, begin, done));
      return;
    }
    begin((found) => {
      this.#inFlight -= 1;
      done(found);
      if (this.#inFlight === 0) this.#onDrained?.();
    });
    // Not before, since a call that throws never ends.
    this.#inFlight += 1;
  }

  /**
   * Calls `done` once the reads in flight have ended, since those could see later writes.
   *
   * @param isUnchanged the rows that can still be read by their keys
   */
  close(isUnchanged: RowFilter, done: () => void): void {
    // None passes at first, or those in flight might never all end.
    this.#mayPass = () => false;
    this.#onDrained = () => {
      this.#onDrained = undefined;
      this.#letPass(isUnchanged);
      done();
    };
    if (this.#inFlight === 0) this.#onDrained();
  }

  /** Starts the reads that have waited. */
  open(): void {
    this.#letPass(undefined);
  }

  #letPass(rows: RowFilter | undefined): void {
    const reads = this.#waiting;
    this.#mayPass = rows;
    this.#waiting = [];
    for (const retry of reads) retry();
  }
}

/**
 * Keeps readers from seeing a half-applied entry, when an entry takes several batches. While the
 * gate is closed, reads and views wait, but writes always pass. The queue is bounded by the number
 * of requests and tasks in progress.
 */

import type { RowKey, StateStore } from '../state-store.js';

type Done<T> = (found: T) => void;
type RowFilter = (row: RowKey) => boolean;

export class StateGate {
  /** Reads that ignore the gate, for the applier that has closed it. */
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

  /** Starts a read once the gate lets it pass. `rows` is undefined for a scan or a view. */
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
    // Counted after `begin`, since a read whose `begin` throws never finishes.
    this.#inFlight += 1;
  }

  /**
   * Closes the gate. Calls `done` once the reads in flight have finished, since they could
   * otherwise see the entry's writes.
   *
   * @param isUnchanged tells which rows the entry leaves alone, which can still be read by key
   */
  close(isUnchanged: RowFilter, done: () => void): void {
    // Block all reads at first, or the number in flight might never reach zero.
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

/**
 * Hides an entry that is applied in several batches. While the gate is closed, reads and views
 * wait; they are bounded by the requests and tasks that wait for them. Writes always pass.
 */

import type { RowKey, StateStore } from '../state-store.js';

export interface StateGate {
  /** Reads that pass the closed gate, for the one who has closed it. */
  readonly bypass: Pick<StateStore, 'getMany' | 'getHeads' | 'scan'>;
  /**
   * Calls `done` once the reads in flight have ended, since those could see later writes.
   *
   * @param isUnchanged the rows that can still be read by their keys
   */
  close(isUnchanged: (row: RowKey) => boolean, done: () => void): void;
  /** Starts the reads that have waited. */
  open(): void;
}

type Done<T> = (found: T) => void;

export function withGate(store: StateStore): { readonly store: StateStore; readonly gate: StateGate } {
  /** Undefined while the gate is open. */
  let mayPass: ((row: RowKey) => boolean) | undefined;
  let waiting: (() => void)[] = [];
  let inFlight = 0;
  let onDrained: (() => void) | undefined;

  function read<T>(rows: readonly RowKey[] | undefined, begin: Done<Done<T>>, done: Done<T>): void {
    if (mayPass !== undefined && rows?.every(mayPass) !== true) {
      waiting.push(() => read(rows, begin, done));
      return;
    }
    begin((found) => {
      inFlight -= 1;
      done(found);
      if (inFlight === 0) onDrained?.();
    });
    // Not before, since a call that throws never ends.
    inFlight += 1;
  }

  function letPass(rows: typeof mayPass): void {
    const reads = waiting;
    mayPass = rows;
    waiting = [];
    for (const retry of reads) retry();
  }

  return {
    store: {
      ...store,
      getMany: (rows, done) => read(rows, (found) => store.getMany(rows, found), done),
      getHeads: (rows, bytes, done) => read(rows, (found) => store.getHeads(rows, bytes, found), done),
      scan: (range, done) => read(undefined, (found) => store.scan(range, found), done),
      openView: (done, skipped) => read(undefined, (opened) => store.openView(opened, skipped), done),
    },
    gate: {
      bypass: store,
      close(isUnchanged, done) {
        // None passes at first, or those in flight might never all end.
        mayPass = () => false;
        onDrained = () => {
          onDrained = undefined;
          letPass(isUnchanged);
          done();
        };
        if (inFlight === 0) onDrained();
      },
      open: () => letPass(undefined),
    },
  };
}

/**
 * The writes that a release must wait for. They are listed only while the client holds a lock, a
 * lease or a leadership, so other clients pay nothing.
 */

import type { Clock } from '../../clock.js';
import { LinkedList, type ListNode } from '../linked-list.js';
import type { Place } from './call-order.js';
import type { Orders } from './orders.js';

/** A waiting release looks for callbacks after the first time, and then at doubling intervals. */
const CHECK_MS_MIN = 10;
const CHECK_MS_MAX = 1000;

interface Write {
  readonly number: number;
  readonly place: Place | undefined;
  onEnd?: (() => void)[];
}

export type PendingWrite = ListNode<Write>;

export class PendingWrites {
  /** How many holds need the list. */
  holds = 0;
  /** How many runs of `transact` are in progress. Each may be about to commit. */
  runs = 0;
  /** The number of the latest write. */
  latest = 0;
  readonly #writes = new LinkedList<Write>();
  readonly #clock: Clock;
  readonly #orders: Orders;

  constructor(clock: Clock, orders: Orders) {
    this.#clock = clock;
    this.#orders = orders;
  }

  add(place: Place | undefined): PendingWrite {
    return this.#writes.push({ number: (this.latest += 1), place });
  }

  remove(write: PendingWrite): void {
    this.#writes.remove(write);
    for (const wake of write.value.onEnd ?? []) wake();
  }

  /**
   * Resolves once the writes that began after the number `since`, and before this call, have ended.
   * Undefined if none is pending. An `update` whose callback is running doesn't count, nor do the
   * writes queued behind it, because the callback may be waiting for the lock.
   */
  wait(since: number): Promise<void> | undefined {
    const first = this.#findLast(since, this.latest);
    return first && this.#waitFrom(first, since, this.latest);
  }

  async #waitFrom(first: Write, since: number, until: number): Promise<void> {
    let checkMs = CHECK_MS_MIN;
    for (let write: Write | undefined = first; write !== undefined; write = this.#findLast(since, until)) {
      const onEnd = (write.onEnd ??= []);
      const cancel = await new Promise<() => void>((resolve) => {
        const wake = (): void => resolve(cancelTimer);
        const cancelTimer = this.#clock.after(checkMs, wake);
        onEnd.push(wake);
      });
      cancel();
      checkMs = Math.min(2 * checkMs, CHECK_MS_MAX);
    }
  }

  #findLast(since: number, until: number): Write | undefined {
    let stalled: ReadonlySet<Place | undefined> | undefined;
    for (
      let node = this.#writes.last;
      node !== undefined && node.value.number > since;
      node = node.previous
    ) {
      if (node.value.number > until) continue;
      stalled ??= this.#orders.findStalled();
      if (!stalled.has(node.value.place)) return node.value;
    }
    return undefined;
  }
}

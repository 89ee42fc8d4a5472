/** Decides which `CallOrder` a new call joins: the client's, or that of a `KeyOrderSlot`. */

import { CallOrder, type Place } from './call-order.js';
import type { AsyncContext } from '../../platform.js';

export class Orders {
  readonly #root = new CallOrder();
  readonly #context: AsyncContext<CallOrder> | undefined;
  /** The nested orders that take calls. */
  readonly #open = new Set<CallOrder>();
  /** The order of the function that is on the stack. */
  #running: CallOrder | undefined;

  constructor(context: AsyncContext<CallOrder> | undefined) {
    this.#context = context;
  }

  get current(): CallOrder {
    if (this.#open.size === 0) return this.#root;
    const order = this.#running ?? this.#context?.getStore();
    return order !== undefined && this.#open.has(order) ? order : this.#root;
  }

  /** Whether a function's calls are still recognised after it has awaited something. */
  get followsAwaits(): boolean {
    return this.#context !== undefined;
  }

  /** The places of the slots whose callbacks are running, and of the calls that wait for them. */
  findStalled(): Set<Place> {
    const slots = [...this.#open].flatMap(({ parent }) => parent ?? []);
    const reached = new Set(slots);
    for (const place of reached) place.collectWaiters(reached);
    return new Set([...slots, ...[...reached].filter(({ isFree }) => !isFree)]);
  }

  /** Runs the task. The calls that it makes join this order, until the order is closed. */
  run<R>(order: CallOrder, task: () => R): R {
    this.#open.add(order);
    this.#running = order;
    try {
      return this.#context === undefined ? task() : this.#context.run(order, task);
    } finally {
      this.#running = undefined;
    }
  }

  close(order: CallOrder): void {
    // Before Node.js 24, an enabled context slows down every promise of the process.
    if (this.#open.delete(order) && this.#open.size === 0) this.#context?.disable();
  }
}

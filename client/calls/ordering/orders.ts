/** The order in which a new call takes its place: the client's, or a `KeyOrderSlot`'s. */

import { CallOrder } from './call-order.js';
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

  /** The calls of the task take their places in this order, until it is closed. */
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

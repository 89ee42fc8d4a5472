/** Tells whether a call is made by a callback of `transact` that has not ended yet. */

import type { AsyncContext } from '../platform.js';

export class OpenCallbacks {
  readonly #context: AsyncContext<object | undefined> | undefined;
  readonly #open = new Set<object | undefined>();

  constructor(context: AsyncContext<object | undefined> | undefined) {
    this.#context = context;
  }

  get isInside(): boolean {
    return this.#open.size > 0 && this.#open.has(this.#context?.getStore());
  }

  /** Runs the callback. Its calls are inside until `close` gets the same `run`. */
  enter<R>(run: object, callback: () => R): R {
    this.#open.add(run);
    return this.#context === undefined ? callback() : this.#context.run(run, callback);
  }

  /** Starts background work, whose own callbacks are not part of the transaction. */
  leave<R>(start: () => R): R {
    return this.isInside && this.#context !== undefined ? this.#context.run(undefined, start) : start();
  }

  close(run: object): void {
    // Before Node.js 24, an enabled context slows down every promise of the process.
    if (this.#open.delete(run) && this.#open.size === 0) this.#context?.disable();
  }
}

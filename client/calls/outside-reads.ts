/** The reads that a callback of `transact` makes through the client instead of `tx`. */

import type { AsyncContext } from '../platform.js';

/** The revision is null for a missing key. */
export type OutsideRead = readonly [key: string, revision: string | null];

export class OutsideReads {
  readonly #context: AsyncContext<OutsideRead[]> | undefined;
  readonly #open = new Set<OutsideRead[]>();

  constructor(context: AsyncContext<OutsideRead[]> | undefined) {
    this.#context = context;
  }

  /** The list of the callback that is making the present call, if any. */
  get current(): OutsideRead[] | undefined {
    const reads = this.#open.size === 0 ? undefined : this.#context?.getStore();
    return reads && this.#open.has(reads) ? reads : undefined;
  }

  /** Runs the task. Its reads are added to the list until that is closed. */
  run<R>(reads: OutsideRead[], task: () => R): R {
    this.#open.add(reads);
    return this.#context === undefined ? task() : this.#context.run(reads, task);
  }

  close(reads: OutsideRead[]): void {
    // Before Node.js 24, an enabled context slows down every promise of the process.
    if (this.#open.delete(reads) && this.#open.size === 0) this.#context?.disable();
  }
}

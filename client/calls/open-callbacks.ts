/** Inside a transaction, data goes through `tx`: other calls are neither checked nor undone. */

import { invalidArgument, type KVError } from '../errors.js';
import type { AsyncContext } from '../platform.js';

/** What to do instead of a method, if `tx` can do its work. */
const REMEDIES: Readonly<Record<string, string>> = {
  get: 'use tx.get',
  getEntry: 'use tx.getEntry',
  getMany: 'use tx.getMany',
  has: 'use tx.has',
  list: 'use tx.list',
  count: 'use tx.count',
  set: 'use tx.set',
  increment: 'use tx.increment',
  update: 'use tx.get and tx.set',
  expire: 'use tx.get and tx.set',
  delete: 'use tx.delete',
  getAndDelete: 'use tx.get and tx.delete',
  deletePrefix: 'use tx.list and tx.delete',
  publish: 'use tx.publish',
  transact: 'pass tx to the code that needs it',
  transaction: 'read and write through tx',
  commit: 'add its writes to tx',
  'lease.set': 'use tx.set with { lease: lease.id }',
  'queue.enqueue': 'use tx.enqueue',
  'queue.cancel': 'use tx.cancel',
  'queue.send': 'use tx.send',
  'job.transact': 'pass tx to the code that needs it',
};

export function createOutsideCallError(method: string): KVError {
  const remedy = method in REMEDIES ? `${REMEDIES[method]}, or ` : '';
  return invalidArgument(
    'tx',
    `${method} was called inside the callback of transact, but is not part of the transaction; ${remedy}move the call outside if the transaction doesn't depend on it`,
  );
}

/** Tells whether a call is made by a callback of `transact` that has not ended yet. */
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

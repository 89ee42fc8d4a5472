/**
 * Tracks a store's operations in flight, and whether the store has failed. The first failure is
 * final: it is reported once, and nothing is started or called back after it.
 */

import { storageError, type Fatal } from './errors.js';

export class Lifecycle {
  readonly #directory: string;
  readonly #fatal: Fatal;
  #hasFailed = false;
  #isClosed = false;
  #inFlight = 0;
  #idle: (() => void) | undefined;

  /** @param directory names the store in messages */
  constructor(directory: string, fatal: Fatal) {
    this.#directory = directory;
    this.#fatal = fatal;
  }

  /** Whether background work must end. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  readonly fail = (error: unknown): void => {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#fatal(storageError(this.#directory, error));
  };

  /** @throws Error once the store is closed */
  checkOpen(): void {
    if (this.#isClosed) throw new Error(`${this.#directory} is closed`);
  }

  /** Calls `done` asynchronously with the result. @throws Error once the store is closed */
  run<T>(work: () => Promise<T>, done: (result: T) => void): void {
    this.checkOpen();
    if (this.#hasFailed) return;
    const running = work();
    this.#inFlight += 1;
    const finish = (then: () => void): void => {
      this.#inFlight -= 1;
      if (!this.#hasFailed) then();
      if (this.#inFlight === 0) this.#idle?.();
    };
    running.then(
      // Call `done` outside the promise chain, so that an exception in it is uncaught, not a
      // rejection.
      (result) => process.nextTick(finish, () => done(result)),
      (error: unknown) => {
        this.fail(error);
        finish(() => undefined);
      },
    );
  }

  /** Like `run`, without a callback. Does nothing once the store is closed. */
  runInBackground(work: () => Promise<void>): void {
    if (!this.#isClosed) this.run(work, () => undefined);
  }

  /** Refuses new operations; resolves when none is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#inFlight === 0) return;
    await new Promise<void>((resolve) => {
      this.#idle = resolve;
    });
  }
}

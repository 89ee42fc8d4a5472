/**
 * The functions of `job.defer` in one run. They are called when the run ends. JavaScript can't stop
 * a handler that hangs, so they are also called one `ttlMs` after the run was asked to stop.
 */

import { createError } from '../../../errors.js';
import type { Claim } from './claim.js';

export class Cleanups {
  readonly #claim: Claim;
  readonly #hasEndedInTime: () => boolean;
  readonly #pending: (() => unknown)[] = [];
  /** The cleanups in progress. A hung handler that ends later must wait for them. */
  #called: Promise<unknown> | undefined;
  #runningCount = 0;
  #cancelTimer: (() => void) | undefined;

  /** @param hasEndedInTime whether the handler has ended before it was asked to stop */
  constructor(claim: Claim, hasEndedInTime: () => boolean) {
    this.#hasEndedInTime = hasEndedInTime;
    this.#claim = claim;
    claim.onAbort = () => this.restartTimer();
  }

  get hasPending(): boolean {
    return this.#pending.length > 0;
  }

  /** Whether the run still holds something that a function is to release. */
  get isHolding(): boolean {
    return this.hasPending || this.#runningCount > 0;
  }

  add(cleanup: () => unknown): void {
    this.#pending.push(cleanup);
    this.restartTimer();
  }

  /** Calls the functions, after those that have begun. Never rejects. */
  call(): Promise<unknown> {
    return (this.#called = this.#called?.then(() => this.#callPending()) ?? this.#callPending());
  }

  /**
   * Calls the cleanups now, even if the handler or a cleanup hangs. If the handler ended in time,
   * they still run in order, so that an unlock can't overtake a slow flush. Never rejects.
   */
  force(): Promise<unknown> {
    if (this.#hasEndedInTime()) return this.call();
    if (this.hasPending) {
      const message =
        'the handler kept running after job.signal was aborted, so its deferred callbacks are running now and may release its locks; stop the handler when job.signal is aborted';
      this.#claim.report(createError({ code: 'timeout', message }));
    }
    // The handler loses what it holds, so its further work must not complete the job.
    this.#claim.decide(this.#claim.createRelease());
    return (this.#called = Promise.all([this.#called, this.#callPending()]));
  }

  async #callPending(): Promise<void> {
    while (this.hasPending) {
      const cleanup = this.#pending.pop();
      this.restartTimer();
      this.#runningCount += 1;
      try {
        await cleanup?.();
      } catch (error) {
        this.#claim.report(error);
      }
      this.#runningCount -= 1;
    }
  }

  /** Call it whenever the run is asked to stop, or ends. */
  restartTimer(): void {
    const claim = this.#claim;
    this.#cancelTimer?.();
    // No timer runs while the handler holds the job, or is still running after a snooze.
    if (!this.hasPending || (claim.isRunning && (claim.isHeld || claim.isSnoozed))) return;
    this.#cancelTimer = claim.atAge(claim.ageMs + claim.ttlMs, () => void this.#onTime());
  }

  /** A handler whose claim has outlasted an outage can still complete its job. */
  async #onTime(): Promise<void> {
    const timer = this.#cancelTimer;
    const mayComplete = await this.#claim.mayStillComplete();
    if (timer !== this.#cancelTimer || !this.hasPending) return;
    if (mayComplete) this.restartTimer();
    else await this.force();
  }
}

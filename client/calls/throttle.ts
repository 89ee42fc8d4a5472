/**
 * Slows a client down to the cluster's rate limit. After a refusal, all ordinary calls pause. Then
 * the oldest few retry, and each call that succeeds releases two more, like TCP's slow start. So a
 * node that keeps refusing gets about one request per second, however many calls are waiting.
 */

import type { Clock } from '../clock.js';
import type { Failure } from '../transport/failure.js';

/** The longest pause, whatever `Retry-After` says, since the limit may be raised meanwhile. */
const PAUSE_MS_MAX = 1000;
const PAUSE_MS_MIN = 100;

/** This many calls ask again after a pause. */
const FIRST_CALLS = 16;

/**
 * If the calls that have asked again get no answer within this time, twice as many follow. A node
 * may hold them for 1 s.
 */
const SILENCE_MS = 2000;

export function calculatePauseMs({ retryAfterMs = 0 }: Failure): number {
  return Math.min(Math.max(retryAfterMs, PAUSE_MS_MIN), PAUSE_MS_MAX);
}

export interface PausedCall {
  /** The call with the lowest rank goes first. */
  readonly rank: number;
  /** See `OperationSpec.passesBursts`. */
  readonly passesBursts: boolean;
  /** False once the call has timed out, or was aborted. */
  readonly isPaused: boolean;
  unpause(): void;
}

export class Throttle {
  /** The latest refusal, which explains why a call has timed out while it was paused. */
  refusal: Failure | undefined;
  readonly #clock: Clock;
  /** The paused calls that have been sorted, with the next call to send at the end. */
  #sorted: PausedCall[] = [];
  #unsorted: PausedCall[] = [];
  #isPaused = false;
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether no call may be sent, not even a call that was already released. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether any call waits for the limit. */
  get isActive(): boolean {
    return this.#isPaused || this.#sorted.length + this.#unsorted.length > 0;
  }

  /** Whether the call has to wait: for the end of the pause, or for calls that go before it. */
  holds(call: PausedCall): boolean {
    if (!this.isActive) return false;
    // A paused call that has timed out or was aborted holds up no later call.
    while (this.#sorted.at(-1)?.isPaused === false) this.#sorted.pop();
    if (this.#sorted.length === 0 && this.#unsorted[0]?.isPaused === false) this.#sort();
    const next = this.#sorted.at(-1) ?? this.#unsorted[0];
    return this.#isPaused || (!call.passesBursts && next !== undefined && next.rank < call.rank);
  }

  add(call: PausedCall): void {
    this.#unsorted.push(call);
  }

  recordRefusal(refusal: Failure): void {
    // Paused calls that fail with this refusal were not in the refused request, so they weren't
    // applied.
    this.refusal = { ...refusal, outcome: 'not-applied', isBatchRefusal: false };
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#resumeAfter(calculatePauseMs(refusal), FIRST_CALLS);
  }

  /** Called when a call has got its answer. */
  recordPass(): void {
    if (!this.#isPaused) this.#release(2);
  }

  #resumeAfter(ms: number, count: number): void {
    const resume = (): void => {
      this.#isPaused = false;
      this.#sort();
      this.#release(count);
      if (this.isActive) this.#resumeAfter(SILENCE_MS, 2 * count);
    };
    this.#cancelTimer?.();
    // The deadlines of the calls keep the process alive.
    this.#cancelTimer = this.#clock.after(ms, resume, true);
  }

  /**
   * Sorts the paused calls by age, but moves a few with `passesBursts` to just after the oldest. If
   * all of those went first, a lock's waiters could use up the limit, and its holder would never
   * finish.
   */
  #sort(): void {
    const calls = this.#sorted.concat(this.#unsorted.splice(0).reverse()).filter(({ isPaused }) => isPaused);
    const oldest = calls.sort((a, b) => b.rank - a.rank).splice(-1);
    const passing = calls.filter(({ passesBursts }) => passesBursts).slice(-FIRST_CALLS / 2);
    this.#sorted = calls.filter((call) => !passing.includes(call)).concat(passing, oldest);
  }

  #release(count: number): void {
    for (let left = count; left > 0;) {
      if (this.#sorted.length === 0 && this.#unsorted.length > 0) this.#sort();
      const call = this.#sorted.pop();
      if (call === undefined) return;
      if (!call.isPaused) continue;
      left -= 1;
      call.unpause();
    }
  }
}

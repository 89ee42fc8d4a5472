/**
 * Slows a client down to a limit of the cluster. After a refusal, all its ordinary calls pause.
 * Then the oldest few ask again, and each call that passes lets two more go, as in the slow start
 * of TCP. So a node that refuses gets about one request in a second, however many calls wait.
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
  /** The paused calls that are sorted by now. The next one to go is at the end. */
  #sorted: PausedCall[] = [];
  #unsorted: PausedCall[] = [];
  #isPaused = false;
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether no call may be sent, not even one that was let go before. */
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
    // The paused calls that fail with this refusal were not part of the refused request.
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
   * Some calls that pass bursts follow the oldest one. If all went first, the waiters for a lock
   * could use up the limit, and its holder would never finish.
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

/** The pending calls of a client, and their deadlines. */

import type { Clock } from '../clock.js';

/** How often within the client's time limit the deadlines of queued calls are moved. */
const EXTENSIONS_PER_TIMEOUT = 10;

/** A refusal holds a client back beyond its pause, since a node silently delays the next calls. */
const NODE_DELAY_MS = 2000;

export interface RegisteredCall {
  index: number;
  /** Later calls have higher numbers. */
  number: number;
  deadlineMs: number;
  /** It has no time limit of its own, and waits in the client's queue. */
  readonly isExtensible: boolean;
  /** It may wait for later calls too, so every answered call counts as ahead of it. */
  readonly extendsOnAnyResponse?: boolean;
  expire(): void;
  cancelIfClosed(): void;
}

/**
 * One timer serves all calls, since a timer each would cost more than everything else that a
 * pipelined call does.
 *
 * An array, not a `Set`: constant adding and deleting makes a `Set` allocate new tables, and a
 * pipelined write takes 40 % more CPU time (17 µs instead of 12).
 */
export class CallRegistry {
  /** The client's time limit. */
  readonly timeoutMs: number;
  /** Each call is stored at its `index`. */
  readonly #calls: RegisteredCall[] = [];
  readonly #clock: Clock;
  #cancelTimer: (() => void) | undefined;
  /** When the timer fires. Invariant: not after the earliest pending deadline. */
  #timerMs = Infinity;
  #added = 0;
  /** The calls that were made since the caller's code last yielded. */
  readonly #new: RegisteredCall[] = [];
  /** The lowest number of the calls that were answered since the last extension. */
  #lowestAnsweredCall = Infinity;
  /** When the latest answer has come, or the pause after a refusal ends. */
  #answeredMs = 0;
  #extendedMs = -Infinity;
  /** Until when a limit holds the client back, and for how long it will have done so in all. */
  #throttledUntilMs = -Infinity;
  #throttledMs = 0;

  constructor(clock: Clock, timeoutMs: number) {
    this.timeoutMs = timeoutMs;
    this.#clock = clock;
  }

  get size(): number {
    return this.#calls.length;
  }

  add(call: RegisteredCall): void {
    call.number = this.#added += 1;
    call.index = this.#calls.push(call) - 1;
    if (call.deadlineMs < this.#timerMs) this.#startTimer(call.deadlineMs);
    if (this.#new.push(call) === 1) void Promise.resolve().then(this.#startLimits);
  }

  /** Nothing can be sent during a pause, or during the loop of a burst, which may take seconds. */
  readonly #startLimits = (): void => {
    const deadlineMs = Math.max(this.#clock.nowMs(), this.#answeredMs) + this.timeoutMs;
    for (const call of this.#new.splice(0)) if (call.isExtensible) call.deadlineMs = deadlineMs;
  };

  delete(call: RegisteredCall): void {
    const last = this.#calls.pop();
    if (last !== undefined && last !== call) {
      this.#calls[call.index] = last;
      last.index = call.index;
    }
    // A timer without calls would keep the process alive.
    if (this.#calls.length === 0) this.#startTimer(Infinity);
  }

  /**
   * The time limit of a queued call starts anew whenever an earlier call is answered. So a burst
   * may take longer than the limit, but fails within it once the cluster stops answering.
   */
  recordAnswer({ number }: RegisteredCall): void {
    // Refused calls are sent again before older calls, so every answer then counts as progress.
    this.#lowestAnsweredCall = this.throttledForMs() > 0 ? 0 : Math.min(this.#lowestAnsweredCall, number);
    this.#answeredMs = Math.max(this.#answeredMs, this.#clock.nowMs());
    if (this.#answeredMs - this.#extendedMs >= this.timeoutMs / EXTENSIONS_PER_TIMEOUT) this.#extend();
  }

  /**
   * A limit has refused a call, which asks again after `waitMs`. So the cluster works, and all
   * queued calls may take longer. Returns their deadline.
   */
  recordThrottle(waitMs: number): number {
    const dueMs = this.#clock.nowMs() + waitMs;
    const addedMs = Math.max(0, waitMs + NODE_DELAY_MS - this.throttledForMs());
    this.#throttledMs += addedMs;
    if (addedMs > 0) this.#throttledUntilMs = dueMs + NODE_DELAY_MS;
    this.#lowestAnsweredCall = 0;
    // An earlier refusal may have begun a longer pause.
    this.#answeredMs = Math.max(this.#answeredMs, dueMs);
    if (dueMs - this.#extendedMs >= this.timeoutMs / EXTENSIONS_PER_TIMEOUT) this.#extend();
    return this.#answeredMs + this.timeoutMs;
  }

  /** Moves the deadline of a call, even if the old deadline has passed. */
  postpone(call: RegisteredCall, deadlineMs: number): void {
    call.deadlineMs = deadlineMs;
    if (deadlineMs < this.#timerMs) this.#startTimer(deadlineMs);
  }

  /** Extends a call that begins to wait for a limit, and was not queued at the refusal. */
  extendOverPause(call: RegisteredCall): void {
    if (call.isExtensible) call.deadlineMs = Math.max(call.deadlineMs, this.#answeredMs + this.timeoutMs);
  }

  /** For a call that is about to be sent. A limit may have left it less than a round trip. */
  restartIfThrottled(call: RegisteredCall): void {
    if (this.throttledForMs() > 0)
      call.deadlineMs = Math.max(call.deadlineMs, this.#clock.nowMs() + this.timeoutMs);
  }

  /** For how much longer the last refusal holds the client back. */
  throttledForMs(): number {
    return Math.max(0, this.#throttledUntilMs - this.#clock.nowMs());
  }

  wasThrottledSince(ms: number): boolean {
    return this.#throttledUntilMs > ms;
  }

  /** A clock that stands still while a limit holds the client back. */
  unthrottledNowMs(): number {
    return Math.max(this.#clock.nowMs(), this.#throttledUntilMs) - this.#throttledMs;
  }

  #extend(): void {
    if (this.#lowestAnsweredCall === Infinity) return;
    for (const call of this.#calls)
      if (call.isExtensible && (call.number > this.#lowestAnsweredCall || call.extendsOnAnyResponse === true))
        call.deadlineMs = Math.max(call.deadlineMs, this.#answeredMs + this.timeoutMs);
    this.#lowestAnsweredCall = Infinity;
    this.#extendedMs = this.#answeredMs;
  }

  cancelClosed(): void {
    for (const call of [...this.#calls]) call.cancelIfClosed();
  }

  #startTimer(atMs: number): void {
    this.#cancelTimer?.();
    this.#timerMs = atMs;
    const ms = Math.max(0, atMs - this.#clock.nowMs());
    this.#cancelTimer = ms < Infinity ? this.#clock.after(ms, () => this.#expireCalls()) : undefined;
  }

  #expireCalls(): void {
    this.#extend();
    const nowMs = this.#clock.nowMs();
    let nextMs = Infinity;
    for (const call of [...this.#calls]) {
      if (call.deadlineMs <= nowMs) call.expire();
      else nextMs = Math.min(nextMs, call.deadlineMs);
    }
    this.#startTimer(nextMs);
  }
}

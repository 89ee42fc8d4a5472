/** The pending calls of a client, and their deadlines. */

import type { Clock } from '../clock.js';

/** How many times per client timeout the deadlines of queued calls are extended. */
const EXTENSIONS_PER_TIMEOUT = 10;

/**
 * After a rate-limit refusal, the client counts as throttled for this much longer than its pause,
 * since the node may then delay the next calls without refusing them.
 */
const NODE_DELAY_MS = 2000;

const RESOLVED = Promise.resolve();

export interface RegisteredCall {
  index: number;
  /** Later calls have higher numbers. */
  number: number;
  deadlineMs: number;
  /** The call's time limit, before any extension. */
  readonly timeoutMs: number;
  /** True if the call uses the client's default timeout, and is still queued in the client. */
  readonly isExtensible: boolean;
  /**
   * True if the call may be waiting behind later calls too, so any response extends its deadline.
   */
  readonly extendsOnAnyResponse?: boolean;
  expire(): void;
  cancelIfClosed(): void;
  /** Resolves when the call ends, if it is a write that the signal `closed` would cancel. */
  followWrite?(closed: AbortSignal): Promise<void> | undefined;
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
  /** The time of the latest answer, or the end of the pause after a refusal. */
  #answeredMs = 0;
  #extendedMs = -Infinity;
  /** When the current throttling ends, and the total time throttled up to then. */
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
    if (this.#new.push(call) === 1) void RESOLVED.then(this.#startLimits);
  }

  /**
   * Starts the new calls' timeouts once the caller yields. Nothing can be sent during a rate-limit
   * pause, or during a loop that makes a burst of calls, and either may take seconds.
   */
  readonly #startLimits = (): void => {
    const startMs = Math.max(this.#clock.nowMs(), this.#answeredMs);
    for (const call of this.#new.splice(0)) if (call.isExtensible) call.deadlineMs = startMs + call.timeoutMs;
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
   * Records that a rate limit refused a call, which retries after `waitMs`. A refusal shows that
   * the cluster is up, so all queued calls get more time. Returns their new deadline.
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

  /**
   * Extends the deadline of a call that starts to wait for a rate limit after the refusal happened.
   */
  extendOverPause(call: RegisteredCall): void {
    if (call.isExtensible) call.deadlineMs = Math.max(call.deadlineMs, this.#answeredMs + this.timeoutMs);
  }

  /**
   * Restarts the timeout of a call about to be sent, since throttling may have left it too little
   * time.
   */
  restartIfThrottled(call: RegisteredCall): void {
    if (this.throttledForMs() > 0)
      call.deadlineMs = Math.max(call.deadlineMs, this.#clock.nowMs() + this.timeoutMs);
  }

  /** How much longer the client counts as throttled after the last refusal. */
  throttledForMs(): number {
    return Math.max(0, this.#throttledUntilMs - this.#clock.nowMs());
  }

  wasThrottledSince(ms: number): boolean {
    return this.#throttledUntilMs > ms;
  }

  /** A clock that pauses while the client is throttled. */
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

  listWrites(closed: AbortSignal): Promise<void>[] {
    return this.#calls.flatMap((call) => call.followWrite?.(closed) ?? []);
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

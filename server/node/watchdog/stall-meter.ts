/**
 * Measures for how long this node is stalled, and on what. It is sampled at the watchdog's checks,
 * so requests pay nothing for it. Time in which the event loop works never counts, because a busy
 * node isn't stalled.
 */

import type { RaftState } from '../../../raft/state.js';
import type { Clock } from '../../../system/clock.js';

/** A timer, a log write or a heartbeat round stalls the node once it is this much overdue. */
const OVERDUE_MS = 20;
/** The node wakes for every tick this long after a pause, or it would sleep through the next. */
const WATCHFUL_MS = 100;

export class StallMeter {
  /** The stalled time since the start. Only a leader waits for a majority. */
  readonly totalMs = { notRunning: 0, disk: 0, majority: 0 };
  watchfulUntilMs = 0;
  readonly #state: Readonly<RaftState>;
  readonly #clock: Clock;
  #last = { nowMs: 0, cpuMs: 0, loopMs: 0 };
  /** The quickest heartbeat round of this term, with these voters. */
  #fastest = { term: 0, configuration: {}, roundMs: Infinity };

  constructor(state: Readonly<RaftState>, clock: Clock) {
    this.#state = state;
    this.#clock = clock;
  }

  /** Call after messages have arrived, since they may have confirmed a round. */
  timeRounds(nowMs: number): void {
    const { current, term, configuration, options } = this.#state;
    if (current.role !== 'leader') return;
    if (this.#fastest.term !== term || this.#fastest.configuration !== configuration)
      this.#fastest = { term, configuration, roundMs: Infinity };
    const sentMs = current.reads.leaseUntilMs - options.leaseMs;
    this.#fastest.roundMs = Math.min(this.#fastest.roundMs, nowMs - sentMs);
  }

  /** The node's timer is `lateMs` late, and its disk has been writing for `writingMs`. */
  sample(nowMs: number, lateMs: number, writingMs: number): void {
    const { current } = this.#state;
    const last = this.#last;
    const cpuMs = this.#clock.cpuMs?.() ?? 0;
    const loopMs = this.#clock.busyMs?.() ?? cpuMs;
    this.#last = { nowMs, cpuMs, loopMs };
    // CPU time includes other threads, and the event loop's time includes pauses.
    const busyMs = Math.min(cpuMs - last.cpuMs, loopMs - last.loopMs);
    const notRunning = lateMs - busyMs > OVERDUE_MS ? lateMs - busyMs : 0;
    const countStalled = (waitMs: number): number =>
      waitMs > OVERDUE_MS && notRunning === 0
        ? Math.max(0, Math.min(waitMs, nowMs - last.nowMs) - busyMs)
        : 0;
    const sentMs = (current.role === 'leader' ? current.reads.sent[0]?.sentMs : undefined) ?? nowMs;
    this.totalMs.notRunning += notRunning;
    this.totalMs.disk += countStalled(writingMs);
    this.totalMs.majority += countStalled(nowMs - sentMs - 2 * this.#fastest.roundMs);
    if (notRunning > 0) this.watchfulUntilMs = nowMs + WATCHFUL_MS;
  }
}

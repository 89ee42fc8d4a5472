/**
 * Measures for how long this node is stalled, and on what. It is sampled at the watchdog's checks,
 * so requests pay nothing for it. Time in which the event loop works never counts, because a busy
 * node isn't stalled.
 */

import type { RaftState } from '../../../raft/state.js';
import type { Clock } from '../../../system/clock.js';
import { RecentMax } from './disk-times.js';

const CAUSES = ['notRunning', 'disk', 'majority'] as const;
/** A timer, a log write or a heartbeat round stalls the node once it is this much overdue. */
const OVERDUE_MS = 20;
/** The node wakes for every tick this long after a pause, or it would sleep through the next. */
const WATCHFUL_MS = 100;
/** A node that is stalled for a smaller share of a second has only had a hiccup. */
const HICCUP_SHARE = 0.25;
/** What each new wait for a majority adds to `lossLevelMs`. */
const LOSS_MS = 150;

export class StallMeter {
  /** The stalled time since the start. Only a leader waits for a majority. */
  readonly totalMs = { notRunning: 0, disk: 0, majority: 0 };
  /** Averages over about a second: stalled shares, the age of the oldest wait, and CPU use. */
  readonly recent = { notRunning: 0, disk: 0, majority: 0, delayMs: 0, cores: 0 };
  /**
   * A leaky bucket, which a leader's pauses and late rounds fill, and which drains at half the
   * speed of the clock. It only rises while the leader is stalled for most of the time.
   */
  levelMs = 0;
  /** A bucket for packet loss, whose waits are short but frequent. It drains at a tenth. */
  lossLevelMs = 0;
  watchfulUntilMs = 0;
  /** When a timer or a round was last far overdue, even if the node was only busy. */
  lateTick = 0;
  readonly #state: Readonly<RaftState>;
  readonly #clock: Clock;
  readonly #waitMsMax: number;
  readonly #worstDelay = new RecentMax();
  #wasWaiting = false;
  #last = { nowMs: 0, cpuMs: 0, loopMs: 0 };
  /** The quickest heartbeat round of this term, with these voters. */
  #fastest = { term: 0, configuration: {}, roundMs: Infinity };

  /** @param waitMsMax how much of one wait counts for `levelMs` */
  constructor(state: Readonly<RaftState>, clock: Clock, waitMsMax: number) {
    this.#state = state;
    this.#clock = clock;
    this.#waitMsMax = waitMsMax;
  }

  /** The highest `recent.delayMs` in the last 30 to 60 s, apart from hiccups. */
  get worstDelayMs(): number {
    return this.#worstDelay.get(this.#state.now);
  }

  get fastestRoundMs(): number {
    return this.#fastest.roundMs;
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
    const { current, now } = this.#state;
    const { totalMs, recent } = this;
    const last = this.#last;
    const elapsedMs = nowMs - last.nowMs;
    if (elapsedMs <= 0) return;
    const cpuMs = this.#clock.cpuMs?.() ?? 0;
    const loopMs = this.#clock.busyMs?.() ?? cpuMs;
    this.#last = { nowMs, cpuMs, loopMs };
    // CPU time includes other threads, and the event loop's time includes pauses.
    const busyMs = Math.min(cpuMs - last.cpuMs, loopMs - last.loopMs);
    const notRunning = lateMs - busyMs > OVERDUE_MS ? lateMs - busyMs : 0;
    const countStalled = (waitMs: number): number =>
      waitMs > OVERDUE_MS && notRunning === 0 ? Math.max(0, Math.min(waitMs, elapsedMs) - busyMs) : 0;
    const sentMs = (current.role === 'leader' ? current.reads.sent[0]?.sentMs : undefined) ?? nowMs;
    const roundMs = nowMs - sentMs - 2 * this.fastestRoundMs;
    const stalled = { notRunning, disk: countStalled(writingMs), majority: countStalled(roundMs) };
    if (notRunning > 0) this.watchfulUntilMs = nowMs + WATCHFUL_MS;
    if (Math.max(lateMs, roundMs) > 2 * OVERDUE_MS) this.lateTick = now;

    const weight = 1 - Math.exp(-elapsedMs / 500);
    for (const cause of CAUSES) {
      totalMs[cause] += stalled[cause];
      recent[cause] += weight * (stalled[cause] / elapsedMs - recent[cause]);
    }
    const delayMs = Math.max(notRunning / 2, stalled.disk && writingMs, stalled.majority && roundMs);
    recent.delayMs += weight * (delayMs - recent.delayMs);
    recent.cores += weight * ((cpuMs - last.cpuMs) / elapsedMs - recent.cores);
    if (recent.notRunning + recent.disk >= HICCUP_SHARE) this.#worstDelay.add(now, recent.delayMs);

    const countedMs = notRunning + (roundMs > this.#waitMsMax ? 0 : stalled.majority);
    const isWaiting = stalled.majority > elapsedMs / 2;
    const fill = (levelMs: number): number =>
      current.role === 'leader' ? Math.max(0, Math.min(levelMs, this.#waitMsMax)) : 0;
    this.levelMs = fill(this.levelMs + Math.min(countedMs - elapsedMs / 2, this.#waitMsMax / 2));
    this.lossLevelMs = fill(
      this.lossLevelMs + (isWaiting && !this.#wasWaiting ? LOSS_MS : 0) - elapsedMs / 10,
    );
    this.#wasWaiting = isWaiting || (this.#wasWaiting && roundMs > OVERDUE_MS);
  }
}

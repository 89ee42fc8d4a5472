/**
 * Gives the core its ticks, without waking for those in which nothing happens. These quiet ticks
 * are counted when the next input arrives, or together with the next tick that matters:
 *
 * - A leader wakes for its heartbeats, and for the two ticks after a commit (`hasUnsentCommit`).
 *   While it waits for a majority, it wakes for each tick, and when it has to ask its spares.
 * - A follower is woken by the heartbeats. If one is overdue, it wakes for every tick, like a
 *   node without a leader. So no election starts later than it would otherwise.
 * - The only member of a cluster rests while nothing in its state can expire. It gets no ticks, and
 *   log time keeps running, since a pause couldn't expire anything early.
 */

import type { Index } from '../../raft/entry.js';
import type { Raft } from '../../raft/raft.js';
import { hasUnsentCommit } from '../../raft/replication/heartbeats.js';
import { leaderOf, type RaftState } from '../../raft/state.js';
import type { Clock } from '../../system/clock.js';
import type { NodeSnapshots } from '../../snapshot/lifecycle/snapshot-host.js';
import { hasLiveLeader } from '../../raft/liveness.js';
import { type LogClock } from './log-clock.js';
import type { LogWriter } from './log-writer.js';
import type { NodeOptions } from './options.js';
import { CATCH_UP_TICKS_MAX } from './raft-options.js';
import { SLEEP_MS_MAX } from './scheduler.js';
import type { Watchdog } from './watchdog/watchdog.js';

export interface TickerParts {
  readonly core: Pick<Raft, 'state' | 'clock' | 'tick'>;
  readonly clock: Pick<Clock, 'nowMs' | 'background'>;
  readonly watchdog: Pick<Watchdog, 'check' | 'stalls'>;
  readonly logWriter: Pick<LogWriter, 'appendingSinceMs'>;
  readonly logClock: Pick<LogClock, 'run' | 'runLonger' | 'setStalled'>;
  readonly snapshots: Pick<NodeSnapshots, 'tick' | 'nextTickMs' | 'isSending'>;
  readonly isUploadingBackup: () => boolean;
  /** The node has found a live leader, or has lost it. */
  readonly livenessChanged: () => void;
  /** Runs an iteration of the event loop. */
  readonly processReady: () => void;
}

export class Ticker {
  readonly #parts: TickerParts;
  readonly #tickMs: number;
  /** The longest sleep in ticks, short enough not to look like an election timeout or a stall. */
  readonly #sleepTicksMax: number;
  readonly #commitStallTicks: number;
  /** `awake`: no timer is set, and the running iteration of the node's loop will set one. */
  #phase: 'stopped' | 'awake' | 'sleeping' | 'resting' = 'stopped';
  #cancelTimer: (() => void) | undefined;
  /** The time of the last tick that was counted. */
  #lastTickMs = 0;
  /** The time and tick at which the timer was set, and the tick at which it is due. */
  #sleep = { sinceMs: 0, fromTick: 0, untilTick: 0 };
  #checkedTick = 0;
  /** A commit index that has been stuck since this tick, although the log has later entries. */
  #commitWait: { readonly commit: Index; readonly sinceTick: number } | undefined;
  /** Nothing in the state can expire, as of this index. */
  nothingExpiresAt: Index | undefined;

  constructor({ tickMs, raft, watchdog }: NodeOptions, parts: TickerParts) {
    this.#parts = parts;
    this.#tickMs = tickMs;
    const stallTicks = Math.min(watchdog.loopStallTimeoutMs, watchdog.diskStallTimeoutMs) / tickMs;
    this.#sleepTicksMax = Math.max(1, Math.floor(Math.min(raft.electionTicks[0] / 2, stallTicks / 10)));
    this.#commitStallTicks = watchdog.diskStallTimeoutMs / tickMs;
  }

  start(): void {
    this.#lastTickMs = this.#parts.clock.nowMs();
    this.#sleepFor(1, this.#lastTickMs);
  }

  stop(): void {
    this.#phase = 'stopped';
    this.#cancelTimer?.();
  }

  /**
   * Counts the quiet ticks that have passed. Must precede each input to the core: the leader's
   * lease assumes that a follower dates each heartbeat by a current tick (`leaseMsFor`). Ticks that
   * may act are left to the timer, so that waiting messages are read first.
   */
  catchUp(nowMs = this.#parts.clock.nowMs()): void {
    if (this.#phase === 'sleeping') this.#count(Math.min(this.#dueTicks(nowMs), this.#ticksLeft - 1));
  }

  /** Call at the start of each iteration of the node's loop. */
  beforeReady(nowMs: number): void {
    this.catchUp(nowMs);
    this.#checkCommits();
    this.#parts.watchdog.stalls.timeRounds(nowMs);
    const hasTicked = this.#parts.core.state.now !== this.#checkedTick;
    if (!hasTicked || this.#phase !== 'sleeping' || this.#isOverdue(nowMs)) return;
    this.#checkStalls(nowMs, 0, 0);
    this.#afterTicks(nowMs);
  }

  /** Call at the end of each iteration of the node's loop, with its start time. Sets the timer. */
  afterReady(nowMs: number): void {
    const phase = this.#phase;
    // Don't replace an overdue timer, since its lateness is how a pause of the process is detected.
    if (phase === 'stopped' || (phase === 'sleeping' && this.#isOverdue(nowMs))) return;
    const { core, snapshots, watchdog } = this.#parts;
    if (this.#mayRest()) {
      if (phase !== 'resting') this.#rest(nowMs);
      return;
    }
    if (phase === 'resting') this.#endRest(nowMs);
    const needsEveryTick = snapshots.isSending || nowMs < watchdog.stalls.watchfulUntilMs;
    const ticks = needsEveryTick ? 1 : Math.max(1, countTicksToSleep(core.state, this.#sleepTicksMax));
    // Under load there are many iterations per tick, so the timer is postponed only once per tick.
    const mayPostpone = core.state.now > this.#sleep.fromTick;
    if (phase !== 'sleeping' || ticks < this.#ticksLeft || (ticks > this.#ticksLeft && mayPostpone))
      this.#sleepFor(ticks, nowMs);
  }

  skipTime(ms: number): void {
    this.#lastTickMs += ms;
    this.#sleep.sinceMs += ms;
    this.#parts.logClock.runLonger(ms);
  }

  get #ticksLeft(): number {
    return this.#sleep.untilTick - this.#parts.core.state.now;
  }

  #dueTicks(nowMs: number): number {
    return Math.max(0, Math.floor((nowMs - this.#lastTickMs) / this.#tickMs));
  }

  #isOverdue(nowMs: number): boolean {
    return this.#dueTicks(nowMs) >= this.#ticksLeft;
  }

  #count(ticks: number): void {
    for (let tick = 0; tick < ticks; tick += 1) this.#parts.core.tick();
    this.#lastTickMs += ticks * this.#tickMs;
  }

  #sleepFor(ticks: number, nowMs: number): void {
    const { now, current } = this.#parts.core.state;
    const sparesDueMs = (current.role === 'leader' ? current.majorityWait?.untilMs : undefined) ?? Infinity;
    this.#phase = 'sleeping';
    this.#sleep = { sinceMs: nowMs, fromTick: now, untilTick: now + ticks };
    this.#setTimer(Math.min(this.#lastTickMs + ticks * this.#tickMs, sparesDueMs));
  }

  #setTimer(atMs: number): void {
    const { clock } = this.#parts;
    const delayMs = Math.min(Math.max(1, Math.ceil(atMs - clock.nowMs())), SLEEP_MS_MAX);
    this.#cancelTimer?.();
    this.#cancelTimer = clock.background(delayMs, () => this.#onTimer());
  }

  #onTimer(): void {
    const { core, clock, processReady } = this.#parts;
    const nowMs = clock.nowMs();
    core.clock(nowMs);
    if (this.#phase === 'resting') this.#endRest(nowMs);
    else {
      const lateMs = nowMs - this.#lastTickMs - this.#ticksLeft * this.#tickMs;
      this.#checkStalls(nowMs, nowMs - this.#sleep.sinceMs, lateMs);
      const due = this.#dueTicks(nowMs);
      const ticks = Math.min(due, this.#ticksLeft - 1 + CATCH_UP_TICKS_MAX);
      this.#count(ticks);
      if (due > ticks) this.#lastTickMs = nowMs;
    }
    this.#phase = 'awake';
    this.#afterTicks(nowMs);
    processReady();
  }

  #checkStalls(nowMs: number, sleptMs: number, lateMs: number): void {
    const { watchdog, logWriter, snapshots, isUploadingBackup } = this.#parts;
    const writingMs = nowMs - (logWriter.appendingSinceMs ?? nowMs);
    watchdog.stalls.sample(nowMs, lateMs, writingMs);
    watchdog.check(sleptMs, writingMs, snapshots.isSending || isUploadingBackup());
  }

  /** Counts ticks, so that a pause of this process isn't taken for a stall. */
  #checkCommits(): void {
    const { core, logClock } = this.#parts;
    const { log, now } = core.state;
    if (log.commit >= log.lastIndex) this.#commitWait = undefined;
    else if (this.#commitWait?.commit !== log.commit)
      this.#commitWait = { commit: log.commit, sinceTick: now };
    logClock.setStalled(now - (this.#commitWait?.sinceTick ?? now) >= this.#commitStallTicks);
  }

  #afterTicks(nowMs: number): void {
    const { core, logClock, livenessChanged, snapshots } = this.#parts;
    this.#checkedTick = core.state.now;
    if (logClock.run(hasLiveLeader(core.state))) livenessChanged();
    snapshots.tick(nowMs);
  }

  #mayRest(): boolean {
    const { current, log, stalled } = this.#parts.core.state;
    const isAlone = current.role === 'leader' && current.progress.size === 0;
    return isAlone && !stalled && this.nothingExpiresAt === log.lastIndex;
  }

  #rest(nowMs: number): void {
    const { logClock, snapshots } = this.#parts;
    this.#phase = 'resting';
    logClock.run(true, Infinity);
    this.#setTimer(Math.max(snapshots.nextTickMs, nowMs + this.#tickMs));
  }

  #endRest(nowMs: number): void {
    this.#lastTickMs = nowMs;
    this.#parts.logClock.run(true);
  }
}

/**
 * How many ticks the node may sleep before the core may need to act, or a leader counts as lost.
 */
function countTicksToSleep(state: Readonly<RaftState>, ticksMax: number): number {
  const { current, now, leaderTick, log, options } = state;
  if (state.stalled) return 1;
  if (current.role !== 'leader') {
    if (leaderOf(state) === undefined || leaderTick === undefined) return 1;
    return Math.min(ticksMax, leaderTick + Math.floor(options.electionTicks[0] / 2) - now);
  }
  if (current.transfer !== undefined || current.commitAtTick < log.commit || hasUnsentCommit(current))
    return 1;
  if (current.majorityWait !== undefined) return 1;
  let ticks = Math.min(ticksMax, state.heartbeatTick - now);
  for (const { contactTick } of current.progress.values()) {
    const ticksToInactive = contactTick + options.electionTicks[1] + 1 - now;
    if (ticksToInactive > 0) ticks = Math.min(ticks, ticksToInactive);
  }
  return ticks;
}

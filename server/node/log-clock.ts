/**
 * The log's clock, which measures times to live. Leaders add its time to their commands; every
 * other node continues from the latest such stamp on its own monotonic clock while there is a
 * leader, so that the next leader knows the time. The clock stops without a leader, and is
 * independent of wall clocks.
 *
 * Nothing expires early, because the clock is never ahead of a stamp by more than the time that has
 * passed since: a node that is ahead of the leader adopts the leader's time.
 *
 * A process that was paused can't know whether there was a leader meanwhile. So the clock runs only
 * for a limited time after the node last knew of one.
 */

import { readStamp } from '../../kv/codec/commands.js';
import type { Entry } from '../../raft/entry.js';
import { isInactive, isMajority } from '../../raft/reads.js';
import { leaderOf, type RaftState } from '../../raft/state.js';
import type { Clock } from '../common/ports.js';

/** Saved for the next start of the node. */
export interface LogTime {
  readonly timeMs: number;
  /** The stamp of the last command in the log, from which the time was counted. */
  readonly stampMs: number;
}

export class LogClock {
  readonly #clock: Pick<Clock, 'nowMs'>;
  readonly #runMsMax: number;
  #timeMs = 0;
  /** The time of the monotonic clock at `#timeMs`. */
  #atMs = 0;
  #stampMs = 0;
  /** The time of the monotonic clock at which this clock stops. */
  #untilMs = -Infinity;
  #starts = 0;

  /** @param runMsMax how long the clock runs after a call of `run` */
  constructor(clock: Pick<Clock, 'nowMs'>, runMsMax: number) {
    this.#clock = clock;
    this.#runMsMax = runMsMax;
  }

  get nowMs(): number {
    return this.#timeMs + Math.max(0, Math.min(this.#clock.nowMs(), this.#untilMs) - this.#atMs);
  }

  /** How often the clock has started to run. Each time, it may be behind the leader's. */
  get starts(): number {
    return this.#starts;
  }

  get time(): LogTime {
    return { timeMs: this.nowMs, stampMs: this.#stampMs };
  }

  /**
   * Starts the clock.
   *
   * @param stampMs of the last known command
   * @param saved is used only if it was counted from that stamp
   */
  start(stampMs: number, saved: LogTime | undefined): void {
    this.follow(stampMs);
    if (saved?.stampMs === stampMs) this.#set(saved.timeMs);
  }

  /** A command of another leader with this stamp was added to the log. */
  follow(stampMs: number): void {
    this.#stampMs = stampMs;
    this.#set(stampMs);
  }

  /** The stamp for a command that this node is about to append as the leader. */
  stamp(): number {
    this.#stampMs = this.nowMs;
    return this.#stampMs;
  }

  /** To be called at every tick, with whether this node leads or hears from a leader. */
  run(hasLeader: boolean): void {
    const nowMs = this.#clock.nowMs();
    if (hasLeader && nowMs >= this.#untilMs) {
      this.#set(this.nowMs);
      this.#starts += 1;
    }
    this.#untilMs = hasLeader ? nowMs + this.#runMsMax : Math.min(this.#untilMs, nowMs);
  }

  #set(timeMs: number): void {
    this.#timeMs = timeMs;
    this.#atMs = this.#clock.nowMs();
  }
}

/**
 * The role alone does not tell: a leader waits for slow followers, and a follower remembers a
 * leader that is slow or, if it can't campaign, one that is gone.
 */
export function hasLiveLeader(state: Readonly<RaftState>): boolean {
  const { current } = state;
  if (current.role === 'leader') return isMajority(state, (id) => !isInactive(state, current, id));
  const { now, leaderTick = -Infinity, options } = state;
  return leaderOf(state) !== undefined && now - leaderTick <= options.electionTicks[1];
}

/** The stamp of the last command; undefined if there is none. */
export function lastStamp(entries: readonly Entry[]): number | undefined {
  const last = entries.findLast(({ type }) => type === 'command');
  return last && readStamp(last.data);
}

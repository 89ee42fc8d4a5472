/**
 * The log's clock, which measures times to live. Leaders add its time to their commands; every
 * other node continues from the latest such stamp on its own monotonic clock while there is a
 * leader, so that the next leader knows the time. The clock stops without a leader, and is
 * independent of wall clocks.
 *
 * Nothing expires early, because the clock is never ahead of a stamp by more than the time that has
 * passed since: a node that is ahead of the leader adopts the leader's time.
 */

import { readStamp } from '../../kv/codec/commands.js';
import type { Entry } from '../../raft/entry.js';
import type { Clock } from '../common/ports.js';

/** Saved for the next start of the node. */
export interface LogTime {
  readonly timeMs: number;
  /** The stamp of the last command in the log, from which the time was counted. */
  readonly stampMs: number;
}

export class LogClock {
  readonly #clock: Pick<Clock, 'nowMs'>;
  #timeMs = 0;
  /** The time of the monotonic clock at `#timeMs`. */
  #atMs = 0;
  #stampMs = 0;
  #isRunning = false;

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock;
  }

  get nowMs(): number {
    return this.#isRunning ? this.#timeMs + (this.#clock.nowMs() - this.#atMs) : this.#timeMs;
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

  /** @param isRunning whether a leader is known now */
  run(isRunning: boolean): void {
    this.#set(this.nowMs);
    this.#isRunning = isRunning;
  }

  #set(timeMs: number): void {
    this.#timeMs = timeMs;
    this.#atMs = this.#clock.nowMs();
  }
}

/** The stamp of the last command; undefined if there is none. */
export function lastStamp(entries: readonly Entry[]): number | undefined {
  const last = entries.findLast(({ type }) => type === 'command');
  return last && readStamp(last.data);
}

/**
 * Keeps the cluster's time of day, which is log time plus an offset in the state. Log time stands
 * still during an outage or a pause, so the leader then appends a new offset, before any write and
 * before it confirms any read.
 *
 * A new leader learns the time from the clocks of the voters (`clock-poll.ts`), while its first
 * entry is committed. From there it counts on its monotonic clock, and polls now and then.
 */

import { encodeCommand } from '../../../kv/codec/commands.js';
import { sleep } from '../../common/clock.js';
import type { Clock } from '../../common/ports.js';
import type { Node } from '../node.js';
import type { Timekeeper } from '../options.js';
import { UNTIL_CHANGE } from '../scheduler.js';
import { SAME_TIME_MS, pollClocks, type ClockQuery } from './clock-poll.js';
import { SteadyClock, isJump } from './steady-clock.js';

export interface TimeOfDayParts {
  readonly node: Node;
  readonly clock: Clock;
  readonly link: ClockQuery;
  /** The wall clock of this machine. */
  readonly wallMs: () => number;
}

/** How far the offset in the state may be from the leader's. */
export const DRIFT_MS_MAX = 5;
/** Between two polls of a leader that is in use. An idle one does not poll. */
const POLL_EVERY_MS = 60_000;
/** Between two polls while the clocks disagree, or its own one has moved. */
const RECHECK_EVERY_MS = 1000;
/** A new leader tries this long to hear a majority. Then it serves, and dates may be late. */
const FIRST_POLL_MS_MAX = 2000;
const RETRY_MS = 20;

interface Poll {
  /** The origin (`steady-clock.ts`) of the time of day, and that of this node's clock. */
  readonly originMs: number;
  readonly ownOriginMs: number;
  readonly hasMajority: boolean;
  readonly atMs: number;
}

/** What a leader knows. It begins anew in each term, and once all members can tell their time. */
interface LeaderTime {
  readonly term: number;
  readonly hasDates: boolean;
  poll?: Poll;
  polling?: Promise<void> | undefined;
  /** The newest offset that is proposed, and not yet applied. */
  proposed?: { readonly offsetMs: number; readonly isApplied: Promise<boolean> } | undefined;
}

export class TimeOfDay implements Timekeeper {
  readonly #parts: TimeOfDayParts;
  #steadyClock: SteadyClock | undefined;
  #leaderTime: LeaderTime | undefined;
  /** The last poll for `read`. */
  #lastRead: Poll | undefined;

  /** Runs until the node stops. */
  constructor(parts: TimeOfDayParts) {
    this.#parts = parts;
    parts.node.timekeeper = this;
    parts.node.schedule(RECHECK_EVERY_MS, () => {
      const ownOriginMs = this.#own.readOriginMs();
      const poll = this.#update()?.poll;
      const isInDoubt = poll !== undefined && isDoubtful(poll, ownOriginMs);
      return isInDoubt || this.#own.hasJumped ? RECHECK_EVERY_MS : UNTIL_CHANGE;
    });
  }

  prepareAppend(): boolean {
    return this.#update()?.poll !== undefined;
  }

  prepareRead(): Promise<boolean> | undefined {
    const time = this.#update();
    if (time === undefined || time.poll !== undefined) return time?.proposed?.isApplied;
    return time.polling?.then(() => this.prepareRead() ?? true);
  }

  readOwnClockMs(): number {
    const originMs = this.#own.readOriginMs();
    if (this.#own.hasJumped) this.#parts.node.wakeTasks();
    return originMs + this.#parts.clock.nowMs();
  }

  /** The time of day, on any node. A follower's log time is behind after a restart or a pause. */
  async read(): Promise<number> {
    const { node, clock } = this.#parts;
    const loggedMs = node.store.timeOfDayMs();
    if (Math.abs(this.readOwnClockMs() - loggedMs) <= SAME_TIME_MS) return loggedMs;
    let poll = this.#update()?.poll ?? this.#lastRead;
    if (poll === undefined || this.#isOutdated(poll)) poll = await this.#poll();
    this.#lastRead = poll;
    return (poll.hasMajority ? poll.originMs : poll.ownOriginMs) + clock.nowMs();
  }

  /** The time of day on the leader. Other nodes, and a leader that still polls, use their clock. */
  estimateMs(): number {
    const time = this.#leaderTime;
    if (time?.poll === undefined || !this.#leadsIn(time.term)) return this.#parts.wallMs();
    return Math.floor(time.poll.originMs + this.#parts.clock.nowMs());
  }

  /** How far the wall clock of this machine is ahead of the time of day, if there is a leader. */
  async measureSkewMs(): Promise<number | undefined> {
    if (this.#parts.node.raftStatus.leader === undefined) return undefined;
    const timeMs = await this.read();
    return Math.round(this.#parts.wallMs() - timeMs);
  }

  /** Created at its first use, when the node has read its state. */
  get #own(): SteadyClock {
    const { node, clock, wallMs } = this.#parts;
    // Among several members, the time in the log may be that of the one wrong clock.
    const isAlone = node.configuration.members.length === 1;
    return (this.#steadyClock ??= new SteadyClock(clock, wallMs, isAlone ? node.store.timeOfDayMs() : 0));
  }

  /** Polls and proposes what is due. Undefined unless this node leads. */
  #update(): LeaderTime | undefined {
    const { node } = this.#parts;
    const { term } = node.state;
    if (!this.#leadsIn(term)) return undefined;
    const hasDates = node.store.hasFeature('dates');
    if (this.#leaderTime?.term !== term || this.#leaderTime.hasDates !== hasDates)
      this.#leaderTime = { term, hasDates };
    const time = this.#leaderTime;
    if (time.poll === undefined || this.#isOutdated(time.poll)) time.polling ??= this.#refresh(time);
    if (time.poll !== undefined && node.store.hasFeature('wallClock')) this.#correct(time, time.poll);
    return time;
  }

  #leadsIn(term: number): boolean {
    const { state, isAbandoned } = this.#parts.node;
    return !isAbandoned && state.term === term && state.current.role === 'leader';
  }

  #isOutdated(poll: Poll): boolean {
    const ageMs = this.#parts.clock.nowMs() - poll.atMs;
    if (ageMs < RECHECK_EVERY_MS) return false;
    const ownOriginMs = this.#own.readOriginMs();
    if (this.#own.hasJumped || isDoubtful(poll, ownOriginMs)) return true;
    return ageMs >= POLL_EVERY_MS || Math.abs(ownOriginMs - poll.ownOriginMs) > DRIFT_MS_MAX;
  }

  async #refresh(time: LeaderTime): Promise<void> {
    const { node } = this.#parts;
    const poll = await (time.poll === undefined ? this.#pollFirst(time) : this.#poll(time.poll.originMs));
    time.poll = poll;
    time.polling = undefined;
    this.#update();
    node.resumeProposals();
    if (this.#own.hasJumped || isDoubtful(poll, poll.ownOriginMs)) node.wakeTasks();
  }

  async #pollFirst({ term }: LeaderTime): Promise<Poll> {
    const { clock } = this.#parts;
    const untilMs = clock.nowMs() + FIRST_POLL_MS_MAX;
    let poll = await this.#poll(this.#findLoggedOriginMs(term));
    while (!poll.hasMajority && clock.nowMs() < untilMs && this.#leadsIn(term)) {
      await sleep(clock, RETRY_MS);
      poll = await this.#poll();
    }
    return poll;
  }

  /** Waits for the entries of earlier leaders, since they may hold an offset. */
  async #findLoggedOriginMs(term: number): Promise<number> {
    const { node, clock } = this.#parts;
    const { lastIndex } = node.state.log;
    while (node.appliedIndex < lastIndex && this.#leadsIn(term))
      await node.whenApplied(lastIndex, RECHECK_EVERY_MS);
    return node.store.timeOfDayMs() - clock.nowMs();
  }

  /** @param current the origin so far, which moves only as far as a majority demands */
  async #poll(current?: number | Promise<number>): Promise<Poll> {
    const { node, clock } = this.#parts;
    const ownOriginMs = this.#own.readOriginMs();
    const range = node.store.hasFeature('dates')
      ? await pollClocks(this.#parts, node.state, ownOriginMs)
      : { minMs: ownOriginMs, maxMs: ownOriginMs };
    const currentMs = (await current) ?? node.store.timeOfDayMs() - clock.nowMs();
    const originMs =
      range === undefined ? currentMs : Math.min(Math.max(currentMs, range.minMs), range.maxMs);
    return { originMs, ownOriginMs, hasMajority: range !== undefined, atMs: clock.nowMs() };
  }

  #correct(time: LeaderTime, { originMs }: Poll): void {
    const { node } = this.#parts;
    const offsetMs = Math.max(0, Math.round(originMs + node.logClockLagMs));
    if (Math.abs(offsetMs - (time.proposed?.offsetMs ?? node.store.now().wallClockOffsetMs)) <= DRIFT_MS_MAX)
      return;
    const isApplied = node.proposeFirst(encodeCommand({ op: 'wall-clock', offsetMs })).then(({ status }) => {
      if (time.proposed?.isApplied === isApplied) time.proposed = undefined;
      return status === 'applied';
    });
    time.proposed = { offsetMs, isApplied };
  }
}

function isDoubtful({ hasMajority, originMs }: Poll, ownOriginMs: number): boolean {
  return !hasMajority || isJump(originMs, ownOriginMs);
}

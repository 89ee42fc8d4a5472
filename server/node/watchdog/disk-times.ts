/**
 * Compares the time of this node's log writes with the time that its followers take to acknowledge
 * entries. No fixed time makes a disk slow, so disks that are equally slow don't stand out.
 *
 * Times are in ticks, which leave out pauses of this process. They are sampled at the watchdog's
 * checks, so the write path pays nothing for them.
 */

import { voters, type NodeId } from '../../../membership/configuration.js';
import type { Index } from '../../../raft/entry.js';
import { isInactive, isMajority } from '../../../raft/reads.js';
import type { Progress } from '../../../raft/replication/progress.js';
import type { LeaderState, RaftState } from '../../../raft/state.js';

/** A leader is slow if it waits this many times as long as its followers have recently. */
export const SLOW_FACTOR = 4;
/** A time counts as recent for one to two periods of this length, which is 30 to 60 s. */
const PERIOD_TICKS = 3000;

/** The maximum of the recent samples. */
export class RecentMax {
  #period = 0;
  #current = 0;
  #previous = 0;

  add(now: number, value: number): void {
    this.#advance(now);
    this.#current = Math.max(this.#current, value);
  }

  get(now: number): number {
    this.#advance(now);
    return Math.max(this.#current, this.#previous);
  }

  #advance(now: number): void {
    const period = Math.floor(now / PERIOD_TICKS);
    if (period === this.#period) return;
    this.#previous = period === this.#period + 1 ? this.#current : 0;
    this.#current = 0;
    this.#period = period;
  }
}

interface Write {
  readonly append: NonNullable<RaftState['pendingAppend']>;
  readonly startTick: number;
  /** When the first other voter had the entries of this write. */
  acknowledgedTick: number;
  isSlow: boolean;
}

interface FollowerTimes {
  /** The entry whose acknowledgement is being timed. */
  awaitedIndex: Index;
  sinceTick: number;
  readonly slowest: RecentMax;
}

export class DiskTimes {
  readonly #state: Readonly<RaftState>;
  readonly #followers = new WeakMap<Progress, FollowerTimes>();
  readonly #slowestWrite = new RecentMax();
  #write: Write | undefined;
  /** The latest completed writes that were all slow: their total time, and their last entry. */
  #streak = { ticks: 0, lastIndex: 0 };

  constructor(state: Readonly<RaftState>) {
    this.#state = state;
  }

  sample(): void {
    const { current, pendingAppend, now, log, configuration } = this.#state;
    if (this.#write !== undefined && this.#write.append !== pendingAppend) this.#endWrite(this.#write);
    // A write that began and ended between two samples was not slow.
    if (log.durable !== this.#streak.lastIndex) this.#streak.ticks = 0;
    if (pendingAppend !== undefined)
      this.#write ??= { append: pendingAppend, startTick: now, acknowledgedTick: Infinity, isSlow: false };
    if (current.role !== 'leader') return;
    this.#sampleFollowers(current);
    const write = this.#write;
    if (write === undefined || write.startTick === now) return;
    if (voters(configuration).some((id) => (current.progress.get(id)?.match ?? 0) > log.durable))
      write.acknowledgedTick = Math.min(write.acknowledgedTick, now);
    const faster = this.listFasterVoters();
    write.isSlow = isMajority(this.#state, (id) => faster.includes(id));
  }

  /**
   * Whether the followers could commit much faster without this leader's disk, as shown by one
   * write of `writeTicks`, or by consecutive writes that took `streakTicks` together.
   */
  isSlowerThanFollowers(writeTicks: number, streakTicks: number): boolean {
    if (this.#write?.isSlow !== true) return false;
    return this.#writingTicks >= writeTicks || this.#streak.ticks + this.#writingTicks >= streakTicks;
  }

  /**
   * Whether the pending write is normal for this cluster, however long it takes: neither this
   * disk's slowest recent write nor any follower was twice as fast.
   */
  isWriteUsual(): boolean {
    if (this.#write === undefined) return true;
    const followerTicks = this.#write.acknowledgedTick - this.#write.startTick;
    return this.#writingTicks < 2 * Math.min(followerTicks, this.#slowestWrite.get(this.#state.now));
  }

  /** The voters that have the pending write and are consistently much faster, the fastest first. */
  listFasterVoters(): NodeId[] {
    const { current, configuration, log, now } = this.#state;
    if (current.role !== 'leader') return [];
    const slowestTicks = (id: NodeId): number => {
      const progress = current.progress.get(id);
      if (progress === undefined || progress.match <= log.durable) return Infinity;
      if (isInactive(this.#state, current, id)) return Infinity;
      return Math.max(1, this.#followers.get(progress)?.slowest.get(now) ?? Infinity);
    };
    return voters(configuration)
      .filter((id) => SLOW_FACTOR * slowestTicks(id) <= this.#writingTicks)
      .sort((a, b) => slowestTicks(a) - slowestTicks(b));
  }

  get #writingTicks(): number {
    return this.#write === undefined ? 0 : this.#state.now - this.#write.startTick;
  }

  #endWrite({ append, isSlow }: Write): void {
    const ticks = this.#writingTicks;
    this.#slowestWrite.add(this.#state.now, ticks);
    this.#streak = { ticks: isSlow ? this.#streak.ticks + ticks : 0, lastIndex: append.last.index };
    this.#write = undefined;
  }

  #sampleFollowers(lead: LeaderState): void {
    const { now } = this.#state;
    for (const [id, progress] of lead.progress) {
      let times = this.#followers.get(progress);
      if (times === undefined) {
        times = { awaitedIndex: 0, sinceTick: now, slowest: new RecentMax() };
        this.#followers.set(progress, times);
      }
      // The delay of a follower that is down or catching up says nothing about its disk.
      const isTimed = progress.mode === 'replicate' && !isInactive(this.#state, lead, id);
      if (isTimed && times.awaitedIndex > 0) times.slowest.add(now, now - times.sinceTick);
      if (isTimed && progress.match < times.awaitedIndex) continue;
      times.awaitedIndex = isTimed && progress.match < progress.next - 1 ? progress.next - 1 : 0;
      times.sinceTick = now;
    }
  }
}

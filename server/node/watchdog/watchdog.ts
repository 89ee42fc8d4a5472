/**
 * Detects leaders that should not lead although they send heartbeats: a slow or stalled disk
 * (hashicorp/raft 503), a process or event loop that was blocked (etcd 13527), too little CPU, or a
 * bad link. Such a leader transfers leadership, or steps down.
 */

import { successors } from '../../../raft/liveness.js';
import type { Raft } from '../../../raft/raft.js';
import { TICK_MS } from '../raft-options.js';
import { BlockedCommits } from './blocked-commits.js';
import { DiskTimes } from './disk-times.js';
import type { Stall } from './fitness.js';
import { Handover, type HandoverParts } from './handover.js';
import { PacketProbe } from './packet-probe.js';
import { StallMeter } from './stall-meter.js';

/**
 * A leader hands over after one slow write, a streak of slow writes, a level of the stall meter, or
 * unanswered pings. All are multiples of `diskStallTimeout`, so that one setting tolerates more.
 */
const SLOW_WRITE_TIMEOUTS = 0.4;
const SLOW_STREAK_TIMEOUTS = 0.6;
const STALL_LEVEL_TIMEOUTS = 0.3;
const PING_TIMEOUTS = 0.15;
/** A ping may have to open its connection first. */
const PING_ROUND_TRIPS = 5;
/** A cause that stalls the leader for a smaller share of the time is ignored. */
const MINOR_SHARE = 0.1;
/** How long a leader waits for a follower's disk before it lets another majority try. */
const BLOCKED_COMMIT_TIMEOUTS = 5;

export interface WatchdogOptions {
  /** A disk write that takes longer makes the node unfit to lead. */
  readonly diskStallTimeoutMs: number;
  /** An event loop that was blocked for longer makes the node unfit to lead. */
  readonly loopStallTimeoutMs: number;
  /** The process's CPU time includes an application's, so only the disk causes a transfer. */
  readonly isEmbedded?: boolean | undefined;
}

export interface WatchdogParts extends Omit<HandoverParts, 'stalls'> {
  readonly core: Raft;
  /** See `NodeEvents.unfit`. */
  readonly unfit: (why: string | undefined) => void;
}

export class Watchdog {
  readonly stalls: StallMeter;
  readonly handover: Handover;
  readonly #options: WatchdogOptions;
  readonly #core: Raft;
  readonly #unfit: WatchdogParts['unfit'];
  readonly #probe: PacketProbe;
  readonly #times: DiskTimes;
  readonly #blockedCommits: BlockedCommits;
  #isStalled = false;
  /** A transfer was requested since the disk stalled. */
  #handedOver = false;

  constructor(options: WatchdogOptions, { core, unfit, ...parts }: WatchdogParts) {
    this.#options = options;
    this.#core = core;
    this.#unfit = unfit;
    this.stalls = new StallMeter(core.state, parts.clock, SLOW_WRITE_TIMEOUTS * options.diskStallTimeoutMs);
    this.handover = new Handover({ ...parts, stalls: this.stalls });
    this.#probe = new PacketProbe({ state: core.state, ping: parts.link.ping });
    this.#times = new DiskTimes(core.state);
    const blockedTicks = (BLOCKED_COMMIT_TIMEOUTS * options.diskStallTimeoutMs) / TICK_MS;
    this.#blockedCommits = new BlockedCommits(core.state, blockedTicks);
  }

  /**
   * Called after ticks. The event loop may have been blocked for `sinceLastMs`, and the disk has
   * been writing for `writingMs`. `isSendingSnapshot` includes the upload of a full backup. Takes
   * one action at a time.
   */
  check(sinceLastMs: number, writingMs: number, isSendingSnapshot: boolean): void {
    const { diskStallTimeoutMs, loopStallTimeoutMs } = this.#options;
    const { state } = this.#core;
    const { current } = state;
    this.#times.sample();
    if (current.role === 'leader' && sinceLastMs >= loopStallTimeoutMs) {
      this.#stepDown(`the event loop was blocked for ${Math.round(sinceLastMs)} ms`);
      return;
    }
    if (this.#blockedCommits.check()) {
      this.#stepDown('a follower has stopped writing, and too few other voters are reachable');
      return;
    }
    const isStalled = writingMs >= diskStallTimeoutMs;
    if (isStalled !== this.#isStalled) {
      this.#isStalled = isStalled;
      this.#handedOver = false;
      this.#core.diskStalled(isStalled);
      this.#unfit(isStalled ? 'the disk is not responding' : undefined);
      return;
    }
    if (current.role !== 'leader' || current.transfer !== undefined) return;
    if (isStalled) this.#leaveStalledDisk(writingMs);
    else this.#checkSlowDisk(writingMs);
    if (this.#options.isEmbedded !== true) this.#checkStalls(isSendingSnapshot);
  }

  #checkSlowDisk(writingMs: number): void {
    const ticks = this.#options.diskStallTimeoutMs / TICK_MS;
    if (this.#times.isSlowerThanFollowers(SLOW_WRITE_TIMEOUTS * ticks, SLOW_STREAK_TIMEOUTS * ticks))
      void this.handover.request(this.#times.listFasterVoters(), writingMs);
  }

  #checkStalls(isSendingSnapshot: boolean): void {
    const { diskStallTimeoutMs } = this.#options;
    const { recent, levelMs, lossLevelMs, lateTick, fastestRoundMs } = this.stalls;
    const request = (
      cause: Stall['cause'],
      delayMs: number,
      mayLackCpu = recent.notRunning > MINOR_SHARE,
    ): void => {
      // The snapshot may be what fills the link, and each new leader would send it from the start.
      if (isSendingSnapshot && cause === 'slow-link') return;
      const cores = mayLackCpu ? recent.cores : 0;
      void this.handover.request(successors(this.#core.state), delayMs, { cause, delayMs, cores });
    };
    const pingMs = PING_TIMEOUTS * diskStallTimeoutMs + PING_ROUND_TRIPS * fastestRoundMs;
    // A lossy link delays some pings too, but not because of their size.
    if (pingMs < Infinity && this.#probe.check(pingMs, lateTick) && recent.majority < MINOR_SHARE)
      request('large-packets', pingMs);
    const limitMs = STALL_LEVEL_TIMEOUTS * diskStallTimeoutMs;
    if (levelMs >= limitMs)
      request(recent.notRunning > recent.majority ? 'not-running' : 'slow-link', recent.delayMs);
    // Nodes that compete for the same cores cause short waits too.
    else if (lossLevelMs >= limitMs && recent.majority > 2 * MINOR_SHARE)
      request('slow-link', recent.delayMs, true);
  }

  #leaveStalledDisk(writingMs: number): void {
    const { state } = this.#core;
    // A single node has no successor, and can still serve reads.
    if (state.configuration.members.length === 1) return;
    // If all disks are this slow, each new leader would give up during its first write.
    if (this.#times.isWriteUsual()) return;
    const to = this.#handedOver ? undefined : successors(state)[0];
    // Only one transfer is attempted, even if it times out.
    this.#handedOver = true;
    if (to === undefined) {
      this.#stepDown(`the disk has not responded for ${Math.round(writingMs)} ms`);
      return;
    }
    this.#core.transfer(to);
    this.#unfit(`transferring leadership to ${to}`);
  }

  #stepDown(why: string): void {
    this.#core.stepDown();
    this.#unfit(why);
  }
}

/** A follower's checks that it would lead better than a stalled leader, which can't know that. */

import { voters, type NodeId } from '../../../membership/configuration.js';
import { isMajority } from '../../../raft/reads.js';
import type { RaftState } from '../../../raft/state.js';
import type { Clock } from '../../../system/clock.js';
import { SLOW_FACTOR } from './disk-times.js';
import type { StallMeter } from './stall-meter.js';

export const STALL_CAUSES = ['not-running', 'slow-link', 'large-packets'] as const;

/** What a leader reports when it asks to hand over. */
export interface Stall {
  readonly cause: (typeof STALL_CAUSES)[number];
  readonly delayMs: number;
  /** The CPU time per second that the leader gets, if it may lack some. Otherwise 0. */
  readonly cores: number;
}

export interface FitnessParts {
  readonly state: Readonly<RaftState>;
  readonly clock: Clock;
  readonly stalls: Pick<StallMeter, 'worstDelayMs'>;
  /** Sends a padded ping, and resolves with whether it was answered in time. */
  readonly ping: (member: NodeId, timeoutMs: number) => Promise<boolean>;
}

/** Enough pings to notice packet loss. */
const PINGS = 10;
const ALL_PINGS_MS_MIN = 100;
const ALL_PINGS_MS_MAX = 1000;
/** Below TCP's shortest retransmission timeout, so that a lost packet fails the test. */
const PING_MS_MAX = 150;
/** Spreads the pings to the leader over half a second, since packets are lost in bursts. */
const LEADER_PING_GAP_MS = 50;
/** Four periods of a cgroup's CPU limit, so that a fresh period's allowance doesn't pass. */
const CPU_TEST_MS = 400;

export async function wouldLeadBetter(parts: FitnessParts, leader: NodeId, stall: Stall): Promise<boolean> {
  const { state, clock, stalls, ping } = parts;
  // Large requests wait for ever at such a leader, which is worse than any wait of this node.
  const dropsPackets = stall.cause === 'large-packets';
  if (!dropsPackets && SLOW_FACTOR * stalls.worstDelayMs > stall.delayMs) return false;
  if (!(await canUseCores(clock, 2 * stall.cores))) return false;
  if (stall.cause === 'not-running') return true;
  // This ping only opens the connection.
  void ping(leader, ALL_PINGS_MS_MAX);
  const allowedMs = Math.max(ALL_PINGS_MS_MIN, (PINGS * stall.delayMs) / SLOW_FACTOR);
  const others = voters(state.configuration).filter((id) => id !== leader);
  const quick = await findMajority(state, others, async (id) => {
    if (id === state.id) return true;
    // The first ping also opens the connection.
    let isAnswered = await ping(id, ALL_PINGS_MS_MAX);
    const endMs = clock.nowMs() + Math.min(ALL_PINGS_MS_MAX, allowedMs);
    for (let sent = 0; isAnswered && sent < PINGS; sent += 1)
      isAnswered = await ping(id, Math.min(PING_MS_MAX, endMs - clock.nowMs()));
    return isAnswered;
  });
  if (quick.length === 0) return false;
  // The leader is tested last, because the fault may have been the followers' own, and just ended.
  for (let sent = 0; sent < PINGS; sent += 1) {
    if (!(await ping(leader, dropsPackets ? stall.delayMs : allowedMs / PINGS))) return true;
    await new Promise<void>((resolve) => clock.after(LEADER_PING_GAP_MS, resolve));
  }
  return false;
}

/**
 * Keeps the event loop turning until the process has had that share of the CPU. An idle follower
 * has no other way to notice that its CPU limit or its neighbours are the same as the leader's.
 */
async function canUseCores(clock: Clock, cores: number): Promise<boolean> {
  const endMs = clock.nowMs() + CPU_TEST_MS;
  const neededMs = (clock.cpuMs?.() ?? 0) + cores * CPU_TEST_MS;
  while ((clock.cpuMs?.() ?? Infinity) < neededMs && clock.nowMs() < endMs)
    await new Promise<void>((resolve) => clock.soon(resolve));
  return clock.nowMs() < endMs;
}

/** Resolves with the first majority of the voters that agrees, or with none of them. */
export function findMajority(
  state: Readonly<RaftState>,
  ids: readonly NodeId[],
  agrees: (id: NodeId) => Promise<boolean>,
): Promise<readonly NodeId[]> {
  const agreed: NodeId[] = [];
  return new Promise((resolve) => {
    const answers = ids.map(async (id) => {
      if (await agrees(id)) agreed.push(id);
      if (isMajority(state, (voter) => agreed.includes(voter))) resolve(agreed);
    });
    void Promise.all(answers).then(() => resolve([]));
  });
}

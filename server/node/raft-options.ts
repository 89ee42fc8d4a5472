/** Converts a node's configuration to the units of the core. */

import { resolveSlowNodeTimeoutMs, type Config } from '../../configs/config.js';
import type { NodeId } from '../../membership/configuration.js';
import type { RaftOptions } from '../../raft/state.js';

/** The unit of time of the core: precise enough for elections, and cheap. */
export const TICK_MS = 10;

/**
 * After a pause of the process, time advances by at most this many ticks at once, so that messages
 * of peers are read first.
 */
export const CATCH_UP_TICKS_MAX = 3;

/** The size limit of a batch of entries to apply. A single entry may be larger. */
const APPLY_BYTES_MAX = 1024 * 1024;

/**
 * The assumed difference between the clock rates of two nodes: far more than that of any crystal or
 * NTP slew (0.05 %), but small enough for a lease to outlast a late heartbeat.
 */
const CLOCK_DRIFT_MAX = 0.1;

export function raftOptions(
  { raft, limits }: Config,
  incarnation: string,
  isConnected: (peer: NodeId) => boolean,
): RaftOptions {
  const ticks = (ms: number): number => Math.max(1, Math.round(ms / TICK_MS));
  const [minMs, maxMs] = raft.electionTimeoutMs;
  const heartbeatTicks = ticks(raft.heartbeatIntervalMs);
  const minTicks = Math.max(ticks(minMs), heartbeatTicks + 1);
  return {
    id: raft.nodeID,
    incarnation,
    electionTicks: [minTicks, Math.max(minTicks, ticks(maxMs))],
    heartbeatTicks,
    slowNodes: { ticks: ticks(resolveSlowNodeTimeoutMs(raft)), isConnected },
    thrifty: raft.thrifty,
    appendBytesMax: raft.appendBytesMax,
    window: { appendsMax: raft.inflightAppendsMax, bytesMax: raft.inflightBytesMax },
    uncommittedBytesMax: raft.uncommittedBytesMax,
    entryCacheBytes: raft.entryCacheBytes,
    applyBytesMax: APPLY_BYTES_MAX,
    leaseMs: leaseMsFor(minTicks),
    pendingReadsMax: limits.pendingRequests,
    random: Math.random,
  };
}

/** The duration of a lease if the shortest election timeout is `minTicks`. */
export function leaseMsFor(minTicks: number): number {
  // A follower dates a heartbeat by its last counted tick. That may be one tick old, plus the ticks
  // that it catches up after a pause, so its election timeout may start that much early.
  return Math.max(0, minTicks - 1 - CATCH_UP_TICKS_MAX) * TICK_MS * (1 - CLOCK_DRIFT_MAX);
}

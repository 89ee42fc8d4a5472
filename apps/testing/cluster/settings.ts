/** The settings of a run. */

import { DEFAULTS } from '../../../configs/config.js';
import { INLINE_BYTES_MAX } from '../../../state-machine/kv/layout/records.js';
import type { RaftOptions } from '../../../raft/state.js';
import { leaseMsFor } from '../../../server/node/raft-options.js';
import type { SnapshotSettings } from '../memory/snapshots.js';
import { RARE_SNAPSHOTS } from '../memory/snapshots.js';
import type { Random } from '../random.js';
import type { NodeConfig, Tuning } from '../../../server/assembly/parts.js';
import { configWith } from './process.js';

/** What is the same for all nodes of a run. */
export type RaftSettings = Omit<RaftOptions, 'id' | 'incarnation' | 'random'>;

export interface SessionSettings {
  readonly ttlMs: number;
  /** The most open sessions. */
  readonly max: number;
}

/** Short and few, so that runs of two seconds see them expire. */
export const SESSIONS: SessionSettings = { ttlMs: 2000, max: 8 };

export interface ValueSettings {
  /**
   * The share of values that are large enough to be blobs (`state-machine/kv/layout/records.ts`).
   */
  readonly blobShare: number;
  /** The size limit of the history. */
  readonly historyBytes: number;
  /** The revisions that a node keeps, however young they are; by default, all of a run. */
  readonly historyRevisions?: number;
}

/** No blobs, and the history is never trimmed. */
export const SMALL_VALUES: ValueSettings = {
  blobShare: 0,
  historyBytes: 64 * 1024 * 1024,
};
export const BLOB_VALUE_BYTES = INLINE_BYTES_MAX + 20;

/** What a node takes from its clients. */
export interface RequestSettings {
  readonly pendingMax: number;
  readonly valueBytesMax: number;
}

/** Small limits, so that short runs reach them. */
export const FEW_REQUESTS: RequestSettings = { pendingMax: 64, valueBytesMax: BLOB_VALUE_BYTES };

/** Small, so that a few keys split a stretch, and much happens while a delete is pending. */
export const TUNING: Tuning = {
  sessionsEveryMs: 700,
  markEveryMs: 700,
  purgeRows: 64,
  stretchKeys: 4,
  watches: { backlogBytesMax: 4096 },
};

/** Without `slowNodeTimeoutMs`, nodes neither wait for a silent peer nor probe its machine. */
export type Timeouts = Partial<
  Pick<NodeConfig['raft'], 'slowNodeTimeoutMs' | 'diskStallTimeoutMs' | 'loopStallTimeoutMs'> &
    Pick<NodeConfig['http'], 'requestTimeoutMs'>
>;

export function createConfig(
  sessions: SessionSettings,
  values: ValueSettings,
  requests: RequestSettings,
  { requestTimeoutMs = 2000, ...raft }: Timeouts,
): NodeConfig {
  const { historyRevisions = Infinity, historyBytes } = values;
  return configWith({
    raft: { diskStallTimeoutMs: 1000, loopStallTimeoutMs: 1000, ...raft },
    http: { requestTimeoutMs },
    limits: { pendingRequests: requests.pendingMax, valueBytes: requests.valueBytesMax },
    watch: { historyTimeMs: 0, historyRevisions, historyBytes },
    sessions,
  });
}

/** Drawn per seed. Only a few have large values, since those slow everything down. */
export function drawValues(random: Random): ValueSettings {
  if (random.chance(0.7)) return SMALL_VALUES;
  const blobShare = random.pick([0, 0.05, 0.3]);
  return {
    blobShare,
    historyBytes: random.pick([1, 5000, SMALL_VALUES.historyBytes]),
  };
}

/** Small limits, so that short runs reach them. */
export const RAFT: RaftSettings = {
  electionTicks: [15, 30],
  heartbeatTicks: 5,
  appendBytesMax: 512,
  window: { appendsMax: 4, bytesMax: 2048 },
  uncommittedBytesMax: 16 * 1024,
  entryCacheBytes: 1024,
  applyBytesMax: 512,
  pendingReadsMax: 64,
  leaseMs: leaseMsFor(15),
};

/** The limits and the replication of a default node, so that users test what they run. */
export const REAL_LIMITS = {
  sessions: DEFAULTS.sessions,
  requests: { pendingMax: DEFAULTS.limits.pendingRequests, valueBytesMax: DEFAULTS.limits.valueBytes },
  settings: {
    ...RAFT,
    thrifty: DEFAULTS.raft.thrifty,
    appendBytesMax: DEFAULTS.raft.appendBytesMax,
    window: { appendsMax: DEFAULTS.raft.inflightAppendsMax, bytesMax: DEFAULTS.raft.inflightBytesMax },
    uncommittedBytesMax: DEFAULTS.raft.uncommittedBytesMax,
    pendingReadsMax: DEFAULTS.limits.pendingRequests,
  } satisfies RaftSettings,
};

/** Drawn per seed: often many small snapshots, sometimes none at all. */
export function drawSnapshots(random: Random): SnapshotSettings {
  if (random.chance(0.25)) return RARE_SNAPSHOTS;
  return {
    creator: {
      intervalMs: random.pick([20, 100, 400]),
      thresholdBytes: random.pick([1, 300, 2000]),
      filesMax: random.pick([1, 2, 5]),
      trailingLogBytes: random.pick([0, 0, 400]),
    },
    senders: {
      chunkBytes: random.pick([64, 512, 65_536]),
      windowChunks: random.pick([1, 3]),
      resendMs: 60,
      giveUpMs: random.pick([300, 1500]),
    },
    bytesPerSecond: random.pick([50_000, 10_000_000]),
  };
}

/** Drawn per seed. */
export function drawSettings(random: Random): RaftSettings {
  const [heartbeatTicks, minTicks] = random.chance(0.3) ? [2, 6] : [5, 15];
  return {
    ...RAFT,
    electionTicks: [minTicks, 2 * minTicks],
    heartbeatTicks,
    // One entry at a time, or several.
    appendBytesMax: random.pick([1, 128, 512]),
    window: { appendsMax: random.pick([1, 4, 16]), bytesMax: 2048 },
    entryCacheBytes: random.pick([1, 1024, 16 * 1024]),
    leaseMs: leaseMsFor(minTicks),
    thrifty: random.chance(0.7),
  };
}

/** The first cache keeps no listed keys, the second forgets them often, and the third keeps all. */
export function drawCacheBytes(random: Random): number {
  return random.pick([1024, 64 * 1024, 1024 * 1024]);
}

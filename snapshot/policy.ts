/**
 * Decides when a snapshot is due, which ones are kept, and for whom the log is kept. Pure
 * functions.
 */

import type { Index } from '../raft/entry.js';
import type { SnapshotFile, SnapshotId } from './snapshot-id.js';

export interface Growth {
  /** Size of the log since the last snapshot, or since the start. */
  readonly logBytes: number;
  /** The size of the state in the last snapshot, or else of that snapshot's file; 0 without one. */
  readonly stateBytes: number;
  /** `raft.snapshotThreshold`. */
  readonly thresholdBytes: number;
  /** The applied index now, and at the last snapshot. */
  readonly appliedIndex: Index;
  readonly lastSnapshotIndex: Index;
}

/**
 * The log grows to this multiple of the state before it is truncated, as in the example of thesis
 * §5.1.2; a fifth of all written data is then snapshots.
 */
const GROWTH_FACTOR = 4;
/**
 * The log may exceed the state by at most this size, since a node reads the whole log at startup.
 */
const GROWTH_BYTES_MAX = 2 * 1024 ** 3;

/**
 * The cost of a snapshot grows with the state, so it is due when the log has grown by four times
 * the size of the state, or exceeds it by 2 GiB. The cost then stays in proportion to the written
 * data, for any size and threshold.
 */
export function calculateDueBytes(thresholdBytes: number, stateBytes: number): number {
  return Math.max(thresholdBytes, Math.min(GROWTH_FACTOR * stateBytes, stateBytes + GROWTH_BYTES_MAX));
}

export function isSnapshotDue(growth: Growth): boolean {
  const dueBytes = calculateDueBytes(growth.thresholdBytes, growth.stateBytes);
  return growth.appliedIndex > growth.lastSnapshotIndex && growth.logBytes >= dueBytes;
}

export interface SpaceGain {
  /** The size of what a new snapshot replaces: the last snapshot, and the log after it. */
  readonly replacedBytes: number;
  /** The probable size of the new snapshot. */
  readonly expectedBytes: number;
  /** Free space beyond `limits.freeBytes`; negative if less is free. */
  readonly spareBytes: number;
  /** A smaller gain is not worth a snapshot. */
  readonly gainBytesMin: number;
}

/**
 * Whether a snapshot is worth taking for the disk space that it frees, after the log has grown or
 * keys were deleted. It must be taken while it still fits on the disk, and must free at least half
 * of what it writes, so that its cost stays in proportion.
 */
export function isSpaceGained({
  replacedBytes,
  expectedBytes,
  spareBytes,
  gainBytesMin,
}: SpaceGain): boolean {
  const gainBytes = replacedBytes - expectedBytes;
  return gainBytes >= Math.max(gainBytesMin, expectedBytes / 2, (spareBytes - expectedBytes) / 2);
}

/**
 * When less than `limits.freeBytes` is free, only this share of `watch.historyBytes` is kept, and
 * only this share of the log for lagging followers. Deleted values take space in both, so deleting
 * keys would otherwise free nothing. The share is enough for briefly interrupted followers and
 * watches.
 */
export const LOW_DISK_SHARE = 1 / 8;

/** The trailing log saves transfers, which is worth at most a quarter of the spare disk space. */
export function trailingBytesWithin(trailingLogBytes: number, spareBytes: number): number {
  return Math.max(0, Math.min(trailingLogBytes, spareBytes / 4));
}

/**
 * The snapshots to remove: the oldest ones beyond `maxSnapshots`, but never the latest one, nor one
 * that is pinned because it is being sent or saved.
 *
 * @param files oldest first
 */
export function snapshotsToRemove(
  files: readonly SnapshotFile[],
  maxSnapshots: number,
  isPinned: (id: SnapshotId) => boolean,
): readonly SnapshotId[] {
  const surplus = Math.max(0, files.length - Math.max(1, maxSnapshots));
  return files
    .slice(0, surplus)
    .map(({ id }) => id)
    .filter((id) => !isPinned(id));
}

/** With `raft.maxSnapshots: auto`, at most this many are kept. Large obsolete ones are removed. */
const AUTO_FILES_MAX = 5;
const OBSOLETE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * How many of the newest snapshots `raft.maxSnapshots: auto` keeps. A snapshot that ends before the
 * log begins is obsolete: it can't rebuild the node, and is only a copy of a past state.
 *
 * @param files oldest first
 */
export function countKeptSnapshots(files: readonly SnapshotFile[], baseIndex: Index): number {
  const newestUnwanted = files.findLastIndex(
    ({ position, bytes }) => position.index < baseIndex && bytes > OBSOLETE_BYTES_MAX,
  );
  return Math.min(AUTO_FILES_MAX, files.length - 1 - newestUnwanted);
}

/** Applying a byte of log costs a member about this many times as much as a byte of snapshot. */
const LOG_COST_FACTOR = 4;

/**
 * Whether a new snapshot would catch a member up faster than the last snapshot plus the later log.
 *
 * @param trailingLogBytes a log up to this size never justifies a new snapshot
 */
export function isSnapshotStale(
  { logBytes, stateBytes }: Pick<Growth, 'logBytes' | 'stateBytes'>,
  trailingLogBytes: number,
): boolean {
  return logBytes > Math.max(trailingLogBytes, stateBytes / LOG_COST_FACTOR);
}

/**
 * For members that are catching up, the log is kept up to this multiple of `raft.trailingLog`, or
 * to the size of the state if that is more; those that lag more get a snapshot.
 */
export const TRAILING_LOGS_MAX = 8;

/** A member that receives the leader's log. */
export interface Follower {
  /** The last index that it has. */
  readonly index: Index;
  /** Size of the log that it lacks. */
  readonly bytesBehind: number;
  /** Whether it has responded recently. */
  readonly isResponsive: boolean;
}

/**
 * The positions of followers that can still catch up from the log. If the log were truncated past
 * them, each would need a whole snapshot, and then another one if restoring takes longer than the
 * interval between snapshots.
 */
export function retainedIndexes(
  followers: readonly Follower[],
  baseIndex: Index,
  trailingLogBytes: number,
  stateBytes: number,
): readonly Index[] {
  const bytesMax = Math.max(TRAILING_LOGS_MAX * trailingLogBytes, stateBytes);
  return followers
    .filter(({ isResponsive }) => isResponsive)
    .filter(({ index, bytesBehind }) => index >= baseIndex && bytesBehind <= bytesMax)
    .map(({ index }) => index);
}

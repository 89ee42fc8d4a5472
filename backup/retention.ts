/** Deletes what an archive no longer needs. */

import { findFloor, listFullBackups, listSegments, storeFloor, type Catalog } from './catalog.js';
import { listHolds } from './holds.js';
import { generationName, ownerRecordName, type FullBackup, type Hold, type SegmentObject } from './names.js';
import type { RunTimes } from './run-times.js';
import type { Target, TargetCall } from './targets/target.js';

/** A number of full backups, or how far back a restore must be able to go. */
export type Retention =
  | { readonly count: number }
  | {
      readonly durationMs: number;
      /** The shortest time between two full backups, if it is known. */
      readonly everyMs?: number;
    };

/** As many as S3 deletes in one request. */
const DELETE_OBJECTS_MAX = 1000;

/**
 * How many full backups a cluster keeps if it runs only briefly between them; see `findExpired`.
 */
const BRIEF_RUNS_KEPT = 100;

/**
 * Returns the full backups that can be deleted. Restoring the oldest moment of the retention period
 * needs the last full backup before it. A backup's age is how long the cluster ran between it and
 * the newest backup.
 *
 * With only that age, a program that embeds a node for a few seconds each day would keep its
 * backups forever. The wall clock therefore gives a second age, in which each interval counts as at
 * most a hundredth of the duration, and at most half of `everyMs`. The higher age applies, and the
 * second is higher only for such a cluster.
 *
 * @param fullBackups oldest first
 */
export function findExpired(
  fullBackups: readonly FullBackup[],
  retention: Retention,
  runTimes: RunTimes = new Map(),
): readonly FullBackup[] {
  if ('count' in retention) return fullBackups.slice(0, -retention.count);
  const intervals = listIntervals(fullBackups);
  const { durationMs, everyMs = findShortestMs(intervals) } = retention;
  let [runAgeMs, wallAgeMs] = [0, 0];
  const oldestKept = intervals.findLastIndex(({ name, wallMs, isOneTerm }) => {
    // Without a recorded run time, use a lower bound: the cluster didn't stop within a term, and
    // its leader waited for `everyMs` on a monotonic clock.
    runAgeMs += runTimes.get(name) ?? (isOneTerm ? Math.min(wallMs, everyMs) : 0);
    wallAgeMs += Math.min(wallMs, durationMs / BRIEF_RUNS_KEPT, everyMs / 2);
    return Math.max(runAgeMs, wallAgeMs) >= durationMs;
  });
  return fullBackups.slice(0, Math.max(0, oldestKept));
}

/** The time from the named full backup to the next, according to their names. */
interface Interval {
  readonly name: string;
  /** 0 if the clock was set back. */
  readonly wallMs: number;
  readonly isOneTerm: boolean;
}

function listIntervals(fullBackups: readonly FullBackup[]): Interval[] {
  return fullBackups.flatMap(({ name, term, timeMs }, at) => {
    const next = fullBackups[at + 1];
    return next ? [{ name, wallMs: Math.max(0, next.timeMs - timeMs), isOneTerm: next.term === term }] : [];
  });
}

/** Estimates `everyMs` when the cluster's settings are unknown. */
function findShortestMs(intervals: readonly Interval[]): number {
  return intervals
    .filter(({ wallMs, isOneTerm }) => isOneTerm && wallMs > 0)
    .reduce((shortestMs, { wallMs }) => Math.min(shortestMs, wallMs), Infinity);
}

export interface RetentionOptions extends TargetCall {
  readonly runTimes?: RunTimes;
  readonly progress?: () => void;
  /** Whether the restore that created this hold has died. If so, the hold is deleted. */
  readonly isAbandoned?: (hold: Hold) => boolean;
}

/**
 * Deletes expired objects from the target and the catalog. Full backups are deleted first, so that
 * an interruption never leaves one without its segments; the next call deletes the rest. Resolves
 * with the hold that prevented further deletions, if any.
 */
export async function applyRetention(
  target: Target,
  catalog: Catalog,
  retention: Retention,
  options: RetentionOptions = {},
): Promise<Hold | undefined> {
  const { signal, progress } = options;
  const floor = await findFloor(target, catalog, { signal });
  // Stores the floor first: after an interruption, it can't be derived from the deleted backups.
  if (!floor.isStored) await storeFloor(target, floor.index, { signal });
  let hold: Hold | undefined;
  for (const full of findExpired(catalog.fullBackups, retention, options.runTimes)) {
    hold = await findHold(target, full, options);
    if (hold !== undefined) break;
    await target.delete([full.name], { signal });
    catalog.fullBackups = catalog.fullBackups.filter((other) => other !== full);
    progress?.();
  }
  // A volume that is not mounted lists nothing, so the catalog may lack older full backups.
  const [oldestListed] = await listFullBackups(target, { signal, namesOnly: true });
  const oldestIndex = Math.min(catalog.fullBackups[0]?.index ?? 0, oldestListed?.index ?? 0);
  let batch: SegmentObject[] = [];
  const deleteBatch = async (): Promise<void> => {
    await target.delete(
      batch.map(({ name }) => name),
      { signal },
    );
    catalog.segmentCount = Math.max(0, catalog.segmentCount - batch.length);
    for (const { bytes } of batch) catalog.segmentBytes = Math.max(0, catalog.segmentBytes - bytes);
    batch = [];
  };
  for await (const segment of listSegments(target, floor.index, { signal, progress })) {
    // Keeps the segment that ends at the oldest full backup, since the next leader may continue
    // from it.
    if (segment.index >= oldestIndex) break;
    progress?.();
    if (batch.push(segment) === DELETE_OBJECTS_MAX) await deleteBatch();
  }
  if (batch.length > 0) await deleteBatch();
  if (oldestIndex - 1 > floor.index) await storeFloor(target, oldestIndex - 1, { signal });
  catalog.runs = catalog.runs.filter(({ index }) => index >= oldestIndex);
  // The newest generation stays, since it names the owner of the archive.
  const past = catalog.generations.slice(0, -1).filter((firstIndex) => firstIndex <= oldestIndex);
  const names = [...[0, ...past].map(ownerRecordName), ...past.map(generationName)];
  if (past.length > 0) await target.delete(names, { signal });
  catalog.generations = catalog.generations.slice(past.length);
  return hold;
}

async function findHold(
  target: Target,
  full: FullBackup,
  { signal, isAbandoned }: RetentionOptions,
): Promise<Hold | undefined> {
  for (const hold of await listHolds(target, { signal })) {
    if (isAbandoned?.(hold) === true) await target.delete([hold.name], { signal });
    else if (hold.index <= full.index) return hold;
  }
  return undefined;
}

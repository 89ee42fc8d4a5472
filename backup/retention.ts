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
 * A cluster that hardly runs between its full backups keeps this many of them; see `findExpired`.
 */
const BRIEF_RUNS_KEPT = 100;

/**
 * The full backups that may go. To restore the oldest moment of a duration takes the last full
 * backup before it. The age of a full backup is how long the cluster has run from it to the newest.
 *
 * By that alone, a program that embeds a node for a few seconds each day would keep its backups for
 * ever. So the time of day gives a second age, in which an interval counts as a hundredth of the
 * duration at most, and as half of `everyMs` at most. It is the higher one only for such a cluster.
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
    // Without a record, only this much is certain: within a term the cluster has not stopped, and
    // its leader has waited for `everyMs` by a clock that never jumps.
    runAgeMs += runTimes.get(name) ?? (isOneTerm ? Math.min(wallMs, everyMs) : 0);
    wallAgeMs += Math.min(wallMs, durationMs / BRIEF_RUNS_KEPT, everyMs / 2);
    return Math.max(runAgeMs, wallAgeMs) >= durationMs;
  });
  return fullBackups.slice(0, Math.max(0, oldestKept));
}

/** The time from the full backup of this name to the next one, as far as their names tell. */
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

/** What stands in for `everyMs` where the settings of the cluster are not known. */
function findShortestMs(intervals: readonly Interval[]): number {
  return intervals
    .filter(({ wallMs, isOneTerm }) => isOneTerm && wallMs > 0)
    .reduce((shortestMs, { wallMs }) => Math.min(shortestMs, wallMs), Infinity);
}

export interface RetentionOptions extends TargetCall {
  readonly runTimes?: RunTimes;
  readonly progress?: () => void;
  /** Whether the restore that has left this hold is gone; the hold is then deleted. */
  readonly isAbandoned?: (hold: Hold) => boolean;
}

/**
 * Deletes from the target and from its catalog. Full backups go first, so that an interruption
 * leaves none without its segments; the next call deletes the rest. Resolves with the hold that has
 * kept it from deleting more, if any.
 */
export async function applyRetention(
  target: Target,
  catalog: Catalog,
  retention: Retention,
  options: RetentionOptions = {},
): Promise<Hold | undefined> {
  const { signal, progress } = options;
  const floor = await findFloor(target, catalog, { signal });
  // After an interruption, the deleted full backups would no longer tell where to go on.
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
    // The segment that ends with a full backup stays: the next leader continues from it.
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

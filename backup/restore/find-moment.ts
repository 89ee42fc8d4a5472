/**
 * Finds the revision for a point in time. Times come from the leader's clock, which may have been
 * adjusted, so the log can cross a time more than once. A crossing where the clock ran through that
 * time is preferred to one where it jumped over it.
 *
 * Say that the clock is ten minutes ahead for a second at 12:00. The log crosses 12:05 with that
 * jump, and again five minutes later, which is the moment meant. But if a clock that was ahead all
 * day is set back from 12:10 to 12:00, it runs through 12:05 twice, and the user has to choose.
 */

import { listSegments, type Catalog } from '../catalog.js';
import { formatMoment } from '../describe.js';
import { advanceClock } from '../entry-clock.js';
import type { FullBackup, Moment, SegmentObject } from '../names.js';
import { decodeObject, fetchSegments } from '../read-log.js';
import type { Segment } from '../segment.js';
import { readObject } from '../targets/target.js';
import { readStamp } from '../../state-machine/codec/commands.js';
import { isFaultOfObject, type ArchiveAccess } from './archive-access.js';

/** A step back of this size is the usual difference between the clocks of two leaders. */
const SKEW_MS_MAX = 1000;
/** Represents any moment before the oldest full backup. */
const TOO_EARLY: Moment = { index: 0, timeMs: -Infinity };

export interface FoundMoment {
  /** The last entry at or before the requested time. */
  readonly moment: Moment;
  /** Why the following entries can't be read. They may also precede the requested time. */
  readonly obstacle?: string | undefined;
  readonly warnings: readonly string[];
}

interface Crossing extends Omit<FoundMoment, 'warnings'> {
  readonly isJump: boolean;
}

/**
 * Reads only the segments whose names show a crossing. The index is 0 if the time is too early.
 *
 * @throws Error if the time is ambiguous; the message lists the candidate revisions
 */
export async function findMoment(
  access: ArchiveAccess,
  catalog: Catalog,
  timeMs: number,
): Promise<FoundMoment> {
  const crossings = await findCrossings(access, catalog, timeMs);
  const [first] = crossings;
  const passed = crossings.filter(({ isJump }) => !isJump);
  const fallback = first?.moment === TOO_EARLY ? [first] : crossings;
  const candidates = passed.length > 0 ? passed : fallback;
  const describe = (some: readonly Crossing[]): string =>
    some.map(({ moment }) => formatMoment(moment)).join(', and after ');
  const [chosen, ...rivals] = candidates;
  if (chosen === undefined || rivals.length > 0)
    throw new Error(
      `${new Date(timeMs).toISOString()} is ambiguous because the clock was changed: that time occurred after ${describe(candidates)}; choose one with --revision`,
    );
  const jumps = crossings.filter((one) => one !== chosen && one.moment !== TOO_EARLY);
  const warning = `the clock also jumped across that time, after ${describe(jumps)}; use --revision to restore one of those points`;
  return { moment: chosen.moment, obstacle: chosen.obstacle, warnings: jumps.length > 0 ? [warning] : [] };
}

async function findCrossings(access: ArchiveAccess, catalog: Catalog, timeMs: number): Promise<Crossing[]> {
  const crossings: Crossing[] = [];
  let last = TOO_EARLY;
  const advance = (next: Moment, how: Omit<Crossing, 'moment'>): void => {
    if (last.timeMs <= timeMs && next.timeMs > timeMs) crossings.push({ moment: last, ...how });
    const isSkew = last.timeMs - next.timeMs <= SKEW_MS_MAX;
    if (last.timeMs > timeMs && next.timeMs <= timeMs && isSkew) crossings.pop();
    last = { index: next.index, timeMs: next.timeMs };
  };
  /**
   * Advances to an entry that may not directly follow `last`. A hole between two generations is not
   * a loss, since no cluster was running then.
   */
  const advanceAfterHole = (
    next: Moment,
    obstacle = `the changes after revision ${last.index} are missing`,
  ) =>
    advance(
      next,
      last === TOO_EARLY || catalog.generationEnd(last.index) <= next.index
        ? { isJump: true }
        : { isJump: false, obstacle },
    );
  for await (const object of listObjects(access, catalog)) {
    if (object.index <= last.index) continue;
    if (!('firstIndex' in object) || last.timeMs > timeMs || object.timeMs <= timeMs) {
      advanceAfterHole(object);
      continue;
    }
    try {
      for (const entry of await readTimes(access, object)) {
        if (entry.index === last.index + 1) advance(entry, { isJump: entry.unsetTimeMs <= timeMs });
        else if (entry.index > last.index) advanceAfterHole(entry);
      }
    } catch (error) {
      if (!isFaultOfObject(error)) throw error;
      advanceAfterHole(object, error.message);
    }
  }
  if (last.timeMs <= timeMs) crossings.push({ moment: last, isJump: false });
  return crossings;
}

/**
 * Lists, in index order, the segments of generations that have a full backup, and the full backups
 * that no segment reaches. A segment's time is exact, but a full backup's is only an upper bound.
 */
async function* listObjects(
  { target, signal }: ArchiveAccess,
  catalog: Catalog,
): AsyncGenerator<SegmentObject | FullBackup> {
  const fulls = [...catalog.fullBackups];
  const ends = new Set(fulls.map(({ index }) => catalog.generationEnd(index)));
  const afterIndex = Math.max(0, (fulls[0]?.index ?? 0) - 1);
  for await (const segment of listSegments(target, afterIndex, { signal, namesOnly: true })) {
    if (!ends.has(catalog.generationEnd(segment.index))) continue;
    while ((fulls[0]?.index ?? Infinity) < segment.firstIndex) yield* fulls.splice(0, 1);
    yield segment;
  }
  yield* fulls;
}

/**
 * Reads a listed segment. If it has since been merged, the result also has neighbouring entries.
 */
async function readListed({ target, keys, signal }: ArchiveAccess, object: SegmentObject): Promise<Segment> {
  const stored = await readObject(target, object.name, { signal });
  if (stored === undefined) {
    const isWanted = ({ firstIndex }: SegmentObject): boolean => firstIndex <= object.firstIndex;
    for await (const merged of fetchSegments(target, object.index - 1, { signal, isWanted }))
      return decodeObject(merged.object, merged.stored, keys);
  }
  return decodeObject(object, stored, keys);
}

/** Returns each entry's time, and its time without any clock adjustment made by that entry. */
async function readTimes(access: ArchiveAccess, object: SegmentObject) {
  const segment = await readListed(access, object);
  let { clock } = segment;
  return segment.entries
    .filter(({ index }) => index <= object.index)
    .map((entry) => {
      const { offsetMs } = clock;
      clock = advanceClock(clock, entry);
      const unsetTimeMs =
        entry.type === 'command' ? Math.floor(readStamp(entry.data) + offsetMs) : clock.timeMs;
      return { index: entry.index, timeMs: clock.timeMs, unsetTimeMs };
    });
}

/** An archive's contents and restorable moments, derived from the names of its objects. */

import type { Index } from '../raft/entry.js';
import {
  FULL_FOLDER,
  GENERATIONS_FOLDER,
  LOG_FOLDER,
  MERGED_FOLDER,
  PRUNED_NAME,
  FORK_NAME,
  isProbe,
  nameAfterSegments,
  parseFullBackup,
  parseGeneration,
  parseSegment,
  type FullBackup,
  type Moment,
  type SegmentObject,
} from './names.js';
import { readObject, type ListOptions, type Target, type TargetCall } from './targets/target.js';

/** Consecutive segments without a gap. `index` and `timeMs` belong to their last entry. */
export interface Run extends Moment {
  readonly firstIndex: Index;
}

/** Every moment from a full backup to `to` can be restored. */
export interface Span {
  readonly from: Moment;
  readonly to: Moment;
}

/** No moment between these two can be restored. */
export interface Gap {
  readonly after: Moment;
  /** Undefined: there are later segments, but no full backup from which they continue. */
  readonly before: Moment | undefined;
}

/** All lists start with the oldest. Segments are only counted, since there may be a million. */
export class Catalog {
  fullBackups: readonly FullBackup[] = [];
  runs: readonly Run[] = [];
  /** The first index of each cluster that was restored from the archive and kept writing to it. */
  generations: readonly Index[] = [];
  segmentCount = 0;
  segmentBytes = 0;
  /**
   * The total size of all added segments, including those that have since been merged or deleted.
   */
  addedBytes = 0;

  addSegment(segment: SegmentObject): void {
    this.addedBytes += segment.bytes;
    this.segmentCount += 1;
    this.segmentBytes += segment.bytes;
    this.addRun(segment);
  }

  /** Adds the run, and merges it with the runs that it overlaps or touches. */
  addRun(run: Run): void {
    const before = this.runs.filter(({ index }) => index + 1 < run.firstIndex);
    const after = this.runs.filter(({ firstIndex }) => firstIndex > run.index + 1);
    const touched = this.runs.slice(before.length, this.runs.length - after.length);
    const firstIndex = Math.min(run.firstIndex, touched[0]?.firstIndex ?? Infinity);
    const { index, timeMs } = touched.find((one) => one.index > run.index) ?? run;
    this.runs = [...before, { firstIndex, index, timeMs }, ...after];
  }

  /** The newest moment that can be restored. */
  get newest(): Moment | undefined {
    const full = this.fullBackups.at(-1);
    return full && this.#endAfter(full);
  }

  get spans(): Span[] {
    const spans: Span[] = [];
    for (const { index, timeMs } of this.fullBackups) {
      const joined = (spans.at(-1)?.to.index ?? -1) >= index ? spans.pop() : undefined;
      spans.push({ from: joined?.from ?? { index, timeMs }, to: this.#endAfter({ index, timeMs }) });
    }
    return spans;
  }

  /** The jump in revisions between two generations doesn't count as a gap. */
  get gaps(): Gap[] {
    const { spans } = this;
    return spans
      .map(({ to }, at) => ({ after: to, before: spans[at + 1]?.from }))
      .filter(({ after }) => after.index < this.lastOfGeneration(after.index).index);
  }

  /** The first index of the generation that follows the one containing `index`, or Infinity. */
  generationEnd(index: Index): Index {
    return this.generations.find((firstIndex) => firstIndex > index) ?? Infinity;
  }

  /** The last entry that the generation of `index` has archived, restorable or not. */
  lastOfGeneration(index: Index): Moment {
    const endIndex = this.generationEnd(index);
    return [...this.runs, ...this.fullBackups].reduce<Moment>(
      (last, one) => (one.index > last.index && one.index < endIndex ? one : last),
      { index: 0, timeMs: 0 },
    );
  }

  #endAfter({ index, timeMs }: Moment): Moment {
    const run = this.runs.find((one) => one.firstIndex <= index + 1 && one.index > index);
    return { index: run?.index ?? index, timeMs: run?.timeMs ?? timeMs };
  }
}

/** Lists the whole archive: one request to S3 for every 1,000 objects. */
export async function readCatalog(target: Target, call?: TargetCall): Promise<Catalog> {
  const catalog = new Catalog();
  catalog.fullBackups = await listFullBackups(target, call);
  catalog.generations = (await listGenerations(target, call)).firstIndexes;
  const floor = await findFloor(target, catalog, call);
  for await (const segment of listSegments(target, floor.index, call)) catalog.addSegment(segment);
  return catalog;
}

/**
 * Without a stored floor, listing starts this many entries before the oldest full backup. That
 * includes the segments just before the backup, and skips all but one page of delete markers.
 */
const FLOOR_GUESS_ENTRIES = 1000;

/**
 * Finds the floor: the index after which segments are listed. A versioned bucket keeps a delete
 * marker for each deleted segment, and listing a million markers takes minutes, so retention stores
 * how far it has deleted. If no floor is stored, the guess only misses segments that no restore can
 * use.
 */
export async function findFloor(target: Target, { fullBackups }: Catalog, call?: TargetCall) {
  if (!target.mayKeepVersions) return { index: 0, isStored: false };
  const stored = /^\{"index":(\d+)\}/.exec(String(await readObject(target, PRUNED_NAME, call)))?.[1];
  const oldestIndex = fullBackups[0]?.index ?? 0;
  if (stored !== undefined && Number(stored) < Math.max(1, oldestIndex))
    return { index: Number(stored), isStored: true };
  return { index: Math.max(0, oldestIndex - FLOOR_GUESS_ENTRIES), isStored: false };
}

/** A failure is ignored, since retention must work on a target that is full. */
export async function storeFloor(target: Target, index: Index, call?: TargetCall): Promise<void> {
  if (target.mayKeepVersions)
    await target.put(PRUNED_NAME, Buffer.from(`${JSON.stringify({ index })}\n`), call).catch(() => undefined);
}

/** Oldest first. */
export async function listFullBackups(
  target: Target,
  call?: Omit<ListOptions, 'after'>,
): Promise<FullBackup[]> {
  const found: FullBackup[] = [];
  for await (const object of target.list(FULL_FOLDER, call)) {
    const full = parseFullBackup(object);
    if (full !== undefined) found.push(full);
  }
  return found;
}

/** The generations, oldest first, and the names of the probes, which share their folder. */
export async function listGenerations(target: Target, call?: TargetCall) {
  const names: string[] = [];
  for await (const { name } of target.list(GENERATIONS_FOLDER, { signal: call?.signal, namesOnly: true }))
    names.push(name);
  return {
    firstIndexes: names.flatMap((name) => parseGeneration(name) ?? []),
    isForked: names.includes(FORK_NAME),
    probes: names.filter(isProbe),
  };
}

/** The segments that have entries after `afterIndex`, in the order of their last entries. */
export async function* listSegments(
  target: Target,
  afterIndex: Index,
  call?: Omit<ListOptions, 'after'>,
): AsyncGenerator<SegmentObject> {
  let mergedIndex = afterIndex;
  async function* listMerged(): AsyncGenerator<SegmentObject> {
    for await (const segment of listFolder(target, MERGED_FOLDER, mergedIndex, call)) {
      mergedIndex = segment.index;
      yield segment;
    }
  }
  yield* listMerged();
  let lastIndex = mergedIndex;
  for await (const segment of listFolder(target, LOG_FOLDER, mergedIndex, call)) {
    // The missing segments may have moved to `merged/` during the listing.
    if (segment.firstIndex > Math.max(lastIndex, mergedIndex) + 1) yield* listMerged();
    if (segment.index > mergedIndex) yield segment;
    lastIndex = segment.index;
  }
}

/** Like `listSegments`, for only one of the two folders. */
export async function* listFolder(
  target: Target,
  folder: string,
  afterIndex: Index,
  call?: Omit<ListOptions, 'after'>,
): AsyncGenerator<SegmentObject> {
  for await (const object of target.list(folder, { ...call, after: nameAfterSegments(afterIndex, folder) })) {
    const segment = parseSegment(object);
    if (segment !== undefined) yield segment;
  }
}

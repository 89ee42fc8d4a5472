/**
 * Merges old segments, of which a cluster writes 43,200 a day, so that a restore needs fewer
 * requests. A merged segment has the format and the name of any other.
 *
 * Segments move from `log/` to `merged/` in index order, even if they aren't merged with another.
 * Listings of `log/` can therefore start after the end of `merged/`, and skip the delete markers of
 * a versioned bucket. A merged segment is written before its parts are deleted, so a crash leaves
 * at most an overlap.
 */

import type { KeyRing } from '../persistence/encryption/key-ring.js';
import { bytesOfEntries, type Entry, type Index } from '../raft/entry.js';
import { listFolder, type Catalog } from './catalog.js';
import { advanceClock, type EntryClock } from './entry-clock.js';
import { LOG_FOLDER, MERGED_FOLDER, segmentName, type SegmentObject } from './names.js';
import { decodeObject, fetchAhead } from './read-log.js';
import { SEGMENT_BYTES, encodeSegment, identifyEntry, isSameEntry, type Segment } from './segment.js';
import type { Target, TargetCall } from './targets/target.js';

/**
 * A call merges this many segments, and leaves at least as many newer ones, which others may be
 * reading.
 */
const BATCH_SEGMENTS = 1000;
/** A segment of this size gains little from merging, so it is moved without being read. */
const LARGE_BYTES = 1024 * 1024;
const DELETE_OBJECTS_MAX = 100;

export interface MergeOptions extends TargetCall {
  /** The `afterIndex` from the previous call. Undefined for the first call, and after a failure. */
  readonly afterIndex?: Index | undefined;
  readonly keys: KeyRing | undefined;
  readonly batchSegments?: number;
  /** @param bytes the size of the next transfer */
  readonly progress?: (bytes?: number) => void;
  /** Ends the call early, between two objects. */
  readonly shouldPause?: () => boolean;
}

/** Consecutive segments that become one. */
interface Group {
  readonly parts: SegmentObject[];
  /** Undefined if the group's only part is moved unchanged. */
  readonly content: (Segment & { readonly entries: Entry[] }) | undefined;
  /** The last part that added entries. */
  last: SegmentObject;
  /** The clock after the group's last entry. */
  clock: EntryClock | undefined;
  rawBytes: number;
}

/** Merges one batch, and updates the catalog's counts. */
export async function mergeSegments(
  target: Target,
  catalog: Catalog,
  options: MergeOptions,
): Promise<{ readonly afterIndex: Index; readonly hasMore: boolean }> {
  const { batchSegments = BATCH_SEGMENTS, shouldPause } = options;
  const floor = Math.max(0, (catalog.fullBackups[0]?.index ?? 0) - 1);
  let afterIndex = Math.max(floor, options.afterIndex ?? (await findStart(target, floor, options)));
  const listed: SegmentObject[] = [];
  for await (const object of listFolder(target, LOG_FOLDER, afterIndex, options))
    if (listed.push(object) === 2 * batchSegments) break;
  if (listed.length < 2 * batchSegments) return { afterIndex, hasMore: false };
  // Two leaders may have written segments that end with the same entry. A batch never separates
  // them.
  const endIndex = listed[batchSegments]?.index ?? 0;
  const batch = listed.filter(({ index }) => index < endIndex);
  for await (const group of formGroups(target, batch, options)) {
    await writeGroup(target, catalog, group, options);
    afterIndex = group.last.index;
    const hasTwin = batch.findLast(({ index }) => index === afterIndex) !== group.parts.at(-1);
    if (!hasTwin && shouldPause?.() === true) break;
  }
  return { afterIndex, hasMore: batch.length > 0 };
}

/**
 * Starts before the newest merged segment, so that parts left behind by a crash are merged again.
 */
async function findStart(target: Target, floor: Index, options: MergeOptions): Promise<Index> {
  let afterIndex = floor;
  for await (const { firstIndex } of listFolder(target, MERGED_FOLDER, afterIndex, options))
    afterIndex = Math.max(afterIndex, firstIndex - 1);
  return afterIndex;
}

async function* formGroups(
  target: Target,
  batch: readonly SegmentObject[],
  { keys, signal, progress }: MergeOptions,
): AsyncGenerator<Group> {
  const isSmall = ({ bytes }: SegmentObject): boolean => bytes < LARGE_BYTES;
  let group: Group | undefined;
  let previousMs = -Infinity;
  for await (const { object, stored } of fetchAhead(target, batch, { signal, isWanted: isSmall })) {
    progress?.(LARGE_BYTES);
    if (stored === undefined && isSmall(object))
      throw new Error(`${object.name} was deleted in the meantime`);
    // A segment that is damaged or has an unknown key is moved unchanged, since it may still be
    // useful.
    const segment = stored && (await decodeObject(object, stored, keys).catch(() => undefined));
    // Never merges across a backward clock step, since `--at` detects those from the segments'
    // names.
    const isStepBack = object.timeMs < previousMs;
    previousMs = object.timeMs;
    if (
      group?.content !== undefined &&
      object.index === group.last.index &&
      object.firstIndex > group.content.previous.index
    ) {
      group.parts.push(object);
      continue;
    }
    if (group !== undefined && segment !== undefined && !isStepBack && append(group, object, segment))
      continue;
    if (group !== undefined) yield group;
    const content =
      segment === undefined || isStepBack ? undefined : { ...segment, entries: [...segment.entries] };
    const clock = content?.entries.reduce(advanceClock, content.clock);
    group = {
      parts: [object],
      content,
      last: object,
      clock,
      rawBytes: bytesOfEntries(content?.entries ?? []),
    };
  }
  if (group !== undefined) yield group;
}

/** Returns false unless the segment continues the group exactly, and fits. */
function append(group: Group, object: SegmentObject, segment: Segment): boolean {
  const { content, clock } = group;
  const lastEntry = content?.entries.at(-1);
  const rawBytes = group.rawBytes + bytesOfEntries(segment.entries);
  if (content?.clusterId !== segment.clusterId || lastEntry === undefined || rawBytes > SEGMENT_BYTES)
    return false;
  if (!isSameEntry(identifyEntry(lastEntry), segment.previous)) return false;
  if (clock?.timeMs !== segment.clock.timeMs || clock.offsetMs !== segment.clock.offsetMs) return false;
  for (const entry of segment.entries) content.entries.push(entry);
  group.parts.push(object);
  group.last = object;
  group.clock = segment.entries.reduce(advanceClock, clock);
  group.rawBytes = rawBytes;
  return true;
}

async function writeGroup(
  target: Target,
  catalog: Catalog,
  { parts, content, last }: Group,
  { keys, signal, progress }: MergeOptions,
): Promise<void> {
  if (content === undefined || parts.length === 1) {
    progress?.(last.bytes);
    return target.move(last.name, segmentName(last, MERGED_FOLDER), { signal });
  }
  const merged = await encodeSegment(content, keys?.current);
  progress?.(merged.length);
  const name = segmentName({ ...last, firstIndex: content.previous.index + 1 }, MERGED_FOLDER);
  await target.put(name, merged, { signal });
  catalog.segmentCount += 1 - parts.length;
  catalog.segmentBytes += merged.length - parts.reduce((sum, { bytes }) => sum + bytes, 0);
  for (let at = 0; at < parts.length; at += DELETE_OBJECTS_MAX) {
    progress?.();
    await target.delete(
      parts.slice(at, at + DELETE_OBJECTS_MAX).map((part) => part.name),
      { signal },
    );
  }
}

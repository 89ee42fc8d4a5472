/** Reads the archived log, and checks that it is one unbroken history. */

import { setMaxListeners } from 'node:events';
import type { KeyRing } from '../persistence/encryption/key-ring.js';
import type { Entry, Index, Position } from '../raft/entry.js';
import { listSegments } from './catalog.js';
import { advanceClock } from './entry-clock.js';
import { ArchiveError } from './errors.js';
import type { SegmentObject } from './names.js';
import { decodeSegment, identifyEntry, isSameEntry, type EntryId, type Segment } from './segment.js';
import { readObject, type Target, type TargetCall } from './targets/target.js';

export interface TimedEntry extends Entry {
  /** When the leader proposed it, in milliseconds since 1970. */
  readonly timeMs: number;
}

export interface ReadOptions extends TargetCall {
  /** The cluster whose segments are expected. */
  readonly clusterId: string;
  readonly keys: KeyRing | undefined;
}

/** At 100 ms per request, this fetches 640 segments per second. */
const AHEAD_REQUESTS_MAX = 64;
/** Counts stored bytes. One segment is always fetched, even if it is larger. */
const AHEAD_BYTES_MAX = 32 * 1024 * 1024;

export interface FetchOptions extends TargetCall {
  /** Segments for which this returns false are not read. */
  readonly isWanted?: (object: SegmentObject) => boolean;
}

export interface Fetched {
  readonly object: SegmentObject;
  /** Undefined if the segment is missing or not wanted. */
  readonly stored: Buffer | undefined;
}

/** Yields the segments in their order, while it fetches the following ones. */
export async function* fetchAhead(
  target: Target,
  objects: Iterable<SegmentObject> | AsyncIterable<SegmentObject>,
  { signal: outer, isWanted = () => true }: FetchOptions,
): AsyncGenerator<Fetched> {
  const stop = new AbortController();
  const signal = outer === undefined ? stop.signal : AbortSignal.any([outer, stop.signal]);
  setMaxListeners(0, signal);
  const pending: { readonly bytes: number; readonly fetched: Promise<Fetched> }[] = [];
  const fetch = async (object: SegmentObject): Promise<Fetched> => ({
    object,
    stored: isWanted(object) ? await readObject(target, object.name, { signal }) : undefined,
  });
  const isFull = (moreBytes: number): boolean =>
    pending.length === AHEAD_REQUESTS_MAX ||
    pending.reduce((sum, { bytes }) => sum + bytes, moreBytes) > AHEAD_BYTES_MAX;
  try {
    for await (const object of objects) {
      const bytes = isWanted(object) ? object.bytes : 0;
      while (pending.length > 0 && isFull(bytes))
        for (const { fetched } of pending.splice(0, 1)) yield await fetched;
      const fetched = fetch(object);
      // A failure is thrown later, when this segment is due to be yielded.
      fetched.catch(() => undefined);
      pending.push({ bytes, fetched });
    }
    while (pending.length > 0) for (const { fetched } of pending.splice(0, 1)) yield await fetched;
  } finally {
    stop.abort();
  }
}

/**
 * Lists and fetches the segments that end between `afterIndex` and `endIndex`, both exclusive. If a
 * listed segment has vanished, it may have been merged, so the listing restarts there. Some entries
 * may then be yielded twice.
 */
export async function* fetchSegments(
  target: Target,
  afterIndex: Index,
  { endIndex = Infinity, signal, isWanted = () => true }: FetchOptions & { readonly endIndex?: Index },
): AsyncGenerator<Fetched> {
  async function* list(after: Index): AsyncGenerator<SegmentObject> {
    for await (const object of listSegments(target, after, { signal })) {
      if (object.index >= endIndex) return;
      if (isWanted(object)) yield object;
    }
  }
  const vanished = new Set<string>();
  for (let next: Index | undefined = afterIndex; next !== undefined;) {
    const objects = list(next);
    next = undefined;
    for await (const fetched of fetchAhead(target, objects, { signal })) {
      const { name, firstIndex } = fetched.object;
      if (fetched.stored === undefined && !vanished.has(name)) {
        vanished.add(name);
        next = Math.max(afterIndex, firstIndex - 1);
        break;
      }
      yield fetched;
    }
  }
}

/** Verifies checksum and name. Rejects with an ArchiveError. */
export async function decodeObject(
  object: SegmentObject,
  stored: Buffer | undefined,
  keys: KeyRing | undefined,
): Promise<Segment> {
  const { name } = object;
  if (stored === undefined) throw new ArchiveError('damaged', `${name} is missing`);
  const segment = await decodeSegment(name, stored, keys);
  const last = segment.entries.at(-1);
  if (last === undefined || !isSameEntry(last, object) || segment.previous.index + 1 !== object.firstIndex)
    throw new ArchiveError('damaged', `${name} is damaged: its entries do not match its name`);
  return segment;
}

/** Verifies checksum, name and cluster. Rejects with an ArchiveError. */
export async function checkSegment(
  { object, stored }: Fetched,
  { clusterId, keys }: ReadOptions,
): Promise<Segment> {
  const segment = await decodeObject(object, stored, keys);
  if (segment.clusterId === clusterId) return segment;
  throw new ArchiveError(
    'conflict',
    `${object.name} belongs to cluster ${segment.clusterId}, not ${clusterId}`,
  );
}

/** Fetches and verifies one segment. */
export async function readSegment(
  target: Target,
  object: SegmentObject,
  options: ReadOptions,
): Promise<Segment> {
  return checkSegment({ object, stored: await readObject(target, object.name, options) }, options);
}

/**
 * Yields every entry after `from` once, in order, a segment at a time, up to `endIndex` or the
 * end of the archive. At a hole, or at a segment that is damaged or belongs to another history, it
 * throws an ArchiveError; all entries before that have been yielded.
 *
 * @param from the position of a full backup
 */
export async function* readLog(
  target: Target,
  from: Position,
  options: ReadOptions & { readonly endIndex?: Index },
): AsyncGenerator<{ readonly object: SegmentObject; readonly entries: readonly TimedEntry[] }> {
  let last: EntryId = { index: from.index, term: from.term };
  // Thrown only at the end, since another leader's segment may cover the same entries.
  let failure: ArchiveError | undefined;
  for await (const fetched of fetchSegments(target, from.index, options)) {
    const { object } = fetched;
    if (object.index <= last.index) continue;
    if (object.firstIndex > last.index + 1) {
      const missing = `${last.index + 1} to ${object.firstIndex - 1}`;
      failure ??= new ArchiveError('damaged', `revisions ${missing} are missing before ${object.name}`);
      continue;
    }
    try {
      const entries = entriesAfter(last, await checkSegment(fetched, options), object);
      last = entries.slice(-1).map(identifyEntry)[0] ?? last;
      failure = undefined;
      yield { object, entries };
    } catch (error) {
      if (!(error instanceof ArchiveError) || error.fault !== 'damaged') throw error;
      failure ??= error;
    }
  }
  if (failure !== undefined) throw failure;
}

function entriesAfter(last: EntryId, segment: Segment, { name, firstIndex }: SegmentObject): TimedEntry[] {
  const overlapping = segment.entries[last.index - firstIndex];
  if (!isSameEntry(last, overlapping === undefined ? segment.previous : identifyEntry(overlapping)))
    throw new ArchiveError(
      'conflict',
      `${name} belongs to a different history than the preceding revision ${last.index}`,
    );
  let { clock } = segment;
  return segment.entries
    .map((entry) => {
      clock = advanceClock(clock, entry);
      return { ...entry, timeMs: clock.timeMs };
    })
    .slice(last.index + 1 - firstIndex);
}

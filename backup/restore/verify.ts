/** Reads every object of an archive as a restore would, and finds out what can be restored. */

import { findLostGeneration } from '../archive-end.js';
import { listFullBackups, type Span } from '../catalog.js';
import { describeForks } from '../forks.js';
import type { FullBackup, Moment, SegmentObject } from '../names.js';
import { checkSegment, fetchSegments, readLog, type ReadOptions } from '../read-log.js';
import type { Target } from '../targets/target.js';
import type { Index } from '../../raft/entry.js';
import { readSnapshot } from '../../snapshot/read.js';
import { isFaultOfObject, readBackups, readFullBackup, type ArchiveAccess } from './archive-access.js';

export interface Verdict {
  readonly fullBackups: number;
  readonly segments: number;
  /** Oldest first. */
  readonly spans: readonly Span[];
  /** Each names a damaged object, a gap or a fork. */
  readonly problems: readonly string[];
}

/** What the checks of all generations share. */
interface Check {
  readonly access: ArchiveAccess;
  readonly problems: Set<string>;
  /** Records a fault of an object, and throws any other error. */
  readonly note: (error: unknown) => undefined;
  readonly onSegment: () => void;
}

/** Doesn't check `archive.json`, since no restore needs it. */
export async function verifyArchive(access: ArchiveAccess): Promise<Verdict> {
  const catalog = await readBackups(access.target, access.signal);
  const { fullBackups, segmentCount } = catalog;
  const problems = new Set(await describeForks(access.target, { signal: access.signal }));
  let segments = 0;
  const check: Check = {
    access,
    problems,
    note(error) {
      if (!isFaultOfObject(error)) throw error;
      problems.add(error.message);
      return undefined;
    },
    onSegment: () => access.progress('reading the changes', (segments += 1) / segmentCount),
  };
  const spans: Span[] = [];
  for (const endIndex of new Set(fullBackups.map(({ index }) => catalog.generationEnd(index)))) {
    const own = fullBackups.filter(({ index }) => catalog.generationEnd(index) === endIndex);
    const lastIndex = catalog.lastOfGeneration(endIndex - 1).index;
    spans.push(...(await verifyGeneration(check, own, { endIndex, lastIndex })));
  }
  const lost = await findLostGeneration(access.target, access.keys, { signal: access.signal });
  if (lost !== undefined) problems.add(lost.message);
  return { fullBackups: fullBackups.length, segments: segmentCount, spans, problems: [...problems] };
}

/**
 * Verifies the objects of one cluster.
 *
 * @param lastIndex the cluster's last archived entry when the check began
 */
async function verifyGeneration(
  { access, problems, note, onSegment }: Check,
  fullBackups: readonly FullBackup[],
  { endIndex, lastIndex }: { readonly endIndex: Index; readonly lastIndex: Index },
): Promise<Span[]> {
  const { target, keys, signal } = access;
  // The leader may delete a full backup and its segments while they are read.
  const readOldestIndex = async (): Promise<Index> =>
    (await listFullBackups(target, { signal }))[0]?.index ?? 0;
  let clusterId: string | undefined;
  const intact: FullBackup[] = [];
  for (const full of fullBackups) {
    try {
      ({ clusterId } = await readFullBackup(access, full, clusterId, readSnapshot));
      intact.push(full);
    } catch (error) {
      if ((await readOldestIndex()) <= full.index) note(error);
    }
  }
  const spans: Span[] = [];
  if (clusterId === undefined) return spans;
  const options = { clusterId, keys, signal, endIndex };
  for (const full of intact) {
    const reached = spans.at(-1)?.to.index;
    if (reached !== undefined && full.index <= reached) continue;
    const { to, failure } = await followLog(target, full, options, onSegment);
    if (failure !== undefined && (await readOldestIndex()) > full.index) continue;
    if (reached !== undefined) problems.add(`there is a gap between revisions ${reached} and ${full.index}`);
    if (failure !== undefined) note(failure);
    spans.push({ from: { index: full.index, timeMs: full.timeMs }, to });
  }
  // Also checks segments that no intact full backup leads to, since a repair would make them
  // usable.
  const isWanted = ({ index }: SegmentObject): boolean =>
    !spans.some(({ from, to }) => from.index < index && index <= to.index);
  const afterIndex = Math.max(fullBackups[0]?.index ?? 0, await readOldestIndex());
  for await (const fetched of fetchSegments(target, afterIndex, {
    signal,
    isWanted,
    endIndex: lastIndex + 1,
  }))
    await checkSegment(fetched, options).catch(note);
  return spans;
}

/** Resolves with the newest moment that can be reached from the full backup. */
async function followLog(
  target: Target,
  full: FullBackup,
  options: ReadOptions,
  onSegment: () => void,
): Promise<{ readonly to: Moment; readonly failure?: unknown }> {
  let to: Moment = { index: full.index, timeMs: full.timeMs };
  try {
    for await (const { object } of readLog(target, full, options)) {
      to = { index: object.index, timeMs: object.timeMs };
      onSegment();
    }
    return { to };
  } catch (failure) {
    return { to, failure };
  }
}

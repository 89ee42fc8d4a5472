/**
 * A new cluster takes over a lost cluster's archive by beginning a generation. If the old cluster
 * ever reads the target again, it finds that generation and stops.
 */

import type { Index } from '../raft/entry.js';
import type { ArchiveEnd } from './archive-end.js';
import { listGenerations } from './catalog.js';
import { beginGeneration, readGeneration, type Generation, type Owner } from './ownership.js';
import type { Target, TargetCall } from './targets/target.js';

/**
 * Revisions jump by at least this, which is assumed to exceed the lost cluster's unarchived
 * revisions.
 */
const JUMP_MIN = 100_000_000;
/**
 * A generation begins at a multiple of this, so that competing clusters try to create the same
 * object.
 */
const JUMP_STEP = 10_000_000;
/** How many ids of earlier clusters a generation lists. */
const REPLACED_MAX = 100;

export interface Takeover {
  readonly own: Owner;
  readonly end: ArchiveEnd;
  /** The cluster and the highest revision of the backup that is restored. */
  readonly source: { readonly clusterId: string; readonly index: Index };
}

/**
 * Resolves with the first index of the cluster's generation, or with undefined if another cluster
 * has taken over since `end` was read. All nodes of the cluster get the same generation, because it
 * is only created if absent, and its index is derived from the previous generation.
 */
export async function takeOverArchive(
  target: Target,
  { own, end, source }: Takeover,
  call?: TargetCall,
): Promise<Index | undefined> {
  const later: Generation[] = [];
  for (const firstIndex of (await listGenerations(target, call)).firstIndexes)
    if (firstIndex > end.index) later.push(await readGeneration(target, firstIndex, call));
  const begun = later.find(({ clusterId }) => clusterId === own.clusterId);
  if (begun !== undefined) return begun.firstIndex;
  const previous = later.at(-1) ?? end.owner;
  if (previous?.clusterId !== end.owner?.clusterId) return undefined;
  const highest = Math.max(end.index, source.index, previous?.firstIndex ?? 0);
  const firstIndex = Math.ceil((highest + JUMP_MIN) / JUMP_STEP) * JUMP_STEP;
  const ids = [previous?.clusterId ?? [], source.clusterId, previous?.replaces ?? []].flat();
  const replaces = [...new Set(ids)].slice(0, REPLACED_MAX);
  const generation = await beginGeneration(target, { ...own, firstIndex, after: end.index, replaces }, call);
  return generation.clusterId === own.clusterId ? firstIndex : undefined;
}

/** Finds an archive's last revision and its owner, and detects whether later writes were lost. */

import { isClientCommand } from './client-commands.js';
import type { KeyRing } from '../persistence/encryption/key-ring.js';
import type { Index } from '../raft/entry.js';
import { listFullBackups, listGenerations, listSegments } from './catalog.js';
import { readOwnerRecord, type OwnerRecord } from './owner-record.js';
import { readIntactMarker, readNewestGeneration, type Owner } from './ownership.js';
import { decodeObject, fetchSegments } from './read-log.js';
import type { Target, TargetCall } from './targets/target.js';

export interface ArchiveEnd {
  /** The revision to restore. */
  readonly index: Index;
  readonly hasFullBackup: boolean;
  /** True if there is no full backup because the cluster ended before it had any data or client. */
  readonly isUnused?: boolean;
  readonly owner: Owner | undefined;
  /** The owner's members, or an empty list if the owner has not recorded them. */
  readonly members: OwnerRecord['members'];
  /** The owner has stopped cleanly, and has written nothing since. */
  readonly isClosed: boolean;
  /** Describes the loss if the newest writes were archived, but can no longer be restored. */
  readonly loss: string | undefined;
}

/** Resolves with undefined if the target is reachable, but holds no archive. */
export async function readArchiveEnd(
  target: Target,
  keys: KeyRing | undefined,
  call?: TargetCall,
): Promise<ArchiveEnd | undefined> {
  const generation = await readNewestGeneration(target, call);
  const owner = generation ?? (await readIntactMarker(target, call));
  const firstIndex = generation?.firstIndex ?? 0;
  // Read before the listings, so that they include every object that the record refers to.
  const stored = await readOwnerRecord(target, firstIndex, call);
  const record = owner === undefined || stored?.clusterId === owner.clusterId ? stored : undefined;
  const full = (await listFullBackups(target, call)).at(-1);
  let lastIndex = full?.index ?? 0;
  for await (const segment of listSegments(target, lastIndex, { ...call, namesOnly: true }))
    lastIndex = segment.index;
  if (owner === undefined && lastIndex === 0) return undefined;

  const lacksBase = full !== undefined && full.index < firstIndex;
  const lost = lacksBase ? await findLostGeneration(target, keys, call) : undefined;
  const isUnused =
    full === undefined &&
    owner?.beganEmpty === true &&
    !(await hasServed(target, { firstIndex, endIndex: Infinity, keys }, call));
  // An interrupted takeover has already chosen the revision. Nodes that resume it must use the
  // same.
  const resumed = isUnused || (lacksBase && lost?.firstIndex !== firstIndex) ? generation?.after : undefined;
  const closedAt = record?.closedAt ?? -1;
  const cut = `its cluster closed it at revision ${closedAt}, but it ends at revision ${lastIndex}`;
  const named = owner ?? record;
  return {
    index: resumed ?? Math.max(lastIndex, firstIndex),
    hasFullBackup: full !== undefined,
    ...(isUnused && { isUnused }),
    owner: named && { ...named, clusterName: record?.clusterName ?? named.clusterName },
    members: record?.members ?? [],
    isClosed: closedAt >= lastIndex,
    loss: lost?.message ?? (!lacksBase && closedAt > lastIndex ? cut : undefined),
  };
}

/**
 * Finds the newest generation that served clients, but has no full backup left. A generation that
 * ended before its first full backup never served a client, so nothing is lost with it.
 */
export async function findLostGeneration(
  target: Target,
  keys: KeyRing | undefined,
  call?: TargetCall,
): Promise<{ readonly firstIndex: Index; readonly message: string } | undefined> {
  const lacksBase = async (firstIndex: Index): Promise<boolean> =>
    ((await listFullBackups(target, call)).at(-1)?.index ?? 0) < firstIndex;
  let endIndex = Infinity;
  for (const firstIndex of (await listGenerations(target, call)).firstIndexes.toReversed()) {
    if (!(await lacksBase(firstIndex))) return undefined;
    // Checks twice, since a running cluster may have written its first full backup meanwhile.
    if ((await hasServed(target, { firstIndex, endIndex, keys }, call)) && (await lacksBase(firstIndex))) {
      const message = `the archive generation that starts at revision ${firstIndex} has lost its full backups, so its writes can't be restored; put one of them back in full/`;
      return { firstIndex, message };
    }
    endIndex = firstIndex;
  }
  return undefined;
}

/** Whether the generation served clients. An unreadable segment counts as proof that it did. */
async function hasServed(
  target: Target,
  { firstIndex, endIndex, keys }: { firstIndex: Index; endIndex: Index; keys: KeyRing | undefined },
  call?: TargetCall,
): Promise<boolean> {
  if ((await readOwnerRecord(target, firstIndex, call))?.hasFullBackup === true) return true;
  for await (const { object, stored } of fetchSegments(target, firstIndex, { ...call, endIndex })) {
    const segment = await decodeObject(object, stored, keys).catch(() => undefined);
    if (segment === undefined || segment.entries.some(isClientCommand)) return true;
  }
  return false;
}

/**
 * Tracks which cluster owns an archive. The first cluster writes its id into the marker
 * (`archive.json`). A cluster that is restored from the archive and keeps writing to it begins a
 * generation, like a PostgreSQL timeline: its objects are in the same folders, at higher indexes.
 * The newest generation owns the archive. Its cluster copies the generation into the marker, so
 * that the archive survives the loss of either object.
 */

import { z } from 'zod';
import type { KeyRing } from '../persistence/encryption/key-ring.js';
import { jsonOf } from '../persistence/files.js';
import type { Index } from '../raft/entry.js';
import { listFullBackups, listGenerations, listSegments } from './catalog.js';
import { ArchiveError } from './errors.js';
import { MARKER_NAME, generationName, type SegmentObject } from './names.js';
import { decodeSegment } from './segment.js';
import { readObject, type Target, type TargetCall } from './targets/target.js';

const FORMAT = 1;
const OWNER = z.object({
  format: z.int(),
  clusterId: z.string().max(200),
  clusterName: z.string().max(200),
  /** In a generation: the ids of the clusters before it, newest first. */
  replaces: z.array(z.string().max(200)).optional(),
  /** In a generation: the index at which the archive ended before it. */
  after: z.int().optional(),
  /** The cluster started without data, and serves no client before its first full backup. */
  beganEmpty: z.boolean().optional(),
  /**
   * Set in a marker that copies a generation. Releases before 0.5.0 copy only the id and the name.
   */
  firstIndex: z.int().optional(),
});

export type Owner = Omit<z.infer<typeof OWNER>, 'format'>;

export interface Generation extends Owner {
  /** The index at which the generation's cluster started. */
  readonly firstIndex: Index;
}

/** This cluster was replaced by a cluster that was restored from the archive. */
export class ReplacedError extends ArchiveError {
  constructor({ location }: Target, { clusterId, firstIndex }: Generation) {
    super(
      'conflict',
      `cluster ${clusterId} was restored from ${location} and replaced this cluster at revision ${firstIndex}`,
    );
  }
}

/** Resolves with undefined if the target has no marker. */
export function readMarker(target: Target, call?: TargetCall): Promise<Owner | undefined> {
  return readOwner(target, MARKER_NAME, call);
}

/** Like `readMarker`, but treats a damaged marker as missing. */
export function readIntactMarker(target: Target, call?: TargetCall): Promise<Owner | undefined> {
  return readIntact(target, MARKER_NAME, call);
}

function readIntact(target: Target, name: string, call?: TargetCall): Promise<Owner | undefined> {
  return readOwner(target, name, call).catch((error: unknown) => {
    if (error instanceof ArchiveError && error.fault === 'damaged') return undefined;
    throw error;
  });
}

/** Resolves with undefined if only one cluster has ever owned the archive. */
export async function readNewestGeneration(
  target: Target,
  call?: TargetCall,
): Promise<Generation | undefined> {
  const firstIndex = (await listGenerations(target, call)).firstIndexes.at(-1);
  const marker = await readIntactMarker(target, call);
  if (marker?.firstIndex !== undefined && marker.firstIndex > (firstIndex ?? 0))
    return { ...marker, firstIndex: marker.firstIndex };
  return firstIndex === undefined ? undefined : readGeneration(target, firstIndex, call);
}

export async function readGeneration(
  target: Target,
  firstIndex: Index,
  call?: TargetCall,
): Promise<Generation> {
  const owner = await readOwner(target, generationName(firstIndex), call).catch((error: unknown) => {
    if (error instanceof ArchiveError && error.fault === 'damaged') return readCopy(target, firstIndex, call);
    throw error;
  });
  if (owner === undefined) throw notReturned(target);
  return { ...owner, firstIndex };
}

/**
 * Reads a damaged generation's copy from the marker. A cluster writes the marker before its first
 * segment, so a marker without `firstIndex` belongs to this generation if it has any segment.
 */
async function readCopy(target: Target, firstIndex: Index, call?: TargetCall): Promise<Owner> {
  const isUsed = (await listSegments(target, firstIndex, call).next()).done !== true;
  const marker = await readIntactMarker(target, call);
  if (marker !== undefined && (marker.firstIndex === undefined ? isUsed : marker.firstIndex === firstIndex))
    return marker;
  const remedy = isUsed
    ? `${MARKER_NAME} has no copy of it; put the file back, or set a different backups.to (if the nodes have no data, run "kv restore --from" first)`
    : "its cluster never served any clients; stop that cluster's nodes, empty their data directories, and then delete the file";
  throw new ArchiveError(
    'damaged',
    `${generationName(firstIndex)} in ${target.location} is damaged, and ${remedy}`,
  );
}

/**
 * If two clusters begin the same generation, only one succeeds. Resolves with the winner's record.
 */
export async function beginGeneration(
  target: Target,
  { firstIndex, ...owner }: Generation,
  call?: TargetCall,
): Promise<Generation> {
  await target.putIfAbsent(generationName(firstIndex), encodeOwner(owner), call);
  return readGeneration(target, firstIndex, call);
}

/**
 * Throws if a previously used target looks unmounted. A new archive in the bare mount point would
 * fill the local disk, and be hidden when the volume returns.
 */
export async function checkMounted(target: Target, call?: TargetCall): Promise<void> {
  if (!target.canBeUnmounted || (await readMarker(target, call)) !== undefined) return;
  if ((await listSegments(target, 0, call).next()).done !== true) return;
  const remedy = 'mount it again, or set a new backups.to on every node';
  throw new ArchiveError('unavailable', `the archive is no longer in ${target.location}; ${remedy}`);
}

export interface ClaimOptions extends TargetCall {
  /** Whether this cluster has written to the target before. */
  readonly wasUsed?: boolean;
  readonly keys?: KeyRing | undefined;
}

/**
 * Marks the target as this cluster's archive, unless it belongs to another cluster. Resolves with
 * the first index of the cluster's generation, or with 0 if it has none.
 *
 * @throws ArchiveError `conflict`
 */
export async function claimTarget(target: Target, own: Owner, options: ClaimOptions = {}): Promise<Index> {
  const call = { signal: options.signal };
  const generation = await readNewestGeneration(target, call);
  if (generation !== undefined) {
    if (generation.replaces?.includes(own.clusterId) === true) throw new ReplacedError(target, generation);
    checkOwner(target, generation, own);
    const { firstIndex, ...owner } = generation;
    if ((await readIntactMarker(target, call))?.firstIndex !== firstIndex)
      await target.put(MARKER_NAME, encodeOwner(generation), call);
    if ((await readIntact(target, generationName(firstIndex), call)) === undefined)
      await target.put(generationName(firstIndex), encodeOwner(owner), call);
    return firstIndex;
  }
  let marker = await readMarker(target, call);
  if (marker === undefined) {
    await checkObjects(target, own, options);
    await target.putIfAbsent(MARKER_NAME, encodeOwner(own), call);
    marker = await readMarker(target, call);
  }
  if (marker === undefined) throw notReturned(target);
  checkOwner(target, marker, own);
  return 0;
}

/**
 * Checks who wrote the objects of an archive that has no marker. The marker is the oldest object,
 * so a bucket's lifecycle rule deletes it first.
 */
async function checkObjects(target: Target, own: Owner, { wasUsed, keys, signal }: ClaimOptions) {
  const full = (await listFullBackups(target, { signal })).at(-1);
  let newest: SegmentObject | undefined;
  const afterIndex = Math.max(0, (full?.index ?? 0) - 1);
  for await (const segment of listSegments(target, afterIndex, { signal, namesOnly: true })) newest = segment;
  if (full === undefined && newest === undefined) return;
  const stored = newest && (await readObject(target, newest.name, { signal }));
  const segment = stored && (await decodeSegment('', stored, keys).catch(() => undefined));
  if (segment === undefined ? wasUsed === true : segment.clusterId === own.clusterId) return;
  throw conflict(target, segment === undefined ? 'another cluster' : `cluster ${segment.clusterId}`, own);
}

function checkOwner(target: Target, { clusterId, clusterName }: Owner, own: Owner): void {
  if (clusterId !== own.clusterId) throw conflict(target, `cluster ${clusterName} (${clusterId})`, own);
}

function conflict({ location }: Target, owner: string, { clusterId }: Owner): ArchiveError {
  const message = `${location} holds the archive of ${owner}, but this is cluster ${clusterId}`;
  return new ArchiveError('conflict', message);
}

function notReturned({ location }: Target): ArchiveError {
  return new ArchiveError('unavailable', `${location} did not return the data that was written to it`);
}

function encodeOwner(owner: Owner): Buffer {
  return Buffer.from(`${JSON.stringify({ format: FORMAT, ...owner })}\n`);
}

async function readOwner(target: Target, name: string, call?: TargetCall): Promise<Owner | undefined> {
  const stored = await readObject(target, name, call);
  if (stored === undefined) return undefined;
  const parsed = OWNER.safeParse(jsonOf(stored.toString()));
  if (!parsed.success) {
    const remedy = 'delete it so that its cluster writes it again';
    throw new ArchiveError('damaged', `${name} in ${target.location} is damaged; ${remedy}`);
  }
  const { format, ...owner } = parsed.data;
  if (format === FORMAT) return owner;
  throw new ArchiveError(
    'unsupported',
    `the archive in ${target.location} has format ${format}, which needs a later release; use that release`,
  );
}

/** `cluster.acceptCopy`: how an operator lets a copied data directory go on as the original. */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readOwnerRecord } from '../../../backup/owner-record.js';
import { readNewestGeneration } from '../../../backup/ownership.js';
import { openTarget } from '../../../backup/targets/open-target.js';
import type { Config } from '../../../configs/config.js';
import { markAsOriginal } from '../../../persistence/directory/copy-detection.js';
import { writeStartNotes, type StartNotes } from '../../../persistence/directory/start-notes.js';
import type { DiskRule } from '../decision/decide-start.js';
import type { DiskSurvey } from '../decision/disk-survey.js';
import type { StartOptions } from '../options.js';

/** Generous, since a copy that can't read its archive waits for an operator. */
const ARCHIVE_READ_MS = 30_000;

/**
 * Resolves with the value of `cluster.acceptCopy` for this copy. The value is random, so it matches
 * no later copy. A value that was set but refused is replaced, or it would take effect as soon as
 * the original is down for a restart.
 */
export async function noteCopy(
  { raft }: Config,
  { evidence }: DiskSurvey,
  notes: StartNotes,
): Promise<string> {
  const unused = evidence.isAccepted ? undefined : notes.copyId;
  const copyId = unused ?? `${raft.nodeID}@${randomBytes(4).toString('hex')}`;
  const hasSeenOriginal = (evidence.move?.original ?? 'silent') !== 'silent';
  await writeStartNotes(raft.dataDir, { copyId, hasSeenOriginal });
  return copyId;
}

/** See `DiskEvidence.archiveUse`. A node that stops cleanly closes its archive. */
export async function findArchiveUse(
  { config: { backups }, logger }: StartOptions,
  clusterId: string,
): Promise<string | undefined> {
  if (backups.to === '') return undefined;
  const target = await openTarget(backups, () => backups.s3);
  const call = { signal: AbortSignal.timeout(ARCHIVE_READ_MS) };
  try {
    const generation = await readNewestGeneration(target, call);
    const record = await readOwnerRecord(target, generation?.firstIndex ?? 0, call);
    return record?.clusterId === clusterId && record.closedAt === undefined
      ? 'the original has not closed the archive'
      : undefined;
  } catch (error) {
    // The node creates a new directory by itself.
    if (target.canBeUnmounted && !existsSync(target.location)) return undefined;
    logger.warn({ err: error }, `${target.location} can't be read`);
    return "backups.to can't be read; restart this node once it is readable";
  } finally {
    target.close();
  }
}

export function describeCopy(rule: DiskRule, { evidence, movedFrom }: DiskSurvey, copyId: string): string {
  const accept = `start this node with cluster.acceptCopy: ${copyId}`;
  const condition =
    'Only if every node was stopped before it was copied, and none of the originals will ever run again';
  if (rule === 'copy-shares-archive')
    return `the data directory is a copy, and the original node may still be writing to the archive (${evidence.archiveUse ?? ''}). Set a different backups.to on this node, or remove the setting. If the original is permanently gone, ${accept}`;
  if (rule === 'rejoin-copied')
    return `the data directory is a copy and may be missing votes and log entries that the original has, so this node is looking for the cluster to rejoin. ${condition}: remove birthmark.json from each copy, or ${accept}`;
  if (rule === 'move-unconfirmed')
    return `the data directory was last used by the node at ${movedFrom?.raft ?? ''} and may be an outdated snapshot, so this node has not joined yet: ${evidence.move?.doubt ?? ''}. It keeps asking the other members, and will rejoin automatically if they can replace it. ${condition}, or if this is the original disk at a new address: ${accept}`;
  const state = evidence.move?.original === 'running' ? 'is running' : 'may still exist';
  const cause = `the data directory was last used by the node at ${movedFrom?.raft ?? ''}, which ${state}`;
  return evidence.move?.shares === 'archive'
    ? `${cause} and may be using the same archive. If that node is permanently gone or has a different backups.to, ${accept}`
    : `${cause}, so this node has not joined. To create a separate cluster, use --force-new-cluster on one copy and --rejoin on the others. ${condition}, or if this is the original disk at a new address: ${accept}`;
}

export async function adoptCopy({ config: { raft }, logger }: StartOptions, rule: DiskRule): Promise<void> {
  const { dataDir } = raft;
  const why =
    rule === 'copy-accepted' ? 'cluster.acceptCopy allows it' : 'it is the only member of its cluster';
  logger.warn({ dataDir }, `the data directory is a copy; this node is using it anyway, because ${why}`);
  await markAsOriginal(dataDir);
  // The log keeps the old address until the cluster has a leader, which may take several starts.
  await writeStartNotes(dataDir, { acceptedAt: raft.advertisedAddr });
}

/**
 * How far the revisions of a restored cluster start above those of its backup. The jump grows with
 * the age of the backup, faster than a cluster uses revisions, so it passes both the old cluster
 * and earlier restores of the same backup. A fixed margin on top would add up over a chain of
 * restores, and put an older backup below the clusters that descend from it.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { indexOfRevision } from '../../../state-machine/kv/layout/etcd-revision.js';
import type { Member } from '../../../membership/configuration.js';
import { newestCreationMs } from '../../../persistence/directory/incarnation.js';
import { StorageError } from '../../../persistence/errors.js';
import { ifExists } from '../../../persistence/files.js';
import type { BackupContent } from './restore-backup.js';

/** Holds the value of `kv restore --bump-revision`, if it was given. */
export const BUMP_FILE = 'restore.snap.bump';

/** The average rate of log entries that no cluster is assumed to exceed: 30,000 per second. */
const REVISIONS_PER_MS = 30;
/** The jump of earlier releases, which a restore together with one of them must match. */
const FIXED_JUMP = 1_000_000_000_000;
const REVISION_MAX = indexOfRevision(Number.MAX_SAFE_INTEGER);
const RESTORE_AGAIN = 'delete the data directories and run "kv restore" again';

/** The jump that the operator has chosen, if any. */
export async function readBump(dataDir: string): Promise<number | undefined> {
  const text = await ifExists(readFile(path.join(dataDir, BUMP_FILE), 'utf8'));
  if (text === undefined) return undefined;
  if (!/^[1-9]\d{0,12}\n$/.test(text)) throw new Error(`${BUMP_FILE} in the same directory is damaged`);
  return Number(text);
}

/**
 * The revision at which the new cluster starts. Every node restores by itself, so this depends only
 * on what the cluster id covers: the backup, its bump, and the incarnations of the first members.
 *
 * @throws StorageError `unusable` if the clocks contradict each other, or the result is too high
 */
export function calculateFirstRevision(backup: BackupContent, members: readonly Member[]): number {
  const { index } = backup.verified.header.applied;
  const first = backup.firstIndex ?? index + (backup.bump ?? calculateJump(backup, members));
  // A backup that already exceeds the limit is accepted, since the jump makes nothing worse.
  if (index <= REVISION_MAX && first > REVISION_MAX)
    throw refusal(
      backup,
      `revisions would start at ${first}, but etcd API revisions are only exact up to revision ${REVISION_MAX}; ${RESTORE_AGAIN} with a smaller jump (--bump-revision), or move the keys to an empty cluster with "kv export" and "kv import"`,
    );
  return first;
}

function calculateJump(backup: BackupContent, members: readonly Member[]): number {
  const restoredAtMs = newestCreationMs(members);
  if (restoredAtMs === undefined) return FIXED_JUMP;
  const { createdAtMs } = backup.verified.header;
  if (restoredAtMs <= createdAtMs)
    throw refusal(
      backup,
      `it was taken at ${new Date(createdAtMs).toISOString()}, but the new nodes first started at ${new Date(restoredAtMs).toISOString()}, so a clock is wrong and revisions could repeat; correct the clocks, ${RESTORE_AGAIN} (with --bump-revision if the backup's timestamp is wrong)`,
    );
  return (restoredAtMs - createdAtMs) * REVISIONS_PER_MS;
}

function refusal({ file }: BackupContent, why: string): StorageError {
  return new StorageError('unusable', `${path.resolve(file)} cannot be restored: ${why}`);
}

/**
 * If two clusters run on copies of the same data, only one of them keeps writing to the archive,
 * and it may be the copy. The archive then looks intact, so the other cluster records the fork by
 * writing an empty object.
 */

import { listGenerations } from './catalog.js';
import { ArchiveError } from './errors.js';
import { FORK_NAME } from './names.js';
import type { Target, TargetCall } from './targets/target.js';

/** The archive has another history of this cluster. */
export class ForkError extends ArchiveError {
  constructor(message: string) {
    super('conflict', message);
  }
}

export async function recordFork(target: Target, call: TargetCall): Promise<void> {
  if (!(await listGenerations(target, call)).isForked)
    await target.putIfAbsent(FORK_NAME, Buffer.alloc(0), call);
}

/** Returns a warning if a fork was recorded, and otherwise an empty list. */
export async function describeForks(target: Target, call: TargetCall): Promise<string[]> {
  if (!(await listGenerations(target, call)).isForked) return [];
  return [
    `two clusters with copies of the same data wrote to this archive, and the writes of the cluster that reports the backup-conflict alarm are missing; stop that cluster or set a different backups.to on it, and then delete ${FORK_NAME}`,
  ];
}

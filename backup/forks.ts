/**
 * Of two clusters that run on copies of the same data, only one keeps the archive, and that may be
 * the copy. No object of it is damaged then, so the other cluster leaves an empty one as a sign.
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

/** Empty if there is no such sign. */
export async function describeForks(target: Target, call: TargetCall): Promise<string[]> {
  if (!(await listGenerations(target, call)).isForked) return [];
  return [
    `two clusters with copies of the same data wrote to this archive, and the writes of the cluster that reports the backup-conflict alarm are missing; stop that cluster or set a different backups.to on it, and then delete ${FORK_NAME}`,
  ];
}

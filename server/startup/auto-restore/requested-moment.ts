/** `recovery.restoreAt`: the moment that `backups.restore` goes back to, in place of the newest. */

import { listFullBackups, listGenerations } from '../../../backup/catalog.js';
import type { Target } from '../../../backup/targets/target.js';
import type { Config } from '../../../configs/config.js';
import { isRecoveryDue } from '../data/requested-recovery.js';

export interface RequestedMoment {
  readonly timeMs: number;
  readonly requestedMs: number;
}

/** Undefined without a request, or if it has expired. */
export function readRequestedMoment(config: Config, nowMs: number): RequestedMoment | undefined {
  const { restoreAt, requestedAt } = config.recovery;
  if (restoreAt === '' || !isRecoveryDue(config, nowMs)) return undefined;
  return { timeMs: Date.parse(restoreAt), requestedMs: Date.parse(requestedAt) };
}

/**
 * Whether a cluster was already restored since the request. Restoring again would drop that
 * cluster's writes. Only the archive can tell, since the disks are empty again.
 */
export async function isFulfilled(
  { requestedMs }: RequestedMoment,
  target: Target,
  signal: AbortSignal,
): Promise<boolean> {
  const { firstIndexes } = await listGenerations(target, { signal });
  const fullBackups = await listFullBackups(target, { signal });
  return firstIndexes.some(
    (first) => (fullBackups.find(({ index }) => index >= first)?.timeMs ?? 0) >= requestedMs,
  );
}

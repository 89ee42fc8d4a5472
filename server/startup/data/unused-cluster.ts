/**
 * Detects a cluster of one node that was never used, which the node may leave for another cluster.
 * One that was used does not count, even if it is empty again: another cluster starts new revisions
 * and sessions, which would break clients that use them for fencing.
 */

import { isClientCommand } from '../../../backup/client-commands.js';
import type { Storage } from '../../../persistence/storage.js';
import { isClusterOfOne } from '../../../membership/configuration.js';
import { isEmptyState } from '../../../store/snapshots.js';

/** Whether the directory contains only such a cluster. */
export async function isUnusedCluster({ identity, log, state, logCheck }: Storage): Promise<boolean> {
  // Entries that are missing in the log may have been acknowledged.
  if (logCheck.kind !== 'intact') return false;
  const { configurations, lastIndex, tail } = log.recovered;
  const latest = configurations.at(-1)?.configuration;
  if (latest === undefined || !isClusterOfOne(latest, identity.nodeId)) return false;
  const appliedIndex = state.recovered.index;
  const unapplied = tail.filter(({ index }) => index > appliedIndex);
  if (unapplied.length < lastIndex - appliedIndex || unapplied.some(isClientCommand)) return false;
  return isEmptyState(state);
}

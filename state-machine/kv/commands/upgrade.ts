/** `upgrade`: the migration from any older format, which all nodes apply at the same entry. */

import { splitSharedRow } from '../keys/quotas.js';
import { KEY_MIGRATION } from '../large-entries/key-migration.js';
import { setWallClock } from '../layout/corrections.js';
import { REVISION_ROW, etcdRevisionOf, readPosition } from '../layout/etcd-revision.js';
import { HISTORY_COUNT_ROW, VERSIONS_SINCE_ROW } from '../layout/floor.js';
import type { Reading } from '../reading.js';
import { HISTORY_TRIMMED_ROW, KEY_COUNT_ROW, encodeCount } from '../rows.js';
import { supports, type StateFeature } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import type { UpgradeCommand, StoreResult } from './command.js';

/** Needs `REVISION_ROW`. A feature that is not named here needs no change of the rows. */
export function* applyUpgrade(
  set: WorkingSet,
  { format, wallClockOffsetMs }: UpgradeCommand,
): Reading<StoreResult> {
  const before = set.format;
  const brings = (feature: StateFeature): boolean => supports(format, feature) && !supports(before, feature);
  if (brings('wallClock') && wallClockOffsetMs !== undefined)
    setWallClock(set, { offsetMs: wallClockOffsetMs });
  if (brings('versionRows')) beginVersions(set);
  set.raiseFormat(format);
  if (brings('quotaRows')) splitSharedRow(set);
  if (brings('byteOrder') && set.getCounter(KEY_COUNT_ROW) > 0) set.tasks.push(...KEY_MIGRATION);
  yield* set.hooks.afterUpgrade(before);
  return { status: 'upgraded', format: set.format };
}

function beginVersions(set: WorkingSet): void {
  set.keepPrevious();
  const newest = set.get(REVISION_ROW);
  const isUnused = [KEY_COUNT_ROW, HISTORY_COUNT_ROW, HISTORY_TRIMMED_ROW].every(
    (row) => set.get(row) === undefined,
  );
  if (isUnused) return;
  // A state of format 1 has not recorded its newest change.
  const since = newest === undefined ? { revision: set.revision, commandIndex: 0 } : readPosition(newest, 0);
  set.putUnchained(VERSIONS_SINCE_ROW, encodeCount(etcdRevisionOf(since)));
}

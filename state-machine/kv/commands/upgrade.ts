/** `upgrade`: the migration from any older format, which all nodes apply at the same entry. */

import { splitSharedRow } from '../keys/quotas.js';
import { KEY_MIGRATION } from '../large-entries/key-migration.js';
import { setWallClock } from '../layout/corrections.js';
import { REVISION_ROW, etcdRevisionOf, readPosition } from '../layout/etcd-revision.js';
import { HISTORY_COUNT_ROW, VERSIONS_SINCE_ROW } from '../layout/floor.js';
import type { RowReads } from '../row-reads.js';
import { HISTORY_TRIMMED_ROW, KEY_COUNT_ROW, encodeCount } from '../rows.js';
import { supports, type StateFeature } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import type { UpgradeCommand, StoreResult } from './command.js';

/** Requires `REVISION_ROW` in the working set. Features not named here need no migration. */
export function* applyUpgrade(
  workingSet: WorkingSet,
  { format, wallClockOffsetMs }: UpgradeCommand,
): RowReads<StoreResult> {
  const before = workingSet.format;
  const brings = (feature: StateFeature): boolean => supports(format, feature) && !supports(before, feature);
  if (brings('wallClock') && wallClockOffsetMs !== undefined)
    setWallClock(workingSet, { offsetMs: wallClockOffsetMs });
  if (brings('versionRows')) beginVersions(workingSet);
  workingSet.raiseFormat(format);
  if (brings('quotaRows')) splitSharedRow(workingSet);
  if (brings('byteOrder') && workingSet.getCounter(KEY_COUNT_ROW) > 0)
    workingSet.tasks.push(...KEY_MIGRATION);
  yield* workingSet.hooks.afterUpgrade(before);
  return { status: 'upgraded', format: workingSet.format };
}

function beginVersions(workingSet: WorkingSet): void {
  workingSet.keepPrevious();
  const newest = workingSet.get(REVISION_ROW);
  const isUnused = [KEY_COUNT_ROW, HISTORY_COUNT_ROW, HISTORY_TRIMMED_ROW].every(
    (row) => workingSet.get(row) === undefined,
  );
  if (isUnused) return;
  // A state of format 1 has not recorded its newest change.
  const since =
    newest === undefined ? { revision: workingSet.revision, commandIndex: 0 } : readPosition(newest, 0);
  workingSet.putUnchained(VERSIONS_SINCE_ROW, encodeCount(etcdRevisionOf(since)));
}

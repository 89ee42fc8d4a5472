/** Removes the rows of pending deletes, and adds their changes to the history. */

import { appendChanges } from '../history.js';
import type { RemovalResult } from '../keys/expiry.js';
import { attachedRowsIn, keyRowOfAttached } from '../keys/leases.js';
import { fetchKeys, keepKey, scanRows } from '../keys/reads.js';
import { countKeysOfStep } from '../kept/step-size.js';
import type { PendingDelete } from '../layout/pending-deletes.js';
import { blobRowOf, decodeHeader } from '../layout/records.js';
import type { KeyChange } from '../layout/version-rows.js';
import type { RowReads } from '../row-reads.js';
import { HISTORY_TRIMMED_ROW, decodeCount, type Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** Removes the next rows of the pending delete of that revision. */
export interface PurgeCommand {
  readonly op: 'purge';
  readonly revision: number;
  readonly rowsMax: number;
}

/** A purge ends once its rows reach this size. The value is part of the state format. */
const PURGE_BYTES_MAX = 1024 * 1024;

/** Purges the next rows of a delete. It does nothing if that delete is no longer pending. */
export function* applyPurge(
  workingSet: WorkingSet,
  { revision, rowsMax }: PurgeCommand,
): RowReads<RemovalResult> {
  const pending = workingSet.pendingDeletes.find((one) => one.revision === revision);
  const range = pending?.ranges.find(({ next, lt }) => next < lt);
  if (pending === undefined || range === undefined) return { status: 'expired', count: 0 };
  const { lease } = pending;
  const left = { gte: range.next, lt: range.lt };
  const rows: Row[] = [];
  let bytes = 0;
  let next = range.lt;
  const visit = (row: Row, record: Buffer): boolean => {
    const keyRow = lease === undefined ? row : keyRowOfAttached(row);
    if (rows.length >= rowsMax || bytes >= PURGE_BYTES_MAX) {
      next = keyRow;
      return false;
    }
    if (lease === undefined) keepKey(workingSet, row, record);
    rows.push(keyRow);
    bytes += row.length + record.length;
    return true;
  };
  yield* scanRows(lease === undefined ? left : attachedRowsIn(lease, left), visit, rowsMax + 1);
  next = rows.splice(yield* countKeysOfStep(workingSet, rows))[0] ?? next;
  // Fetching the keys purges them, except for keys that were set again after the delete.
  yield* fetchKeys(workingSet, rows);
  const ranges = pending.ranges.map((one) => (one === range ? { ...one, next } : one));
  workingSet.pendingDeletes = workingSet.pendingDeletes.map((one) =>
    one === pending ? { ...one, ranges } : one,
  );
  return { status: 'expired', count: workingSet.purged.length };
}

/** Call at the end of each entry, once its own changes are in the history. */
export function updatePendingDeletes(workingSet: WorkingSet): void {
  const purged = workingSet.purged.splice(0);
  const before = workingSet.pendingDeletes;
  const after = before.flatMap((one) => {
    const changes = purged.flatMap(({ revision, change }) => (revision === one.revision ? change : []));
    const isFinished = one.ranges.every(({ next, lt }) => next >= lt);
    const updated = recordPurged(
      workingSet,
      one.revision === workingSet.revision ? countFirstBatch(workingSet, one) : one,
      changes,
    );
    return isFinished ? [] : updated;
  });
  if (before.some((one, at) => one !== after[at])) workingSet.pendingDeletes = after;
}

/**
 * Records how many changes the deleting entry made itself. Purged keys are numbered after those.
 */
function countFirstBatch(workingSet: WorkingSet, pending: PendingDelete): PendingDelete {
  const { revision } = pending;
  Object.assign(workingSet.newestChange, { revision, commandIndex: 0 });
  const own = workingSet.entryChanges.at(-1);
  return { ...pending, changeCount: own?.revision === revision ? own.changes.length : 0 };
}

function recordPurged(
  workingSet: WorkingSet,
  pending: PendingDelete,
  changes: readonly KeyChange[],
): PendingDelete {
  if (changes.length === 0) return pending;
  const { revision, changeCount, keysLeft } = pending;
  // A node that started from a snapshot may have trimmed its history past the delete's revision.
  // Its pruner would never find history rows at that revision, so drop the blobs now instead.
  if (revision < decodeCount(workingSet.get(HISTORY_TRIMMED_ROW))) dropBlobs(workingSet, changes);
  else appendChanges(workingSet, changes, revision, changeCount);
  return { ...pending, changeCount: changeCount + changes.length, keysLeft: keysLeft - changes.length };
}

function dropBlobs(workingSet: WorkingSet, changes: readonly KeyChange[]): void {
  for (const { previous } of changes) {
    const row = previous && blobRowOf(decodeHeader(previous));
    if (row !== undefined) workingSet.putUnchained(row, undefined);
  }
}

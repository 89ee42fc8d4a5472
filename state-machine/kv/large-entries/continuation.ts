/**
 * A large entry is applied in several batches. Each batch after the first is a continuation, which
 * processes the next rows of the entry's remainder.
 */

import { keyOfRow } from '../key-order.js';
import { findKey, removeKey } from '../keys/keys.js';
import { keyRowOfAttached } from '../keys/leases.js';
import { fetchKeys, fetchRows, keepKey, scanPage } from '../keys/reads.js';
import { countKeysOfStep } from '../kept/step-size.js';
import { findDelete } from '../layout/pending-deletes.js';
import { decodeHeader } from '../layout/records.js';
import type { Task } from '../layout/remainder.js';
import type { RowReads, RowWithRecord } from '../row-reads.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { stageKey, unstageKey } from './key-migration.js';

/** The size of a continuation, for a few ms of CPU time. No result depends on it. */
export const CONTINUATION_ROWS_MAX = 500;

/** Returns the tasks that are left. */
export function* runTasks(
  workingSet: WorkingSet,
  tasks: readonly Task[],
  rowsMax: number,
): RowReads<readonly Task[]> {
  const [task, ...later] = tasks;
  if (task === undefined) return [];
  const page = yield* scanPage(task, rowsMax);
  const isOfLease = task.kind === 'delete-attached' || task.kind === 'expire-attached';
  const keyRows = page.entries.map(([row]) => (isOfLease ? keyRowOfAttached(row) : row));
  const entries = page.entries.slice(0, yield* countKeysOfStep(workingSet, keyRows));
  const more = page.more || entries.length < page.entries.length;
  switch (task.kind) {
    case 'delete-keys':
      yield* deleteOlderKeys(workingSet, entries);
      break;
    case 'delete-attached':
    case 'expire-attached': {
      const rows = keyRows.slice(0, entries.length);
      yield* removeKeys(workingSet, rows, task.kind === 'expire-attached' ? 'expired' : 'delete');
      break;
    }
    case 'stage-keys':
      for (const entry of entries) stageKey(workingSet, entry);
      break;
    case 'unstage-keys':
      for (const entry of entries) unstageKey(workingSet, entry);
  }
  const last = entries.at(-1);
  return more && last !== undefined ? [{ ...task, gte: `${last[0]}\0` }, ...later] : later;
}

function* deleteOlderKeys(workingSet: WorkingSet, entries: readonly RowWithRecord[]): RowReads {
  // Skip the keys that the same transaction set after it had deleted the range.
  const older = entries.filter(([, record]) => decodeHeader(record).revision < workingSet.revision);
  for (const [row, record] of older) keepKey(workingSet, row, record);
  yield* removeKeys(
    workingSet,
    older.map(([row]) => row),
    'delete',
  );
}

function* removeKeys(workingSet: WorkingSet, rows: readonly Row[], kind: 'delete' | 'expired'): RowReads {
  yield* fetchRows(workingSet, rows);
  // Skip keys that a pending delete covers. Purging them here would make the hash chain depend on
  // the size of continuations.
  const live = rows.filter(
    (row) => findDelete(workingSet.pendingDeletes, row, workingSet.get(row)) === undefined,
  );
  yield* fetchKeys(workingSet, live);
  for (const row of live) removeKey(workingSet, findKey(workingSet, keyOfRow(row)), kind);
}

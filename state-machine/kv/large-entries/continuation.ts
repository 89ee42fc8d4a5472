/** A continuation is a further batch of a large entry. It takes the next rows of the remainder. */

import { keyOfRow } from '../key-order.js';
import { findKey, removeKey } from '../keys/keys.js';
import { keyRowOfAttached } from '../keys/leases.js';
import { fetchKeys, fetchRows, keepKey, scanPage } from '../keys/reads.js';
import { countKeysOfStep } from '../kept/step-size.js';
import { findDelete } from '../layout/pending-deletes.js';
import { decodeHeader } from '../layout/records.js';
import type { Task } from '../layout/remainder.js';
import type { Reading, RowWithRecord } from '../reading.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { stageKey, unstageKey } from './key-migration.js';

/** The size of a continuation, for a few ms of CPU time. No result depends on it. */
export const CONTINUATION_ROWS_MAX = 500;

/** Returns the tasks that are left. */
export function* runTasks(
  set: WorkingSet,
  tasks: readonly Task[],
  rowsMax: number,
): Reading<readonly Task[]> {
  const [task, ...later] = tasks;
  if (task === undefined) return [];
  const page = yield* scanPage(task, rowsMax);
  const isOfLease = task.kind === 'delete-attached' || task.kind === 'expire-attached';
  const keyRows = page.entries.map(([row]) => (isOfLease ? keyRowOfAttached(row) : row));
  const entries = page.entries.slice(0, yield* countKeysOfStep(set, keyRows));
  const more = page.more || entries.length < page.entries.length;
  switch (task.kind) {
    case 'delete-keys':
      yield* deleteOlderKeys(set, entries);
      break;
    case 'delete-attached':
    case 'expire-attached': {
      const rows = keyRows.slice(0, entries.length);
      yield* removeKeys(set, rows, task.kind === 'expire-attached' ? 'expired' : 'delete');
      break;
    }
    case 'stage-keys':
      for (const entry of entries) stageKey(set, entry);
      break;
    case 'unstage-keys':
      for (const entry of entries) unstageKey(set, entry);
  }
  const last = entries.at(-1);
  return more && last !== undefined ? [{ ...task, gte: `${last[0]}\0` }, ...later] : later;
}

function* deleteOlderKeys(set: WorkingSet, entries: readonly RowWithRecord[]): Reading {
  // The others were set by the same transaction, after it had deleted the range.
  const older = entries.filter(([, record]) => decodeHeader(record).revision < set.revision);
  for (const [row, record] of older) keepKey(set, row, record);
  yield* removeKeys(
    set,
    older.map(([row]) => row),
    'delete',
  );
}

function* removeKeys(set: WorkingSet, rows: readonly Row[], kind: 'delete' | 'expired'): Reading {
  yield* fetchRows(set, rows);
  // A purge within a continuation would make the hash chain depend on the size of the
  // continuations.
  const live = rows.filter((row) => findDelete(set.pendingDeletes, row, set.get(row)) === undefined);
  yield* fetchKeys(set, live);
  for (const row of live) removeKey(set, findKey(set, keyOfRow(row)), kind);
}

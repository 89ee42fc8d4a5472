/** One step of an entry that is too large for one batch: the next rows of its first task. */

import { findKey, removeKey } from '../keys/keys.js';
import { decodeHeader } from '../keys/records.js';
import { fetchKeys, keepKey, scanPage, type Reading, type RowWithRecord } from '../reads.js';
import { keyOfRow } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { stageKey, unstageKey } from './key-migration.js';
import type { Task } from './remainder.js';

/** The size of a step, for a few ms of CPU time. No result depends on it. */
export const STEP_ROWS_MAX = 500;

/** Returns the tasks that are left. */
export function* runStep(set: WorkingSet, tasks: readonly Task[], rowsMax: number): Reading<readonly Task[]> {
  const [task, ...later] = tasks;
  if (task === undefined) return [];
  const { entries, more } = yield* scanPage(task, rowsMax);
  if (task.kind === 'delete-keys') yield* deleteKeys(set, entries);
  else for (const entry of entries) (task.kind === 'stage-keys' ? stageKey : unstageKey)(set, entry);
  const last = entries.at(-1);
  return more && last !== undefined ? [{ ...task, gte: `${last[0]}\0` }, ...later] : later;
}

function* deleteKeys(set: WorkingSet, entries: readonly RowWithRecord[]): Reading {
  // The others were set by the same transaction, after it had deleted the range.
  const older = entries.filter(([, record]) => decodeHeader(record).revision < set.revision);
  for (const [row, record] of older) keepKey(set, row, record);
  const rows = older.map(([row]) => row);
  yield* fetchKeys(set, rows);
  for (const row of rows) removeKey(set, findKey(set, keyOfRow(row)));
}

/** Deletes keys whose time is up. */

import { deadlineOfRow, dueRows, hasPassed, keyOfExpiryRow, listIndexes } from '../layout/deadlines.js';
import { overlaps } from '../layout/pending-deletes.js';
import { decodeHeader } from '../layout/records.js';
import type { RowReads } from '../row-reads.js';
import { EXPIRY_ROWS, type Row, type RowBounds } from '../rows.js';
import type { WorkingSet } from '../working-set.js';
import { findKey, removeKey } from './keys.js';
import { scanKeys, scanPage, scanRows } from './reads.js';

/** The result of a cleanup command, such as the leader's `expire-keys` or `expire-sessions`. */
export interface RemovalResult {
  readonly status: 'expired';
  /** The number of sessions, keys or revisions that were removed. */
  readonly count: number;
}

/**
 * Removes those of the keys that have expired, and returns their number. All of the keys must be in
 * the working set.
 */
export function* removeExpiredKeys(workingSet: WorkingSet, keys: readonly string[]): RowReads<number> {
  const handled = yield* workingSet.hooks.beforeExpiry(keys);
  let { count } = handled;
  for (const key of handled.others) {
    // A hook may have written or deleted this key while it handled an earlier key.
    if (!hasPassed(findKey(workingSet, key).header?.deadlineMs ?? 0, workingSet)) continue;
    count += 1;
    if (!(yield* workingSet.hooks.expire(key))) removeKey(workingSet, findKey(workingSet, key), 'expired');
  }
  return count;
}

/** Whether the key has expired and must be treated as missing, although it is still stored. */
export function isExpired(workingSet: WorkingSet, key: string, deadlineMs: number): boolean {
  return hasPassed(deadlineMs, workingSet) && workingSet.hooks.endsAtDeadline(key);
}

/** The rows of all keys in the store whose deadlines have passed, from the index by deadline. */
export function* findDueKeys(workingSet: WorkingSet, limit: number): RowReads<readonly Row[] | 'too-many'> {
  const { order } = workingSet;
  const rows: Row[] = [];
  for (const bounds of listDueBounds(workingSet)) {
    const { entries, more } = yield* scanPage(bounds, limit);
    for (const [row] of entries) rows.push(order.keyRow(keyOfExpiryRow(row, order)));
    if (more || rows.length > limit) return 'too-many';
  }
  return rows;
}

/**
 * Counts the expired keys of a range that aren't in the working set. It reads the deadline index,
 * but scans the range instead if the index has more due keys than the range has keys.
 */
export function* countExpiredKeys(
  workingSet: WorkingSet,
  range: RowBounds,
  rangeKeys: number,
): RowReads<number> {
  const { order } = workingSet;
  let [count, rowsLeft] = [0, rangeKeys];
  for (const bounds of listDueBounds(workingSet))
    yield* scanRows(bounds, (indexRow) => {
      const key = keyOfExpiryRow(indexRow, order);
      const row = order.keyRow(key);
      const isCandidate = row >= range.gte && row < range.lt && !workingSet.has(row);
      if (isCandidate && isExpired(workingSet, key, deadlineOfRow(indexRow))) count += 1;
      rowsLeft -= 1;
      return rowsLeft >= 0;
    });
  // The deadline index still lists the keys of a pending delete, which must not count as expired.
  const mayBeDeleted = count > 0 && workingSet.pendingDeletes.some((one) => overlaps(one, range));
  if (rowsLeft >= 0 && !mayBeDeleted) return count;
  count = 0;
  yield* scanKeys(workingSet, range, (row, record) => {
    const { deadlineMs } = decodeHeader(record);
    if (deadlineMs !== 0 && !workingSet.has(row) && isExpired(workingSet, order.keyOfRow(row), deadlineMs))
      count += 1;
    return true;
  });
  return count;
}

function listDueBounds(workingSet: WorkingSet): RowBounds[] {
  const indexes = listIndexes(workingSet);
  // Also scan the rows of clocks that were never used. They should be empty, but the result must
  // not depend on that.
  const unused = { gte: indexes.at(-1)?.lt ?? EXPIRY_ROWS.gte, lt: EXPIRY_ROWS.lt };
  return [...indexes.map((index) => dueRows(index, workingSet)), unused];
}

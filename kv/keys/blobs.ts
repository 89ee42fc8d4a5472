/**
 * Deletes blobs when neither their key nor the history refers to them any more.
 *
 * The history refers to a blob by the change that wrote it. From `keep-previous` on, the change
 * that replaces it refers to it instead, so that it stays until that one is trimmed. A blob that
 * was written before, and whose change is still in the history when it is replaced, keeps to the
 * first rule: then the previous value is not known.
 */

import { blobRowOf, type ValueHeader } from './records.js';
import { HISTORY_LOST_ROW, decodeCount, valueRow } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** Identifies a blob by the change that wrote it. */
export interface ValueRef {
  readonly key: string;
  readonly revision: number;
  readonly place: number;
}

/**
 * The key does not refer to its value any more. Returns whether the change that replaces it is to
 * refer to it.
 */
export function leftByKey(set: WorkingSet, before: ValueHeader): boolean {
  const { previousSince } = set;
  const row = blobRowOf(before);
  if (row === undefined) return previousSince > 0;
  const isInHistory = before.revision > decodeCount(set.get(HISTORY_LOST_ROW));
  if (previousSince > 0 && (before.revision > previousSince || !isInHistory)) return true;
  if (!isInHistory) set.delete(row);
  return false;
}

/**
 * The history does not hold the change any more. While it is what the key has (`current`), the
 * value stays.
 */
export function leftByHistory(
  set: WorkingSet,
  { revision, place }: ValueRef,
  current: ValueHeader | undefined,
): void {
  if (current?.revision !== revision || current.place !== place) set.delete(valueRow(revision, place));
}

/**
 * Up to state format 4, a key and the history share a blob, which is deleted when neither refers to
 * it any more. (From format 5 on, a blob belongs to one record, and none of this is needed.)
 *
 * Say that a key gets the blob A at revision 10, and the blob B at revision 20.
 *
 * - Without previous values, the history refers to A from revision 10, which wrote it. A is deleted
 *   by the overwrite or by the trimming of 10, whichever comes later.
 * - With `keep-previous` before 10, revision 20 refers to A as its previous value. A is deleted
 *   when 20 is trimmed.
 * - With `keep-previous` at 15, the second rule applies if 10 was trimmed before the overwrite.
 *   Otherwise the first one does, and the previous value of revision 20 is unknown.
 */

import { blobRowOf, type RecordHeader, type BlobRef } from './records.js';
import { HISTORY_TRIMMED_ROW, decodeCount, blobRowAt } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/**
 * Drops the key's reference to its value. Returns whether the replacing change should record it as
 * the previous value.
 */
export function releaseFromKey(set: WorkingSet, before: RecordHeader): boolean {
  const { previousSince } = set;
  const row = blobRowOf(before);
  if (row === undefined) return previousSince > 0;
  const isInHistory = before.revision > decodeCount(set.get(HISTORY_TRIMMED_ROW));
  if (previousSince > 0 && (before.revision > previousSince || !isInHistory)) return true;
  if (!isInHistory) set.delete(row);
  return false;
}

/** Drops the history's reference to a blob, which stays if the key (`current`) still has it. */
export function releaseFromHistory(
  set: WorkingSet,
  { revision, changeIndex }: BlobRef,
  current: RecordHeader | undefined,
): void {
  if (current?.revision !== revision || current.changeIndex !== changeIndex)
    set.delete(blobRowAt(revision, changeIndex));
}

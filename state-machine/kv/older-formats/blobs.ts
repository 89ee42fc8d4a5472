/**
 * Decides when a blob is deleted, up to state format 4. (From format 5 on, a blob belongs to one
 * record, and none of this is needed.)
 *
 * In those formats, a key and the history share a blob. So it must stay until neither of them
 * refers to it. Say that a key gets the blob A at revision 10, and the blob B at revision 20. The
 * leader trims the history from its oldest revision on.
 *
 * Without previous values, the history refers to A only from revision 10, which wrote it. Whichever
 * reference goes last deletes A:
 *
 *     set A at 10    key -> A, 10 -> A        set A at 10    key -> A, 10 -> A
 *     set B at 20    10 -> A                  trim 10        key -> A
 *     trim 10        A is deleted             set B at 20    A is deleted
 *
 * With `keep-previous` before revision 10, revision 20 refers to A as its previous value. Trimming
 * 10 then leaves A alone:
 *
 *     set A at 10    key -> A, 10 -> A
 *     set B at 20    10 -> A, 20 -> A
 *     trim 10        20 -> A
 *     trim 20        A is deleted
 *
 * With `keep-previous` at 15, revision 10 was written under the first rule, so trimming it deletes
 * A unless the key still has it. If 10 is trimmed before the overwrite, 20 can safely take A over.
 * If not, A may be gone before 20 is, so the previous value of revision 20 is recorded as unknown.
 */

import { blobRowOf, type RecordHeader, type BlobRef } from '../layout/records.js';
import { HISTORY_TRIMMED_ROW, decodeCount, blobRowAt } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/**
 * Drops the key's reference to its value. Returns whether the replacing change should record it as
 * the previous value.
 */
export function releaseFromKey(workingSet: WorkingSet, before: RecordHeader): boolean {
  const { previousSince } = workingSet;
  const row = blobRowOf(before);
  if (row === undefined) return previousSince > 0;
  const isInHistory = before.revision > decodeCount(workingSet.get(HISTORY_TRIMMED_ROW));
  if (previousSince > 0 && (before.revision > previousSince || !isInHistory)) return true;
  if (!isInHistory) workingSet.delete(row);
  return false;
}

/** Drops the history's reference to a blob, which stays if the key (`current`) still has it. */
export function releaseFromHistory(
  workingSet: WorkingSet,
  { revision, changeIndex }: BlobRef,
  current: RecordHeader | undefined,
): void {
  if (current?.revision !== revision || current.changeIndex !== changeIndex)
    workingSet.delete(blobRowAt(revision, changeIndex));
}

/**
 * Deletes blobs when neither their key nor the history refers to them any more.
 *
 * The history refers to a blob from the change that wrote it. After `keep-previous`, the change
 * that replaces the blob takes over the reference, so the blob stays until that change is trimmed.
 * The exception is a blob from before `keep-previous` whose change is still in the history when it
 * is replaced: it follows the first rule, and the previous value is unknown.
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

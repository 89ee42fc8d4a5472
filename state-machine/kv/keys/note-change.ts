/** Decides which changes are kept. `kept/store-changes.ts` stores them after the entry. */

import { findClock, timeOfDayMs } from '../layout/deadlines.js';
import { findKeepRule, type Origin } from '../layout/kept-rows.js';
import type { PendingDelete } from '../layout/pending-deletes.js';
import { decodeHeader, inlineValue, isBlob, leaseOf } from '../layout/records.js';
import type { KeyChange } from '../layout/version-rows.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** The time and author of the current command's changes. */
export function currentOrigin(workingSet: WorkingSet, kind?: KeyChange['kind']): Origin {
  const timeMs = Math.max(0, Math.floor(timeOfDayMs(workingSet)));
  // An expiry has no author, even if a client's command happened to remove the expired key.
  return { timeMs, author: kind === 'expired' ? undefined : workingSet.author };
}

/** @param pending set if the key is being purged: the earlier delete that caused the change */
export function noteChange(
  workingSet: WorkingSet,
  row: Row,
  change: KeyChange,
  pending?: PendingDelete,
): void {
  const rule = findKeepRule(workingSet.keepRules, row);
  if (rule === undefined || !workingSet.hooks.mayKeepChanges(change.key) || isRenewal(change)) return;
  const { revision, origin } = pending ?? {
    revision: workingSet.revision,
    origin: currentOrigin(workingSet, change.kind),
  };
  // A pending delete may be older than the rule.
  if (origin !== undefined && revision > rule.id)
    workingSet.changesToKeep.push({ rule, change, revision, origin });
}

/** Whether a write only restarts a time to live, as the holder of a lock does all the time. */
function isRenewal({ record, previous }: KeyChange): boolean {
  if (record === undefined || previous === undefined || previous.length === 0) return false;
  const [before, after] = [decodeHeader(previous), decodeHeader(record)];
  return (
    before.deadlineMs > 0 &&
    after.deadlineMs >= before.deadlineMs &&
    findClock(after.deadlineMs) === findClock(before.deadlineMs) &&
    after.valueBytes === before.valueBytes &&
    !isBlob(after.valueBytes) &&
    leaseOf(record) === leaseOf(previous) &&
    inlineValue(record).equals(inlineValue(previous))
  );
}

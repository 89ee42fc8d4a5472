/** The commands that remove several keys, and the initial usage count of a new quota. */

import type { LeaseId } from '../codec/integers.js';
import { removeExpiredKeys, type RemovalResult } from '../keys/expiry.js';
import { findKey, removeKeys } from '../keys/keys.js';
import { attachedRows, endLease, keyRowOfAttached, leaseKeysRow, type LeaseResult } from '../keys/leases.js';
import { measureKeys } from '../keys/measure.js';
import { fetchKeys, scanRows } from '../keys/reads.js';
import { countKeysOfStep } from '../kept/step-size.js';
import {
  FIRST_BATCH_KEYS_MAX,
  scheduleLeaseKeys,
  findDeferredLeaseKeys,
} from '../large-entries/deferred-deletes.js';
import { timeLeftMs } from '../layout/deadlines.js';
import { entryBytes, type Usage } from '../layout/stretches.js';
import { RangeBudget } from '../operations/range-budget.js';
import type { RowReads } from '../row-reads.js';
import type { Row } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import type { ExpireKeysCommand } from './command.js';

/** The usage of a prefix. Before state format 6, undefined if it has too many keys to count. */
export function* measurePrefix(workingSet: WorkingSet, prefix: string): RowReads<Usage | undefined> {
  const bounds = workingSet.order.prefixRows(prefix);
  if (supports(workingSet.format, 'largeQuotas')) return yield* measureKeys(workingSet, bounds);
  const budget = new RangeBudget();
  const usage = { keys: 0, bytes: 0 };
  yield* scanRows(bounds, (row, record) => {
    usage.keys += 1;
    usage.bytes += entryBytes(row, record, workingSet.order);
    return budget.charge(row, record);
  });
  return budget.isExceeded ? undefined : usage;
}

export function* endLeaseWithKeys(
  workingSet: WorkingSet,
  id: LeaseId,
  isExpired: boolean,
): RowReads<LeaseResult> {
  const rowsMax = supports(workingSet.format, 'continuations') ? FIRST_BATCH_KEYS_MAX : Infinity;
  const rows: Row[] = [];
  yield* scanRows(attachedRows(id), (row) => rows.push(keyRowOfAttached(row)) <= rowsMax);
  const [firstDeferred] = rows.splice(yield* countKeysOfStep(workingSet, rows.slice(0, rowsMax)));
  const attachedCount = workingSet.getCounter(leaseKeysRow(id)) - rows.length;
  const deferred =
    firstDeferred === undefined
      ? undefined
      : yield* findDeferredLeaseKeys(workingSet, id, firstDeferred, attachedCount);
  yield* fetchKeys(workingSet, rows);
  const kind = isExpired ? 'expired' : 'delete';
  const result = endLease(
    workingSet,
    id,
    isExpired,
    () => removeKeys(workingSet, rows, kind) + (deferred?.keysLeft ?? 0),
  );
  if (deferred !== undefined && result.status === 'lease-ended')
    yield* scheduleLeaseKeys(workingSet, deferred, kind);
  return result;
}

/**
 * Deletes the listed keys that are still expired at this entry's log time. If a key was written
 * after the leader listed it, the key survives only if the write moved its deadline. Otherwise a
 * key that is often written with `keepTtl` would never expire.
 */
export function* expireKeys(workingSet: WorkingSet, { keys }: ExpireKeysCommand): RowReads<RemovalResult> {
  const due = keys.filter(({ key, revision }) => {
    const { header } = findKey(workingSet, key);
    if (header === undefined || header.deadlineMs === 0) return false;
    if (header.revision !== revision && !supports(workingSet.format, 'keepTtl')) return false;
    return timeLeftMs(header.deadlineMs, workingSet) === 0;
  });
  return {
    status: 'expired',
    count: yield* removeExpiredKeys(
      workingSet,
      due.map(({ key }) => key),
    ),
  };
}

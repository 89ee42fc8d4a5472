/** The commands that remove several keys, and the bounds of what one entry reads of ranges. */

import type { LeaseId } from '../codec/integers.js';
import type { CommandResult, ExpireKeysCommand } from '../command.js';
import { PREFIX_KEYS_MAX, PREFIX_KEY_BYTES_MAX, PREFIX_VALUE_BYTES_MAX } from '../command.js';
import { measureKeys } from '../counts/measure.js';
import { entryBytes, type Usage } from '../counts/stretches.js';
import { timeLeftMs } from '../keys/deadlines.js';
import { findKey, removeKey } from '../keys/keys.js';
import { attachedRows, endLease, keyRowOfAttached, leaseKeysRow } from '../keys/leases.js';
import { decodeHeader } from '../keys/records.js';
import { chooseQueues } from '../queues/by-format.js';
import { fetchKeys, scanRows, type Reading } from '../reads.js';
import type { Row } from '../rows.js';
import { supports } from '../state-format.js';
import {
  FIRST_BATCH_KEYS_MAX,
  scheduleLeaseKeys,
  findDeferredLeaseKeys,
} from '../large-entries/deferred-deletes.js';
import type { WorkingSet } from '../working-set.js';

/** The running total of the keys that one entry has found in ranges. */
export class RangeBudget {
  #keys = 0;
  #keyBytes = 0;
  #valueBytes = 0;

  get isExceeded(): boolean {
    return (
      this.#keys > PREFIX_KEYS_MAX ||
      this.#keyBytes > PREFIX_KEY_BYTES_MAX ||
      this.#valueBytes > PREFIX_VALUE_BYTES_MAX
    );
  }

  /** Adds a key, and returns whether the total is still within the bounds. */
  charge(row: Row, record: Buffer): boolean {
    this.#keys += 1;
    this.#keyBytes += row.length;
    this.#valueBytes += decodeHeader(record).valueBytes;
    return !this.isExceeded;
  }
}

/** The usage of a prefix. Before state format 6, undefined if it has too many keys to count. */
export function* measurePrefix(set: WorkingSet, prefix: string): Reading<Usage | undefined> {
  const bounds = set.order.prefixRows(prefix);
  if (supports(set.format, 'largeQuotas')) return yield* measureKeys(set, bounds);
  const budget = new RangeBudget();
  const usage = { keys: 0, bytes: 0 };
  yield* scanRows(bounds, (row, record) => {
    usage.keys += 1;
    usage.bytes += entryBytes(row, record, set.order);
    return budget.charge(row, record);
  });
  return budget.isExceeded ? undefined : usage;
}

export function* endLeaseWithKeys(set: WorkingSet, id: LeaseId, isExpired: boolean): Reading<CommandResult> {
  const rowsMax = supports(set.format, 'continuations') ? FIRST_BATCH_KEYS_MAX : Infinity;
  const rows: Row[] = [];
  yield* scanRows(attachedRows(id), (row) => rows.push(keyRowOfAttached(row)) <= rowsMax);
  const [firstDeferred] = rows.splice(rowsMax);
  const attachedCount = set.getCounter(leaseKeysRow(id)) - rows.length;
  const deferred =
    firstDeferred === undefined
      ? undefined
      : yield* findDeferredLeaseKeys(set, id, firstDeferred, attachedCount);
  yield* fetchKeys(set, rows);
  const kind = isExpired ? 'expired' : 'delete';
  const result = endLease(set, id, isExpired, () => removeKeys(set, rows, kind) + (deferred?.keysLeft ?? 0));
  if (deferred !== undefined && result.status === 'lease-ended')
    yield* scheduleLeaseKeys(set, deferred, kind);
  return result;
}

/** Returns how many of the keys existed. */
function removeKeys(set: WorkingSet, rows: readonly Row[], kind: 'delete' | 'expired'): number {
  return rows.filter((row) => removeKey(set, findKey(set, set.order.keyOfRow(row)), kind)).length;
}

/**
 * Checks each key again: it must have expired at the time of this entry. A write since the
 * leader found it saves it only by moving the deadline, or a busy key with `keepTtl` would live on.
 */
export function* expireKeys(set: WorkingSet, { keys }: ExpireKeysCommand): Reading<CommandResult> {
  const due = keys.filter(({ key, revision }) => {
    const { header } = findKey(set, key);
    if (header === undefined || header.deadlineMs === 0) return false;
    if (header.revision !== revision && !supports(set.format, 'keepTtl')) return false;
    return timeLeftMs(header.deadlineMs, set) === 0;
  });
  return {
    status: 'expired',
    count: yield* chooseQueues(set.format).removeExpiredKeys(
      set,
      due.map(({ key }) => key),
    ),
  };
}

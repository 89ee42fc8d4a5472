/**
 * Leases: keys attached to one are deleted together when it is revoked, or when its time to live
 * has passed in log time without a keep-alive. They exist since the second format of the state.
 *
 * Rows: `l` + id holds the lease; `a` + id + key is there for each attached key; `y` + deadline +
 * id finds those that are due.
 */

import type { CommandResult, LeaseFault } from '../command.js';
import { INTEGER_BYTES, integerIn, integerText } from '../codec/integers.js';
import { leaseOf } from './records.js';
import { encodeCount, encodeTime, keyRow, rowsUnder, toLatin1, type Row, type Rows } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

export const LEASES_MAX = 100_000;
/** Keys that may be attached to one lease: they are deleted by one entry. */
export const LEASE_KEYS_MAX = 10_000;

const LEASE_PREFIX = 'l';
const ATTACHED_PREFIX = 'a';
const DEADLINE_PREFIX = 'y';

/** Holds the number of leases. */
export const LEASE_COUNT_ROW: Row = 'mleases';

export const LEASE_ROWS: Rows = rowsUnder(LEASE_PREFIX);
/** Ordered by deadline. */
export const LEASE_DEADLINE_ROWS: Rows = rowsUnder(DEADLINE_PREFIX);

interface Lease {
  readonly ttlMs: number;
  /** In log time. */
  readonly deadlineMs: number;
}

export function leaseRow(id: number): Row {
  return LEASE_PREFIX + integerText(id);
}

export function idOfLeaseRow(row: Row): number {
  return integerIn(row, 1);
}

/** Of the rows of `leaseKeysRow`. */
export const LEASE_KEYS_PREFIX = 'mleasekeys';

/** Holds the number of keys that are attached to the lease; absent: none. */
export function leaseKeysRow(id: number): Row {
  return LEASE_KEYS_PREFIX + integerText(id);
}

function attachedRow(id: number, key: string): Row {
  return ATTACHED_PREFIX + integerText(id) + toLatin1(key);
}

export function attachedRows(id: number): Rows {
  return rowsUnder(ATTACHED_PREFIX + integerText(id));
}

/** The row of the key that an `a` row is about. */
export function keyRowOfAttached(row: Row): Row {
  return keyRow('') + row.slice(1 + INTEGER_BYTES);
}

function deadlineRow(deadlineMs: number, id: number): Row {
  return DEADLINE_PREFIX + encodeTime(deadlineMs).toString('latin1') + integerText(id);
}

/** The rows of leases whose time has passed at `logTimeMs`. */
export function dueLeaseRows(logTimeMs: number): Rows {
  return { gte: LEASE_DEADLINE_ROWS.gte, lt: deadlineRow(logTimeMs, Number.MAX_SAFE_INTEGER) };
}

export function idOfDeadlineRow(row: Row): number {
  return integerIn(row, 1 + INTEGER_BYTES);
}

function encodeLease({ ttlMs, deadlineMs }: Lease): Buffer {
  return Buffer.concat([encodeTime(ttlMs), encodeTime(deadlineMs)]);
}

export function decodeLease(record: Buffer): Lease {
  return { ttlMs: record.readDoubleBE(0), deadlineMs: record.readDoubleBE(INTEGER_BYTES) };
}

/** One whose time has passed is as good as gone, though its keys may still be there. */
function leaseAt(set: WorkingSet, id: number): Lease | undefined {
  const record = set.get(leaseRow(id));
  const lease = record && decodeLease(record);
  return lease !== undefined && set.logTimeMs < lease.deadlineMs ? lease : undefined;
}

/**
 * Why a key can't be attached to the lease, or undefined if it can.
 *
 * @param record of the key, if it exists
 */
export function attachFault(set: WorkingSet, id: number, record: Buffer | undefined): LeaseFault | undefined {
  if (leaseAt(set, id) === undefined) return { status: 'no-lease' };
  if (record !== undefined && leaseOf(record) === id) return undefined;
  return set.countOf(leaseKeysRow(id)) < LEASE_KEYS_MAX ? undefined : { status: 'lease-full' };
}

export function attach(set: WorkingSet, id: number, key: string): void {
  set.put(attachedRow(id, key), encodeCount(0));
  set.count(leaseKeysRow(id), 1);
}

export function detach(set: WorkingSet, id: number, key: string): void {
  set.delete(attachedRow(id, key));
  set.count(leaseKeysRow(id), -1);
}

export function grantLease(set: WorkingSet, id: number, ttlMs: number): CommandResult {
  if (set.get(leaseRow(id)) !== undefined) return { status: 'lease-exists' };
  if (set.countOf(LEASE_COUNT_ROW) >= LEASES_MAX) return { status: 'leases-full' };
  putLease(set, id, ttlMs);
  set.count(LEASE_COUNT_ROW, 1);
  return { status: 'granted', id, ttlMs };
}

export function keepAlive(set: WorkingSet, id: number): CommandResult {
  const lease = leaseAt(set, id);
  if (lease === undefined) return { status: 'no-lease' };
  const { ttlMs, deadlineMs } = lease;
  set.delete(deadlineRow(deadlineMs, id));
  putLease(set, id, ttlMs);
  return { status: 'kept-alive', ttlMs };
}

function putLease(set: WorkingSet, id: number, ttlMs: number): void {
  const deadlineMs = set.logTimeMs + ttlMs;
  set.put(leaseRow(id), encodeLease({ ttlMs, deadlineMs }));
  set.put(deadlineRow(deadlineMs, id), encodeCount(0));
}

/**
 * Deletes the lease with its keys, by `removeKeys`, which returns their number. An expiry that
 * comes before the deadline, since a keep-alive came first, does nothing.
 */
export function endLease(
  set: WorkingSet,
  id: number,
  isExpired: boolean,
  removeKeys: () => number,
): CommandResult {
  const record = set.get(leaseRow(id));
  if (record === undefined) return { status: 'no-lease' };
  const { deadlineMs } = decodeLease(record);
  if (isExpired && set.logTimeMs < deadlineMs) return { status: 'no-lease' };
  const deleted = removeKeys();
  set.delete(leaseRow(id));
  set.delete(deadlineRow(deadlineMs, id));
  set.count(LEASE_COUNT_ROW, -1);
  return { status: 'lease-ended', revision: set.revision, deleted };
}

/**
 * Leases: keys attached to one are deleted together when it is revoked, or when its time to live
 * has passed in log time without a keep-alive. They require state format 2.
 *
 * Rows: `l` + id holds the lease; `a` + id + key exists for each attached key; `y` + deadline + id
 * orders leases by deadline.
 */

import { LEASES_MAX, LEASE_KEYS_MAX } from '../../../api/limits.js';
import {
  INTEGER_BYTES,
  int64FromLatin1,
  int64ToLatin1,
  isPlainInteger,
  type LeaseId,
} from '../codec/integers.js';
import { BYTE_ORDER, keyRow, type KeyOrder, type KeyRange } from '../key-order.js';
import { leaseOf } from '../layout/records.js';
import { KEY_ROWS, encodeCount, encodeTime, rowsUnder, type Row, type RowBounds } from '../rows.js';
import { supports, FIRST_FORMAT } from '../state-format.js';
import type { WorkingSet, ReadonlyWorkingSet } from '../working-set.js';

const LEASE_PREFIX = 'l';
const ATTACHED_PREFIX = 'a';
const DEADLINE_PREFIX = 'y';

/** Holds the number of leases. */
export const LEASE_COUNT_ROW: Row = 'mleases';

export const LEASE_ROWS: RowBounds = rowsUnder(LEASE_PREFIX);
export const ATTACHED_ROWS: RowBounds = rowsUnder(ATTACHED_PREFIX);
/** Ordered by deadline. */
export const LEASE_DEADLINE_ROWS: RowBounds = rowsUnder(DEADLINE_PREFIX);

/** Restarts the time to live of a lease. */
export interface Renewal {
  readonly id: LeaseId;
  /** If set and less than the lease's time to live, the lease expires after this time instead. */
  readonly ttlLeftMs?: number;
}

/** There is no such lease, or it has too many keys; nothing changed. */
export type LeaseFailure = { readonly status: 'no-lease' } | { readonly status: 'lease-full' };

export type LeaseResult =
  | { readonly status: 'granted'; readonly id: LeaseId; readonly ttlMs: number }
  | { readonly status: 'lease-exists' }
  | { readonly status: 'leases-full' }
  | { readonly status: 'no-lease' }
  | { readonly status: 'kept-alive'; readonly ttlMs: number }
  /** The time to live of each lease; 0 if there is none. */
  | { readonly status: 'renewed'; readonly ttlsMs: readonly number[] }
  | { readonly status: 'lease-ended'; readonly revision: number; readonly deleted: number };

interface Lease {
  readonly ttlMs: number;
  /** In log time. */
  readonly deadlineMs: number;
}

export function leaseRow(id: LeaseId): Row {
  return LEASE_PREFIX + int64ToLatin1(id);
}

/** Also works for the `a` row of an attached key. */
export function idOfLeaseRow(row: Row): LeaseId {
  return int64FromLatin1(row, 1);
}

const LEASE_KEYS_PREFIX = 'mleasekeys';

/** Holds the number of keys that are attached to the lease; absent if there are none. */
export function leaseKeysRow(id: LeaseId): Row {
  return LEASE_KEYS_PREFIX + int64ToLatin1(id);
}

export function attachedRow(id: LeaseId, key: string, order: KeyOrder): Row {
  return ATTACHED_PREFIX + int64ToLatin1(id) + order.encodeKey(key);
}

export function attachedRows(id: LeaseId, { start = '', end }: KeyRange = {}, order = BYTE_ORDER): RowBounds {
  const lt = end === undefined ? rowsUnder(attachedRow(id, '', order)).lt : attachedRow(id, end, order);
  return { gte: attachedRow(id, start, order), lt };
}

/** The `a` rows of the keys whose rows are within these bounds. */
export function attachedRowsIn(id: LeaseId, { gte, lt }: RowBounds): RowBounds {
  const all = attachedRows(id);
  return { gte: all.gte + gte.slice(1), lt: lt < KEY_ROWS.lt ? all.gte + lt.slice(1) : all.lt };
}

/** The row of the key that an `a` row refers to. */
export function keyRowOfAttached(row: Row): Row {
  return keyRow('') + row.slice(1 + INTEGER_BYTES);
}

function deadlineRow(deadlineMs: number, id: LeaseId): Row {
  return DEADLINE_PREFIX + encodeTime(deadlineMs).toString('latin1') + int64ToLatin1(id);
}

/** The deadline rows of the leases that have expired at `logTimeMs`. The id -1 sorts last. */
export function dueLeaseRows(logTimeMs: number): RowBounds {
  return { gte: LEASE_DEADLINE_ROWS.gte, lt: rowsUnder(deadlineRow(logTimeMs, -1)).lt };
}

export function idOfDeadlineRow(row: Row): LeaseId {
  return int64FromLatin1(row, 1 + INTEGER_BYTES);
}

function encodeLease({ ttlMs, deadlineMs }: Lease): Buffer {
  return Buffer.concat([encodeTime(ttlMs), encodeTime(deadlineMs)]);
}

export function decodeLease(record: Buffer): Lease {
  return { ttlMs: record.readDoubleBE(0), deadlineMs: record.readDoubleBE(INTEGER_BYTES) };
}

/** An expired lease counts as missing, even if its keys have not been deleted yet. */
function liveLease(workingSet: ReadonlyWorkingSet, id: LeaseId): Lease | undefined {
  const record = workingSet.get(leaseRow(id));
  const lease = record && decodeLease(record);
  return lease !== undefined && workingSet.logTimeMs < lease.deadlineMs ? lease : undefined;
}

/**
 * Returns why a key can't be attached to the lease, or undefined if it can be.
 *
 * @param record the record of the key, if it exists
 */
export function checkAttach(
  workingSet: ReadonlyWorkingSet,
  id: LeaseId,
  record: Buffer | undefined,
): LeaseFailure | undefined {
  if (liveLease(workingSet, id) === undefined) return { status: 'no-lease' };
  if (supports(workingSet.format, 'largeLeases') || (record !== undefined && leaseOf(record) === id))
    return undefined;
  return workingSet.getCounter(leaseKeysRow(id)) < LEASE_KEYS_MAX ? undefined : { status: 'lease-full' };
}

export function attach(workingSet: WorkingSet, id: LeaseId, key: string): void {
  workingSet.put(attachedRow(id, key, workingSet.order), encodeCount(0));
  workingSet.count(leaseKeysRow(id), 1, encodeKeyCount);
}

export function detach(workingSet: WorkingSet, id: LeaseId, key: string): void {
  workingSet.delete(attachedRow(id, key, workingSet.order));
  workingSet.count(leaseKeysRow(id), -1, encodeKeyCount);
}

function encodeKeyCount(count: number): Buffer | undefined {
  return count === 0 ? undefined : encodeCount(count);
}

export function grantLease(workingSet: WorkingSet, id: LeaseId, ttlMs: number): LeaseResult {
  if (workingSet.get(leaseRow(id)) !== undefined) return { status: 'lease-exists' };
  if (workingSet.getCounter(LEASE_COUNT_ROW) >= LEASES_MAX) return { status: 'leases-full' };
  putLease(workingSet, id, ttlMs);
  workingSet.count(LEASE_COUNT_ROW, 1);
  return { status: 'granted', id, ttlMs };
}

/** Returns the time to live of the lease; 0 if there is none. */
export function renewLease(workingSet: WorkingSet, { id, ttlLeftMs = Infinity }: Renewal): number {
  const lease = liveLease(workingSet, id);
  if (lease === undefined) return 0;
  const { ttlMs, deadlineMs } = lease;
  workingSet.delete(deadlineRow(deadlineMs, id));
  putLease(workingSet, id, ttlMs, Math.min(ttlMs, ttlLeftMs));
  return ttlMs;
}

function putLease(workingSet: WorkingSet, id: LeaseId, ttlMs: number, ttlLeftMs = ttlMs): void {
  const deadlineMs = workingSet.logTimeMs + ttlLeftMs;
  workingSet.put(leaseRow(id), encodeLease({ ttlMs, deadlineMs }));
  workingSet.put(deadlineRow(deadlineMs, id), encodeCount(0));
}

/**
 * Deletes the lease. `removeKeys` deletes its keys and returns their number. An expiry does nothing
 * if a keep-alive has moved the deadline since the expiry was proposed.
 */
export function endLease(
  workingSet: WorkingSet,
  id: LeaseId,
  isExpired: boolean,
  removeKeys: () => number,
): LeaseResult {
  const record = workingSet.get(leaseRow(id));
  if (record === undefined) return { status: 'no-lease' };
  const { deadlineMs } = decodeLease(record);
  if (isExpired && workingSet.logTimeMs < deadlineMs) return { status: 'no-lease' };
  const deleted = removeKeys();
  workingSet.delete(leaseRow(id));
  workingSet.delete(deadlineRow(deadlineMs, id));
  workingSet.count(LEASE_COUNT_ROW, -1);
  return { status: 'lease-ended', revision: workingSet.revision, deleted };
}

/** The state format that a command with this lease needs. */
export function formatOfLease(id: LeaseId | 'kept' | undefined): number {
  if (id === undefined || id === 'kept') return FIRST_FORMAT.base;
  return isPlainInteger(id) ? FIRST_FORMAT.leases : FIRST_FORMAT.int64;
}

/**
 * Every change of a key goes through here, to keep its deadline, lease, blob and counters in step.
 */

import { LOCK_VALUE_PREFIX } from '../../../api/types/locks.js';
import { asBuffer } from '../codec/cursor.js';
import type { LeaseId } from '../codec/integers.js';
import type { NewValue } from '../hooks.js';
import { invariant } from '../invariant.js';
import { FIRST_PAUSED_MS, deadlineAt, deadlineOfTtl, expiryRow } from '../layout/deadlines.js';
import { findDelete, markRefilled } from '../layout/pending-deletes.js';
import {
  blobRowOf,
  decodeHeader,
  encodeRecord,
  inlineValue,
  isBlob,
  isComplete,
  leaseOf,
  type RecordHeader,
} from '../layout/records.js';
import { startsWith } from '../layout/waiters.js';
import { releaseFromKey } from '../older-formats/blobs.js';
import { DATA_BYTES_ROW, KEY_COUNT_ROW, encodeCount, blobRowAt, type Row } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet, ReadonlyWorkingSet } from '../working-set.js';
import { noteChange } from './note-change.js';
import { attach, detach } from './leases.js';
import { addQuotaUsage } from './quotas.js';

/** The current state of a key. It is outdated once the key changes. */
export interface KeyState {
  readonly key: string;
  readonly row: Row;
  /** Undefined if the key does not exist. */
  readonly header: RecordHeader | undefined;
  /** The key's record, possibly without the value. */
  readonly record: Buffer | undefined;
}

export function findKey(
  workingSet: ReadonlyWorkingSet,
  key: string,
  row = workingSet.order.keyRow(key),
): KeyState {
  const record = workingSet.get(row);
  const deletedAt = findDelete(workingSet.pendingDeletes, row, record)?.revision ?? Infinity;
  invariant(deletedAt >= workingSet.revision, 'a deleted key is used before it was purged');
  return { key, row, header: record === undefined ? undefined : decodeHeader(record), record };
}

export function putKey(workingSet: WorkingSet, found: KeyState, write: NewValue): void {
  const { key, row, header: before, record: recordBefore } = found;
  const { value } = write;
  const kept = write.keepTtl === true ? recordBefore : undefined;
  const lease = (kept && leaseOf(kept)) || (write.lease ?? 0);
  const previous = releasePrevious(workingSet, found);
  moveLease(workingSet, key, recordBefore, lease);
  // A record stores the change index in 16 bits. From format 5 on, an entry may delete any number
  // of keys, so only puts are counted.
  const changeIndex = supports(workingSet.format, 'continuations')
    ? workingSet.putCount
    : workingSet.keyChangeCount;
  const { revision, commandIndex } = workingSet;
  const deadlineMs = (kept && decodeHeader(kept).deadlineMs) || toDeadline(workingSet, key, write);
  const metadata = !supports(workingSet.format, 'keyMetadata')
    ? undefined
    : { commandIndex, lease, before: recordBefore };
  const record = encodeRecord({ revision, changeIndex, deadlineMs }, value, metadata);
  workingSet.put(row, record);
  workingSet.pendingDeletes = markRefilled(workingSet.pendingDeletes, row);
  if (isBlob(value.length)) workingSet.put(blobRowAt(revision, changeIndex), asBuffer(value));
  if (deadlineMs !== 0) putExpiryRow(workingSet, expiryRow(deadlineMs, key, workingSet.order));
  workingSet.hooks.afterChange(key, recordBefore, record);
  const change = { kind: 'put', key, value, record, previous, commandIndex } as const;
  workingSet.addKeyChange(change);
  noteChange(workingSet, row, change);
  const newKeyBytes = before === undefined ? Buffer.byteLength(key) : 0;
  const bytes = newKeyBytes + value.length - (before?.valueBytes ?? 0);
  const keys = before === undefined ? 1 : 0;
  countStored(workingSet, row, keys, bytes);
  addQuotaUsage(workingSet, key, keys, bytes);
}

const LOCK_HEAD = Buffer.from(LOCK_VALUE_PREFIX);

/**
 * The TTL of a lock or a claim is in log time, since its holder can't renew it during an outage,
 * and no clock's jump may end it. A lock is known by its value, because a plain `set` renews it.
 */
function toDeadline(workingSet: WorkingSet, key: string, write: NewValue): number {
  const { value, ttlMs, pauseTtl, expiresAt, deadlineMs } = write;
  if (deadlineMs !== undefined) return deadlineMs;
  if (expiresAt !== undefined) return deadlineAt(expiresAt);
  if (ttlMs === undefined) return 0;
  const isHeld = startsWith(value, LOCK_HEAD) || !workingSet.hooks.endsAtDeadline(key);
  if (isHeld) return workingSet.logTimeMs + ttlMs;
  return pauseTtl === true
    ? FIRST_PAUSED_MS + workingSet.logTimeMs + ttlMs
    : deadlineOfTtl(ttlMs, workingSet);
}

/** Writes a key for a client's `set` or `expire`, after passing the write through the hooks. */
export function putClientKey(workingSet: WorkingSet, key: string, write: NewValue, row?: Row): void {
  putKey(workingSet, findKey(workingSet, key, row), workingSet.hooks.beforeWrite(key, write));
}

/** Returns whether the key existed. */
export function removeKey(
  workingSet: WorkingSet,
  found: KeyState,
  kind: 'delete' | 'expired' = 'delete',
): boolean {
  const { key, header } = found;
  if (header === undefined) return false;
  const bytes = Buffer.byteLength(key) + header.valueBytes;
  const change = {
    kind,
    key,
    previous: removeRows(workingSet, found, bytes),
    commandIndex: workingSet.commandIndex,
  };
  workingSet.addKeyChange(change);
  noteChange(workingSet, found.row, change);
  addQuotaUsage(workingSet, key, -1, -bytes);
  return true;
}

/** Returns how many of the keys existed. */
export function removeKeys(workingSet: WorkingSet, rows: readonly Row[], kind: 'delete' | 'expired'): number {
  return rows.filter((row) =>
    removeKey(workingSet, findKey(workingSet, workingSet.order.keyOfRow(row)), kind),
  ).length;
}

/**
 * Writes a row of the deadline index. The store can have this row only if the key had the same
 * deadline before, and then this batch has already deleted the row. So a row that the working set
 * hasn't seen is marked as new. Deleting it soon, as for a job's claim, then writes no tombstone.
 */
function putExpiryRow(workingSet: WorkingSet, row: Row): void {
  if (!workingSet.has(row)) workingSet.addFetched(row, undefined);
  workingSet.put(row, encodeCount(workingSet.revision));
}

/**
 * Removes a fetched key if a pending delete covers it. The change is recorded at that delete's
 * revision. Quotas aren't updated, since the delete has already released their space.
 */
export function purgeKey(workingSet: WorkingSet, row: Row): void {
  if (workingSet.pendingDeletes.length === 0) return;
  const record = workingSet.get(row);
  const pending = findDelete(workingSet.pendingDeletes, row, record);
  if (pending === undefined || record === undefined) return;
  const [key, header] = [workingSet.order.keyOfRow(row), decodeHeader(record)];
  const previous = removeRows(
    workingSet,
    { key, row, header, record },
    Buffer.byteLength(key) + header.valueBytes,
  );
  const change = { kind: pending.kind, key, previous, commandIndex: 0 };
  workingSet.purged.push({ revision: pending.revision, change });
  noteChange(workingSet, row, change, pending);
}

/** Returns the value for `Change.previous`. */
function removeRows(workingSet: WorkingSet, found: KeyState, bytes: number): Buffer | undefined {
  workingSet.delete(found.row);
  const previous = releasePrevious(workingSet, found);
  moveLease(workingSet, found.key, found.record, 0);
  workingSet.hooks.afterChange(found.key, found.record, undefined);
  countStored(workingSet, found.row, -1, -bytes);
  return previous;
}

function countStored(workingSet: WorkingSet, row: Row, keys: number, bytes: number): void {
  workingSet.count(KEY_COUNT_ROW, keys);
  workingSet.count(DATA_BYTES_ROW, bytes);
  if (keys !== 0 || bytes !== 0) workingSet.usageChanges.push({ row, keys, bytes });
}

/**
 * Deletes the expiry row of the previous record, and before format 5 perhaps its blob.
 * Returns the value for `Change.previous`.
 */
function releasePrevious(workingSet: WorkingSet, { key, header, record }: KeyState): Buffer | undefined {
  if (header === undefined || record === undefined) return NO_RECORD;
  if (header.deadlineMs !== 0) workingSet.delete(expiryRow(header.deadlineMs, key, workingSet.order));
  if (!supports(workingSet.format, 'versionRows') && !releaseFromKey(workingSet, header)) return undefined;
  invariant(isComplete(record), 'the history needs a record that was fetched without its value');
  return record;
}
const NO_RECORD = Buffer.alloc(0);

/** Moves a key from its current lease, if any, to the lease `to`. 0 means no lease. */
function moveLease(workingSet: WorkingSet, key: string, record: Buffer | undefined, to: LeaseId): void {
  const from = record === undefined ? 0 : leaseOf(record);
  if (from === to) return;
  if (from !== 0) detach(workingSet, from, key);
  if (to !== 0) attach(workingSet, to, key);
}

export function recordOf(workingSet: ReadonlyWorkingSet, row: Row): Buffer {
  const record = workingSet.get(row);
  invariant(record !== undefined, `row ${row} is missing, though its key was found`);
  return record;
}

/** The row that holds a key's value: the key's own row, or its blob's row. */
export function valueRowOf(workingSet: ReadonlyWorkingSet, row: Row): Row {
  return blobRowOf(decodeHeader(recordOf(workingSet, row))) ?? row;
}

export function valueOf(workingSet: ReadonlyWorkingSet, row: Row): Buffer {
  const source = valueRowOf(workingSet, row);
  const record = recordOf(workingSet, source);
  return source === row ? inlineValue(record) : record;
}

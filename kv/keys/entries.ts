/** The keys in the state: the one place where they change, with all that belongs to them. */

import { countInQuotas } from './quotas.js';
import {
  blobRowOf,
  decodeHeader,
  encodeRecord,
  inlineValue,
  isLong,
  isWhole,
  leaseOf,
  type ValueHeader,
} from './records.js';
import { attach, detach } from './leases.js';
import { invariant } from '../invariant.js';
import {
  DATA_BYTES_ROW,
  KEY_COUNT_ROW,
  encodeCount,
  expiryRow,
  keyBytesIn,
  keyRow,
  valueRow,
} from '../rows.js';
import type { Row } from '../rows.js';
import { leftByKey } from './blobs.js';
import type { WorkingSet } from '../working-set.js';

/** What the state has of a key now. After a change of the key, it is to be found again. */
export interface FoundEntry {
  readonly key: string;
  readonly row: Row;
  /** Undefined where there is no such key. */
  readonly header: ValueHeader | undefined;
  /** What its row holds, or the beginning of that. */
  readonly record: Buffer | undefined;
}

export function findEntry(set: WorkingSet, key: string): FoundEntry {
  const row = keyRow(key);
  const record = set.get(row);
  return { key, row, header: record === undefined ? undefined : decodeHeader(record), record };
}

/** What a command writes. */
export interface NewEntry {
  readonly value: Uint8Array;
  readonly ttlMs?: number | undefined;
  /** Absent or 0: none. */
  readonly lease?: number | undefined;
}

/** Whatever deadline the key had is gone. */
export function putEntry(set: WorkingSet, found: FoundEntry, { value, ttlMs, lease = 0 }: NewEntry): void {
  const { key, row, header: before, record: recordBefore } = found;
  const previous = replaced(set, found);
  moveLease(set, key, recordBefore, lease);
  const place = set.notedCount;
  const { revision, logTimeMs, commandIndex } = set;
  const deadlineMs = ttlMs === undefined ? 0 : logTimeMs + ttlMs;
  const origin = set.format < 2 ? undefined : { commandIndex, lease, before: recordBefore };
  const record = encodeRecord({ revision, place, deadlineMs }, value, origin);
  set.put(row, record);
  if (isLong(value.length)) set.put(valueRow(revision, place), bufferOf(value));
  if (deadlineMs > 0) set.put(expiryRow(deadlineMs, key), encodeCount(revision));
  if (before === undefined) set.count(KEY_COUNT_ROW, 1);
  set.note({ kind: 'put', key, value, record, previous, commandIndex });
  const newKeyBytes = before === undefined ? keyBytesIn(row) : 0;
  const bytes = newKeyBytes + value.length - (before?.valueBytes ?? 0);
  set.count(DATA_BYTES_ROW, bytes);
  countInQuotas(set, key, before === undefined ? 1 : 0, bytes);
}

/** Whether there was such a key. */
export function removeEntry(
  set: WorkingSet,
  found: FoundEntry,
  kind: 'delete' | 'expired' = 'delete',
): boolean {
  const { key, row, header: before, record } = found;
  if (before === undefined) return false;
  set.delete(row);
  const previous = replaced(set, found);
  moveLease(set, key, record, 0);
  set.note({ kind, key, previous, commandIndex: set.commandIndex });
  set.count(KEY_COUNT_ROW, -1);
  const bytes = keyBytesIn(row) + before.valueBytes;
  set.count(DATA_BYTES_ROW, -bytes);
  countInQuotas(set, key, -1, -bytes);
  return true;
}

/**
 * Removes the other rows of the previous record: that of its deadline, and its blob if the history
 * does not refer to it. Returns what the history is to have of it: see `Change`.
 */
function replaced(set: WorkingSet, { key, header, record }: FoundEntry): Buffer | undefined {
  if (header === undefined || record === undefined) return NO_RECORD;
  if (header.deadlineMs > 0) set.delete(expiryRow(header.deadlineMs, key));
  if (!leftByKey(set, header)) return undefined;
  invariant(isWhole(record), 'only a part of a record was fetched that the history is to have');
  return record;
}
const NO_RECORD = Buffer.alloc(0);

/** From the lease that the key was attached to, if any, to another one, or to none (0). */
function moveLease(set: WorkingSet, key: string, record: Buffer | undefined, to: number): void {
  const from = record === undefined ? 0 : leaseOf(record);
  if (from === to) return;
  if (from > 0) detach(set, from, key);
  if (to > 0) attach(set, to, key);
}

function bufferOf(value: Uint8Array): Buffer {
  return Buffer.from(value.buffer, value.byteOffset, value.length);
}

/** How long the key has left, in whole ms; undefined: it does not expire. 0: it is about to go. */
export function ttlLeftMs(deadlineMs: number, logTimeMs: number): number | undefined {
  return deadlineMs === 0 ? undefined : Math.max(0, Math.ceil(deadlineMs - logTimeMs));
}

export function recordOf(set: WorkingSet, row: Row): Buffer {
  const record = set.get(row);
  invariant(record !== undefined, `row ${row} is gone, though its key was found`);
  return record;
}

/** The row with the value of a key: its own, or that of a blob. */
export function valueRowOf(set: WorkingSet, row: Row): Row {
  return blobRowOf(decodeHeader(recordOf(set, row))) ?? row;
}

export function valueOf(set: WorkingSet, row: Row): Buffer {
  const valueRow = valueRowOf(set, row);
  const record = recordOf(set, valueRow);
  return valueRow === row ? inlineValue(record) : record;
}

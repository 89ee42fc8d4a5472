/**
 * Moves the rows of keys from the order of their text to that of their bytes, as part of the
 * upgrade to state format 5. Only keys with escaped bytes move; their names, records and blobs
 * stay.
 *
 * One key's new row may be another key's old row, so all moving keys are first staged in a separate
 * table, and then written to their new rows.
 */

import { BYTE_ORDER, TEXT_ORDER, type KeyOrder } from '../key-order.js';
import { attachedRow } from '../keys/leases.js';
import { countByBytes } from '../keys/quotas.js';
import { expiryRow } from '../layout/deadlines.js';
import { decodeHeader, leaseOf } from '../layout/records.js';
import type { Task } from '../layout/remainder.js';
import type { RowWithRecord } from '../row-reads.js';
import { KEY_ROWS, encodeCount, rowsUnder } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

const STAGED_PREFIX = 't';

export const KEY_MIGRATION: readonly Task[] = [
  { kind: 'stage-keys', ...KEY_ROWS },
  { kind: 'unstage-keys', ...rowsUnder(STAGED_PREFIX) },
];

export function stageKey(workingSet: WorkingSet, [row, record]: RowWithRecord): void {
  const key = TEXT_ORDER.keyOfRow(row);
  if (row.length === 1 + key.length) return;
  countByBytes(workingSet, key, Buffer.byteLength(key) + decodeHeader(record).valueBytes);
  if (BYTE_ORDER.keyRow(key) === row) return;
  for (const [old] of rowsOfKey(TEXT_ORDER, key, record)) workingSet.delete(old);
  workingSet.put(STAGED_PREFIX + BYTE_ORDER.encodeKey(key), record);
}

export function unstageKey(workingSet: WorkingSet, [row, record]: RowWithRecord): void {
  workingSet.delete(row);
  const key = BYTE_ORDER.decodeKey(row.slice(STAGED_PREFIX.length));
  for (const [moved, value] of rowsOfKey(BYTE_ORDER, key, record)) workingSet.put(moved, value);
}

/** The rows whose names contain the key: its record, its deadline row and its lease attachment. */
function rowsOfKey(order: KeyOrder, key: string, record: Buffer): RowWithRecord[] {
  const { revision, deadlineMs } = decodeHeader(record);
  const lease = leaseOf(record);
  const rows: RowWithRecord[] = [[order.keyRow(key), record]];
  if (deadlineMs > 0) rows.push([expiryRow(deadlineMs, key, order), encodeCount(revision)]);
  if (lease !== 0) rows.push([attachedRow(lease, key, order), encodeCount(0)]);
  return rows;
}

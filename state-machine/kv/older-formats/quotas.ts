/** Up to state format 9, all quotas share one row, which each change of a key writes again. */

import { LENGTH_BYTES } from '../codec/fields.js';
import { INTEGER_BYTES, writeInteger, readInteger } from '../codec/integers.js';
import { TEXT_ORDER, hasPrefix } from '../key-order.js';
import { decodeQuotas, QUOTAS_ROW, encodeQuotas, type Quota } from '../layout/quota-rows.js';
import type { WorkingSet } from '../working-set.js';

export const SHARED_ROW_QUOTAS_MAX = 100;

export function readSharedRow(workingSet: WorkingSet): readonly Quota[] {
  return decodeQuotas(workingSet.get(QUOTAS_ROW));
}

export function writeSharedRow(workingSet: WorkingSet, quotas: readonly Quota[]): void {
  if (quotas.length === 0) workingSet.delete(QUOTAS_ROW);
  else workingSet.put(QUOTAS_ROW, encodeQuotas(quotas));
}

/** Offsets within one quota of the row. */
const KEYS_AT = 2 * INTEGER_BYTES;
const BYTES_AT = 3 * INTEGER_BYTES;
const PREFIX_LENGTH_AT = 4 * INTEGER_BYTES;

/**
 * Adds a change of a key to the usage of every quota that covers it. It runs for every key, so it
 * changes the numbers in a copy of the record, without decoding it.
 */
export function addToSharedRow(
  workingSet: WorkingSet,
  key: string,
  keys: number,
  bytes: number,
  order = workingSet.order,
): void {
  const record = workingSet.get(QUOTAS_ROW);
  if (record === undefined) return;
  const keyBytes = Buffer.from(key);
  // The record stores each prefix as UTF-8, which differs from its key bytes if it has escaped
  // bytes.
  const mayCompareUtf8 = keyBytes.length === key.length || order === TEXT_ORDER;
  let updated: Buffer | undefined;
  for (let at = 0; at < record.length;) {
    const length = record.readUInt16BE(at + PREFIX_LENGTH_AT);
    const start = at + PREFIX_LENGTH_AT + LENGTH_BYTES;
    const isCovered = mayCompareUtf8
      ? length <= keyBytes.length && keyBytes.compare(record, start, start + length, 0, length) === 0
      : hasPrefix(key, record.toString('utf8', start, start + length));
    if (isCovered) {
      updated ??= Buffer.from(record);
      writeInteger(updated, readInteger(record, at + KEYS_AT) + keys, at + KEYS_AT);
      writeInteger(updated, readInteger(record, at + BYTES_AT) + bytes, at + BYTES_AT);
    }
    at = start + length;
  }
  if (updated !== undefined) workingSet.put(QUOTAS_ROW, updated);
}

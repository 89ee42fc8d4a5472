/**
 * A condition must not depend on how soon the leader deletes an expired key. So a command deletes
 * the expired keys that it names, before it looks at them.
 */

import { rangeContains } from '../key-order.js';
import { isExpired } from '../keys/expiry.js';
import { findKey } from '../keys/keys.js';
import type { KeyOrRange } from '../operations/operation.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

const NONE: readonly never[] = [];

export function findExpiredKeys(
  workingSet: WorkingSet,
  parts: readonly KeyOrRange[] = NONE,
): readonly string[] {
  if (parts.length === 0 || !supports(workingSet.format, 'dates')) return NONE;
  const keys: string[] = [];
  for (const part of parts) {
    if (!('key' in part)) continue;
    const { key } = part;
    if (!isExpired(workingSet, key, findKey(workingSet, key).header?.deadlineMs ?? 0)) continue;
    if (!parts.some((other) => scanWouldReturn(other, key, workingSet.format))) keys.push(key);
  }
  return keys;
}

/** Whether a scan, which reads the store, would find the expired key even after its deletion. */
function scanWouldReturn(part: KeyOrRange, key: string, format: number): boolean {
  return !supports(format, 'liveRanges') && !('key' in part) && rangeContains(part, key);
}

/**
 * Quotas limit the number and total size of the keys and values under a prefix. Every change
 * updates the usage in the state. The leader checks quotas before it proposes a write
 * (`server/node/proposals/quota-guard.ts`); a committed write is never refused.
 */

import { QUOTAS_MAX } from '../../../api/limits.js';
import { TEXT_ORDER, hasPrefix, BYTE_ORDER } from '../key-order.js';
import {
  quotaRow,
  encodeQuotas,
  QUOTA_COUNT_ROW,
  type QuotaLimits,
  type Quota,
} from '../layout/quota-rows.js';
import type { Usage } from '../layout/stretches.js';
import {
  readSharedRow,
  addToSharedRow,
  writeSharedRow,
  SHARED_ROW_QUOTAS_MAX,
} from '../older-formats/quotas.js';
import type { RowReads } from '../row-reads.js';
import { KEY_ROWS, type RowBounds } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/** Sets a quota, or deletes it if both limits are 0. */
export interface QuotaCommand extends QuotaLimits {
  readonly op: 'quota';
}

export type QuotaResult =
  | { readonly status: 'set'; readonly revision: number }
  | { readonly status: 'deleted'; readonly revision: number }
  | { readonly status: 'not-found'; readonly revision: number }
  /** There are too many quotas, or too many keys to count in one entry. */
  | { readonly status: 'too-large' };

const hasRows = (workingSet: WorkingSet): boolean => supports(workingSet.format, 'quotaRows');

/** The quotas whose prefixes cover this key. */
export function findQuotas(workingSet: WorkingSet, key: string): readonly Quota[] {
  return hasRows(workingSet)
    ? workingSet.quotas.covering(key)
    : readSharedRow(workingSet).filter(({ prefix }) => hasPrefix(key, prefix));
}

/**
 * How many keys and bytes may still be added under this key's quotas; negative if one is exceeded.
 */
export function findRoom(workingSet: WorkingSet, key: string): Usage {
  const room = { keys: Infinity, bytes: Infinity };
  if (!supports(workingSet.format, 'quotaRoom')) return room;
  for (const { keysMax, keys, bytesMax, bytes } of findQuotas(workingSet, key)) {
    if (keysMax > 0) room.keys = Math.min(room.keys, keysMax - keys);
    if (bytesMax > 0) room.bytes = Math.min(room.bytes, bytesMax - bytes);
  }
  return room;
}

function putQuota(workingSet: WorkingSet, quota: Quota): void {
  workingSet.quotas.set(quota);
  workingSet.put(quotaRow(quota.prefix), encodeQuotas([quota]));
}

function withUsage({ prefix, keysMax, bytesMax, keys, bytes }: Quota, added: Usage): Quota {
  return { prefix, keysMax, bytesMax, keys: keys + added.keys, bytes: bytes + added.bytes };
}

/** Adds a change of a key to the usage of every quota that covers it. */
export function addQuotaUsage(workingSet: WorkingSet, key: string, keys: number, bytes: number): void {
  if (!hasRows(workingSet)) addToSharedRow(workingSet, key, keys, bytes);
  else if (keys !== 0 || bytes !== 0)
    for (const quota of workingSet.quotas.covering(key))
      putQuota(workingSet, withUsage(quota, { keys, bytes }));
}

/**
 * Subtracts the keys of a large delete from all quotas that overlap its bounds. `measure` returns
 * the usage of the deleted keys under one prefix.
 */
export function* releaseQuotaUsage(
  workingSet: WorkingSet,
  { gte, lt }: RowBounds,
  measure: (prefix: string) => RowReads<Usage>,
): RowReads {
  const overlaps = (bytes: string): boolean => {
    const first = KEY_ROWS.gte + bytes;
    return first < lt && (first >= gte || gte.startsWith(first));
  };
  const quotas: Quota[] = [];
  for (const quota of hasRows(workingSet) ? workingSet.quotas.list(overlaps) : readSharedRow(workingSet)) {
    const { keys, bytes } = yield* measure(quota.prefix);
    if (keys !== 0 || !hasRows(workingSet)) quotas.push(withUsage(quota, { keys: -keys, bytes: -bytes }));
  }
  if (hasRows(workingSet)) for (const quota of quotas) putQuota(workingSet, quota);
  else if (quotas.length > 0) writeSharedRow(workingSet, quotas);
}

/**
 * Corrects quota usage for the migration from text order to byte order. If a prefix ends in the
 * middle of a character, it covers different keys in the two orders.
 */
export function countByBytes(workingSet: WorkingSet, key: string, bytes: number): void {
  if (hasRows(workingSet))
    for (const quota of workingSet.quotas.list()) {
      const keys = Number(hasPrefix(key, quota.prefix)) - Number(key.startsWith(quota.prefix));
      if (keys !== 0) putQuota(workingSet, withUsage(quota, { keys, bytes: keys * bytes }));
    }
  else {
    addToSharedRow(workingSet, key, -1, -bytes, TEXT_ORDER);
    addToSharedRow(workingSet, key, 1, bytes, BYTE_ORDER);
  }
}

/** During the upgrade to the feature `quotaRows`, moves each quota into its own row. */
export function splitSharedRow(workingSet: WorkingSet): void {
  const quotas = readSharedRow(workingSet);
  if (quotas.length === 0) return;
  writeSharedRow(workingSet, []);
  for (const quota of quotas) putQuota(workingSet, quota);
  workingSet.count(QUOTA_COUNT_ROW, quotas.length);
}

/** @param usage the current usage under the prefix; undefined if there is too much to count */
export function applyQuota(
  workingSet: WorkingSet,
  { prefix, keysMax, bytesMax }: QuotaCommand,
  usage: Usage | undefined,
): QuotaResult {
  const { revision } = workingSet;
  const before = hasRows(workingSet)
    ? workingSet.quotas.get(prefix)
    : readSharedRow(workingSet).find((one) => one.prefix === prefix);
  if (keysMax === 0 && bytesMax === 0) {
    if (before === undefined) return { status: 'not-found', revision };
    replaceQuota(workingSet, prefix, undefined);
    return { status: 'deleted', revision };
  }
  const counts = before ?? usage;
  const isFull = hasRows(workingSet)
    ? workingSet.quotas.size >= QUOTAS_MAX
    : readSharedRow(workingSet).length >= SHARED_ROW_QUOTAS_MAX;
  if (counts === undefined || (before === undefined && isFull)) return { status: 'too-large' };
  replaceQuota(workingSet, prefix, { prefix, keysMax, bytesMax, keys: counts.keys, bytes: counts.bytes });
  return { status: 'set', revision };
}

/** @param quota undefined deletes it */
function replaceQuota(workingSet: WorkingSet, prefix: string, quota: Quota | undefined): void {
  if (!hasRows(workingSet)) {
    const others = readSharedRow(workingSet).filter((one) => one.prefix !== prefix);
    writeSharedRow(workingSet, quota === undefined ? others : [...others, quota]);
    return;
  }
  const countBefore = workingSet.quotas.size;
  if (quota === undefined) {
    workingSet.quotas.delete(prefix);
    workingSet.delete(quotaRow(prefix));
  } else putQuota(workingSet, quota);
  workingSet.count(QUOTA_COUNT_ROW, workingSet.quotas.size - countBefore);
}

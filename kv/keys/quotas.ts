/**
 * Quotas by prefix: how many keys may begin with it, and how many bytes these and their values may
 * have. The state counts them with every change. The leader checks them before it proposes a write
 * (`server/node/maintenance/space-guard.ts`); a committed write is never refused.
 */

import type { WriteResult } from '../command.js';
import { INTEGER, KEY, decode, encode, rest, struct, type Field } from '../codec/fields.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** Absent where there are none. */
export const QUOTAS_ROW: Row = 'mquotas';

/** Each costs every write a look at its prefix. */
export const QUOTAS_MAX = 100;

export interface QuotaLimits {
  readonly prefix: string;
  /** 0: any number. */
  readonly keysMax: number;
  /** Of keys and values together; 0: any number. */
  readonly bytesMax: number;
}

export interface Quota extends QuotaLimits {
  readonly keys: number;
  readonly bytes: number;
}

/** Both limits 0: the quota ends. */
export interface QuotaCommand extends QuotaLimits {
  readonly op: 'quota';
}

export type QuotaResult =
  | Exclude<WriteResult, { readonly status: 'revision-mismatch' }>
  /** There are too many quotas, or too many keys to count in one entry. */
  | { readonly status: 'too-large' };

/** All quotas share one row. */
const QUOTAS: Field<readonly Quota[]> = rest(
  struct({ keysMax: INTEGER, bytesMax: INTEGER, keys: INTEGER, bytes: INTEGER, prefix: KEY }),
);

export function decodeQuotas(record: Buffer | undefined): readonly Quota[] {
  return record === undefined ? [] : decode(QUOTAS, record);
}

/** Counts a change of a key in every quota that it is under. */
export function countInQuotas(set: WorkingSet, key: string, keys: number, bytes: number): void {
  const record = set.get(QUOTAS_ROW);
  if (record === undefined) return;
  const quotas = decodeQuotas(record);
  if (!quotas.some(({ prefix }) => key.startsWith(prefix))) return;
  const counted = quotas.map((quota) =>
    key.startsWith(quota.prefix) ? { ...quota, keys: quota.keys + keys, bytes: quota.bytes + bytes } : quota,
  );
  set.put(QUOTAS_ROW, encode(QUOTAS, counted));
}

/** What writing a key adds; less than nothing where its value gets shorter. */
export interface Growth {
  readonly key: string;
  readonly keys: number;
  readonly bytes: number;
}

/** Whether a quota has no room for all of this. */
export function exceedsQuota(quotas: readonly Quota[], writes: readonly Growth[]): boolean {
  return quotas.some(({ prefix, keysMax, bytesMax, keys, bytes }) => {
    const under = writes.filter(({ key }) => key.startsWith(prefix));
    const newKeys = under.reduce((sum, write) => sum + write.keys, 0);
    const newBytes = under.reduce((sum, write) => sum + write.bytes, 0);
    const isFull = (max: number, now: number, more: number): boolean =>
      max > 0 && more > 0 && now + more > max;
    return isFull(keysMax, keys, newKeys) || isFull(bytesMax, bytes, newBytes);
  });
}

/** @param found what begins with the prefix now; undefined: it is too much to be counted */
export function applyQuota(
  set: WorkingSet,
  { prefix, keysMax, bytesMax }: QuotaCommand,
  found: Pick<Quota, 'keys' | 'bytes'> | undefined,
): QuotaResult {
  const { revision } = set;
  const quotas = decodeQuotas(set.get(QUOTAS_ROW));
  const before = quotas.find((quota) => quota.prefix === prefix);
  const others = quotas.filter((quota) => quota !== before);
  if (keysMax === 0 && bytesMax === 0) {
    if (before === undefined) return { status: 'not-found', revision };
    if (others.length === 0) set.delete(QUOTAS_ROW);
    else set.put(QUOTAS_ROW, encode(QUOTAS, others));
    return { status: 'deleted', revision };
  }
  const counts = before ?? found;
  if (counts === undefined || others.length >= QUOTAS_MAX) return { status: 'too-large' };
  const { keys, bytes } = counts;
  set.put(QUOTAS_ROW, encode(QUOTAS, [...others, { prefix, keysMax, bytesMax, keys, bytes }]));
  return { status: 'set', revision };
}

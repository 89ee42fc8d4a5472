/**
 * Quotas limit the number and total size of the keys and values under a prefix. Every change
 * updates the usage in the state. The leader checks quotas before it proposes a write
 * (`server/node/proposals/quota-guard.ts`); a committed write is never refused.
 */

import type { WriteResult } from '../command.js';
import { INTEGER, KEY, decode, encode, rest, struct, type Field } from '../codec/fields.js';
import type { Row } from '../rows.js';
import type { WorkingSet } from '../working-set.js';

/** Holds all quotas; absent if there are none. */
export const QUOTAS_ROW: Row = 'mquotas';

/** Limited, since every write is compared with each prefix. */
export const QUOTAS_MAX = 100;

export interface QuotaLimits {
  readonly prefix: string;
  /** 0 for no limit. */
  readonly keysMax: number;
  /** The total size of keys and values; 0 for no limit. */
  readonly bytesMax: number;
}

export interface Quota extends QuotaLimits {
  readonly keys: number;
  readonly bytes: number;
}

/** Sets a quota, or deletes it if both limits are 0. */
export interface QuotaCommand extends QuotaLimits {
  readonly op: 'quota';
}

export type QuotaResult =
  | Exclude<WriteResult, { readonly status: 'revision-mismatch' }>
  /** There are too many quotas, or too many keys to count in one entry. */
  | { readonly status: 'too-large' };

const QUOTAS: Field<readonly Quota[]> = rest(
  struct({ keysMax: INTEGER, bytesMax: INTEGER, keys: INTEGER, bytes: INTEGER, prefix: KEY }),
);

export function decodeQuotas(record: Buffer | undefined): readonly Quota[] {
  return record === undefined ? [] : decode(QUOTAS, record);
}

/** Adds a change of a key to the usage of every quota that covers it. */
export function addQuotaUsage(set: WorkingSet, key: string, keys: number, bytes: number): void {
  const record = set.get(QUOTAS_ROW);
  if (record === undefined) return;
  const quotas = decodeQuotas(record);
  if (!quotas.some(({ prefix }) => key.startsWith(prefix))) return;
  const updated = quotas.map((quota) =>
    key.startsWith(quota.prefix) ? { ...quota, keys: quota.keys + keys, bytes: quota.bytes + bytes } : quota,
  );
  set.put(QUOTAS_ROW, encode(QUOTAS, updated));
}

/** @param usage the current usage under the prefix; undefined if there is too much to count */
export function applyQuota(
  set: WorkingSet,
  { prefix, keysMax, bytesMax }: QuotaCommand,
  usage: Pick<Quota, 'keys' | 'bytes'> | undefined,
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
  const counts = before ?? usage;
  if (counts === undefined || others.length >= QUOTAS_MAX) return { status: 'too-large' };
  const { keys, bytes } = counts;
  set.put(QUOTAS_ROW, encode(QUOTAS, [...others, { prefix, keysMax, bytesMax, keys, bytes }]));
  return { status: 'set', revision };
}

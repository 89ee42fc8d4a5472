/**
 * Quotas limit the number and total size of the keys and values under a prefix. Every change
 * updates the usage in the state. The leader checks quotas before it proposes a write
 * (`server/node/proposals/quota-guard.ts`); a committed write is never refused.
 */

import { QUOTAS_MAX } from '../../api/limits.js';
import { INTEGER, KEY, LENGTH_BYTES, decode, encode, rest, struct, type Field } from '../codec/fields.js';
import { INTEGER_BYTES, readInteger, writeInteger } from '../codec/integers.js';
import { TEXT_ORDER, hasPrefix } from '../key-order.js';
import type { Row } from '../rows.js';
import { supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';

/** Holds all quotas; absent if there are none. */
export const QUOTAS_ROW: Row = 'mquotas';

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
  | { readonly status: 'set'; readonly revision: number }
  | { readonly status: 'deleted'; readonly revision: number }
  | { readonly status: 'not-found'; readonly revision: number }
  /** There are too many quotas, or too many keys to count in one entry. */
  | { readonly status: 'too-large' };

const QUOTAS: Field<readonly Quota[]> = rest(
  struct({ keysMax: INTEGER, bytesMax: INTEGER, keys: INTEGER, bytes: INTEGER, prefix: KEY }),
);

export function encodeQuotas(quotas: readonly Quota[]): Buffer {
  return encode(QUOTAS, quotas);
}

export function decodeQuotas(record: Buffer | undefined): readonly Quota[] {
  return record === undefined ? [] : decode(QUOTAS, record);
}

/** What may still be added at this key; negative beyond a quota. */
export function findRoom(set: WorkingSet, key: string): Pick<Quota, 'keys' | 'bytes'> {
  const room = { keys: Infinity, bytes: Infinity };
  if (!supports(set.format, 'quotaRoom')) return room;
  for (const { prefix, keysMax, keys, bytesMax, bytes } of decodeQuotas(set.get(QUOTAS_ROW))) {
    if (!hasPrefix(key, prefix)) continue;
    if (keysMax > 0) room.keys = Math.min(room.keys, keysMax - keys);
    if (bytesMax > 0) room.bytes = Math.min(room.bytes, bytesMax - bytes);
  }
  return room;
}

/** Offsets within one quota of `QUOTAS`. */
const KEYS_AT = 2 * INTEGER_BYTES;
const BYTES_AT = 3 * INTEGER_BYTES;
const PREFIX_LENGTH_AT = 4 * INTEGER_BYTES;

/**
 * Adds a change of a key to the usage of every quota that covers it. It runs for every key, so it
 * changes the numbers in a copy of the record, without decoding it.
 */
export function addQuotaUsage(
  set: WorkingSet,
  key: string,
  keys: number,
  bytes: number,
  order = set.order,
): void {
  const record = set.get(QUOTAS_ROW);
  if (record === undefined) return;
  const keyBytes = Buffer.from(key);
  // The record has the UTF-8 of each prefix, which is not its bytes if it has escaped ones.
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
  if (updated !== undefined) set.put(QUOTAS_ROW, updated);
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
    else set.put(QUOTAS_ROW, encodeQuotas(others));
    return { status: 'deleted', revision };
  }
  const counts = before ?? usage;
  if (counts === undefined || others.length >= QUOTAS_MAX) return { status: 'too-large' };
  const { keys, bytes } = counts;
  set.put(QUOTAS_ROW, encodeQuotas([...others, { prefix, keysMax, bytesMax, keys, bytes }]));
  return { status: 'set', revision };
}

/** `o` + a prefix: the limits of its quota, and its usage. */

import { rest, struct, INTEGER, KEY, encode, decode, type Field } from '../codec/fields.js';
import { encodeKey } from '../key-order.js';
import { rowsUnder, type RowBounds, type Row } from '../rows.js';

const QUOTA_PREFIX = 'o';
export const QUOTA_ROWS: RowBounds = rowsUnder(QUOTA_PREFIX);

/** Holds the number of quota rows. */
export const QUOTA_COUNT_ROW: Row = 'mquotacount';

/** Before state format 10, this one row holds all quotas. It is absent if there are none. */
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

export function quotaRow(prefix: string): Row {
  return QUOTA_PREFIX + encodeKey(prefix);
}

const QUOTAS: Field<readonly Quota[]> = rest(
  struct({ keysMax: INTEGER, bytesMax: INTEGER, keys: INTEGER, bytes: INTEGER, prefix: KEY }),
);

/** Encodes one quota's own row, or the row that all quotas share before state format 10. */
export function encodeQuotas(quotas: readonly Quota[]): Buffer {
  return encode(QUOTAS, quotas);
}

export function decodeQuotas(record: Buffer | undefined): readonly Quota[] {
  return record === undefined ? [] : decode(QUOTAS, record);
}

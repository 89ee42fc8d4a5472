/** The order of keys, and their ranges. */

import { bytesOfKey, keyFromBytes } from '../../api/byte-keys.js';
import { KEY_ROWS, fromLatin1, isAscii, rowsUnder, toLatin1, type Row, type RowBounds } from './rows.js';

/** The keys from `start` (inclusive) to `end` (exclusive), in byte order. Both are optional. */
export interface KeyRange {
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

/** How keys become part of rows, which decides their order. */
export interface KeyOrder {
  /** Encodes a key for use in a row. The encoded strings sort in the same order as the keys. */
  readonly encodeKey: (key: string) => string;
  readonly decodeKey: (encoded: string) => string;
  readonly keyRow: (key: string) => Row;
  readonly keyOfRow: (row: Row) => string;
  readonly rangeRows: (range: KeyRange) => RowBounds;
  /** The rows of all keys that begin with `prefix`. */
  readonly prefixRows: (prefix: string) => RowBounds;
  /** The keys that begin with `prefix`. */
  readonly rangeOfPrefix: (prefix: string) => KeyRange;
}

/** @param prefixEnd the first key after all that begin with the prefix, if there is one */
function createOrder(
  encode: KeyOrder['encodeKey'],
  decode: KeyOrder['decodeKey'],
  prefixEnd: (prefix: string) => string | undefined,
): KeyOrder {
  const toRow = (key: string): Row => KEY_ROWS.gte + encode(key);
  return {
    encodeKey: encode,
    decodeKey: decode,
    keyRow: toRow,
    keyOfRow: (row) => decode(row.slice(1)),
    rangeRows: ({ start = '', end }) => ({
      gte: toRow(start),
      lt: end === undefined ? KEY_ROWS.lt : toRow(end),
    }),
    prefixRows: (prefix) => rowsUnder(toRow(prefix)),
    rangeOfPrefix: (prefix) => ({ start: prefix, end: prefixEnd(prefix) }),
  };
}

/** Rows hold the bytes of a key (`api/byte-keys.ts`). */
export const BYTE_ORDER: KeyOrder = createOrder(
  (key) => (isAscii(key) ? key : bytesOfKey(key).toString('latin1')),
  (encoded) => (isAscii(encoded) ? encoded : keyFromBytes(Buffer.from(encoded, 'latin1'))),
  (prefix) => {
    const { lt } = BYTE_ORDER.prefixRows(prefix);
    return lt === KEY_ROWS.lt ? undefined : BYTE_ORDER.keyOfRow(lt);
  },
);

/** Rows hold the UTF-8 of a key's text, so escaped bytes sort after nearly all characters. */
export const TEXT_ORDER = createOrder(toLatin1, fromLatin1, (prefix) => {
  const points = Array.from(prefix, (character) => character.codePointAt(0) ?? 0);
  while (points.at(-1) === 0x10ffff) points.pop();
  const last = points.pop();
  return last === undefined ? undefined : String.fromCodePoint(...points) + characterAtOrAfter(last + 1);
});

/** The first character at or after this code point, skipping surrogates. */
export function characterAtOrAfter(codePoint: number): string {
  return String.fromCodePoint(codePoint < 0xd800 ? codePoint : Math.max(codePoint, 0xe000));
}

/**
 * Helpers for comparing keys in memory. For stored rows, use `keyOrderOf`, since older state
 * formats have a different order.
 */
export const { encodeKey, decodeKey, keyRow, keyOfRow, rangeRows, prefixRows, rangeOfPrefix } = BYTE_ORDER;

/** In byte order: negative, 0, or positive. */
export function compareKeys(one: string, other: string): number {
  return one === other ? 0 : encodeKey(one) < encodeKey(other) ? -1 : 1;
}

export function hasPrefix(key: string, prefix: string): boolean {
  return encodeKey(key).startsWith(encodeKey(prefix));
}

export function rangeContains({ start = '', end }: KeyRange, key: string): boolean {
  return compareKeys(start, key) <= 0 && (end === undefined || compareKeys(key, end) < 0);
}

/** How many of the sorted rows are less than `row`. */
export function countBelow(sorted: readonly Row[], row: Row): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] ?? row) < row) low = middle + 1;
    else high = middle;
  }
  return low;
}

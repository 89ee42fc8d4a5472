/**
 * Converts the keys and ranges of requests from bytes to text (`api/byte-keys.ts`). The order stays
 * the same, since UTF-8 sorts by code points; only keys that are not UTF-8 sort after all others
 * with the same prefix.
 */

import { isUtf8 } from 'node:buffer';
import { keyFromBytes } from '../../api/byte-keys.js';
import { KEY_BYTES_MAX, keyError } from '../../api/limits.js';
import type { KeyOrRange } from '../../kv/compare-txn/command.js';
import { keyRow, rangeRows, type KeyRange } from '../../kv/rows.js';
import { characterAtOrAfter, rangeOfPrefix } from '../access/key-rights.js';
import { EtcdError } from './protocol/status.js';

/** Bytes of a range's end beyond these can't change how it compares with a key. */
const END_BYTES_MAX = KEY_BYTES_MAX + 1;

/** Converts the key of a write. */
export function keyOf(bytes: Uint8Array): string {
  if (bytes.length === 0) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: key is not provided');
  const key = textOf(bytes);
  const reason = keyError(key);
  if (reason === undefined) return key;
  throw new EtcdError('INVALID_ARGUMENT', `quorumkv: the key ${reason}`);
}

/**
 * Interprets `key` and `range_end` of a request; an end of one zero byte means no end. Returns
 * `none` for an empty range or an invalid key.
 */
export function keysOf(key: Uint8Array, rangeEnd: Uint8Array): KeyOrRange | 'none' {
  if (key.length === 0) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: key is not provided');
  const start = textOf(key);
  if (rangeEnd.length === 0) return keyError(start) === undefined ? { key: start } : 'none';
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { start };
  // If the start is not UTF-8, the end is escaped in the same way, to stay among such keys.
  const end = isUtf8(key) ? firstKeyAtOrAfter(rangeEnd.subarray(0, END_BYTES_MAX)) : textOf(rangeEnd);
  if (end === undefined) return { start };
  return keyRow(start) < keyRow(end) ? { start, end } : 'none';
}

/** A range without an end contains every key from its start on. */
export function rangeContains(range: KeyRange, key: string): boolean {
  const { gte, lt } = rangeRows(range);
  const row = keyRow(key);
  return row >= gte && row < lt;
}

/** The prefix that the range is equivalent to; undefined if there is none. */
export function prefixOf(key: Uint8Array, rangeEnd: Uint8Array): string | undefined {
  const end = Buffer.from(key);
  const last = end.findLastIndex((byte) => byte < 0xff);
  if (last < 0) return undefined;
  end[last] = (end[last] ?? 0) + 1;
  return end.subarray(0, last + 1).equals(rangeEnd) ? textOf(key) : undefined;
}

/** A `bytes` field as a Buffer. protobufjs decodes an omitted one as a plain array. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return bytes.length === 0 ? EMPTY : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
const EMPTY = Buffer.alloc(0);

function textOf(bytes: Uint8Array): string {
  return keyFromBytes(bufferOf(bytes));
}

/** The first text whose UTF-8 is not less than `bytes`; undefined if there is none. */
export function firstKeyAtOrAfter(bytes: Uint8Array): string | undefined {
  if (isUtf8(bytes)) return textOf(bytes);
  // Decoding replaces what is invalid, so the first difference is in the first invalid character.
  const replaced = Buffer.from(bufferOf(bytes).toString());
  let validBytes = 0;
  while (validBytes < bytes.length - 1 && bytes[validBytes] === replaced[validBytes]) validBytes += 1;
  while (!isUtf8(bytes.subarray(0, validBytes))) validBytes -= 1;
  const valid = textOf(bytes.subarray(0, validBytes));
  const next = characterAfter(bytes.subarray(validBytes));
  return next === undefined ? rangeOfPrefix(valid).end : valid + next;
}

/** The first character whose UTF-8 is greater than `bytes`, which are not a character. */
function characterAfter(bytes: Uint8Array): string | undefined {
  let low = 0;
  let high = CODE_POINT_MAX + 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (Buffer.compare(Buffer.from(characterAtOrAfter(middle)), bytes) < 0) low = middle + 1;
    else high = middle;
  }
  return low > CODE_POINT_MAX ? undefined : characterAtOrAfter(low);
}
const CODE_POINT_MAX = 0x10ffff;

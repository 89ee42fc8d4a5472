/** Converts the keys and ranges of requests from bytes to their text (`api/byte-keys.ts`). */

import { isUtf8 } from 'node:buffer';
import { keyFromBytes } from '../../api/byte-keys.js';
import { KEY_BYTES_MAX, keyError } from '../../api/limits.js';
import { BYTE_ORDER, TEXT_ORDER, characterAtOrAfter } from '../../kv/key-order.js';
import type { KeyOrRange } from '../../kv/operations/operation.js';
import { EtcdError } from './protocol/status.js';

/** Bytes of a range's bound beyond these can't change how it compares with a key. */
const BOUND_BYTES_MAX = KEY_BYTES_MAX + 1;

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
 *
 * @param order that of the rows in which the range will be looked up
 */
export function keysOf(key: Uint8Array, rangeEnd: Uint8Array, order = BYTE_ORDER): KeyOrRange | 'none' {
  if (key.length === 0) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: key is not provided');
  const start = textOf(key.subarray(0, BOUND_BYTES_MAX));
  if (rangeEnd.length === 0) return keyError(start) === undefined ? { key: start } : 'none';
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { start };
  const bound = rangeEnd.subarray(0, BOUND_BYTES_MAX);
  // In the order of text, an escaped end would lie far beyond a start that is UTF-8.
  const end = order === TEXT_ORDER && isUtf8(key) ? firstKeyAtOrAfter(bound) : textOf(bound);
  if (end === undefined) return { start };
  return order.keyRow(start) < order.keyRow(end) ? { start, end } : 'none';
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
  return next === undefined ? TEXT_ORDER.rangeOfPrefix(valid).end : valid + next;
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

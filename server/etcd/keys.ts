/** Converts the keys and ranges of requests from bytes to their text (`api/byte-keys.ts`). */

import { keyFromBytes } from '../../api/byte-keys.js';
import { KEY_BYTES_MAX, keyError } from '../../api/limits.js';
import { compareKeys } from '../../state-machine/kv/key-order.js';
import type { KeyOrRange } from '../../state-machine/kv/operations/operation.js';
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
 */
export function keysOf(key: Uint8Array, rangeEnd: Uint8Array): KeyOrRange | 'none' {
  if (key.length === 0) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: key is not provided');
  const start = textOf(key.subarray(0, BOUND_BYTES_MAX));
  if (rangeEnd.length === 0) return keyError(start) === undefined ? { key: start } : 'none';
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { start };
  const end = textOf(rangeEnd.subarray(0, BOUND_BYTES_MAX));
  return compareKeys(start, end) < 0 ? { start, end } : 'none';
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

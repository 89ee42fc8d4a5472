/** Between the messages of etcd and the keys that a move copies. */

import { keyFromBytes } from '../../../../api/byte-keys.js';
import type { Received } from '../../../../api/etcd/messages.js';
import type { KeyValue } from './stores.js';

/** The range of all keys. */
export const EVERY_KEY = { key: Buffer.of(0), range_end: Buffer.of(0) };

export function toKeyValue(kv: Received<'KeyValue'>): KeyValue {
  return {
    key: toBuffer(kv.key),
    value: toBuffer(kv.value),
    createRevision: kv.create_revision,
    modRevision: kv.mod_revision,
    lease: String(kv.lease),
  };
}

const SHOWN_LENGTH_MAX = 200;

/** For messages; a long key is cut short. */
export function describeKey(bytes: Buffer): string {
  const key = keyFromBytes(bytes);
  const shown = JSON.stringify(key.slice(0, SHOWN_LENGTH_MAX));
  return `the key ${shown}${key.length > SHOWN_LENGTH_MAX ? `… (${bytes.length} bytes)` : ''}`;
}

/** An omitted protobuf field defaults to a value that is not a `Buffer`. */
function toBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes);
}

/** For a nested message that etcd always sends. */
export function required<T>(message: T | null, name: string): T {
  if (message === null) throw new Error(`an etcd API response is missing its ${name}`);
  return message;
}

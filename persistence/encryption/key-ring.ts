/** Keys that encrypt other keys, not data. */

import { createHmac } from 'node:crypto';
import { createAead, type Aead } from './aead.js';

const KEY_ID_CHARS = 8;

export interface WrappingKey {
  /** Identifies the key in files and messages, without revealing it. */
  readonly id: string;
  readonly aead: Aead;
}

/** The configured master keys. */
export interface KeyRing {
  /** The key that encrypts. Undefined: new data is not encrypted. */
  readonly current: WrappingKey | undefined;
  /** The keys that may decrypt, including the current one. */
  readonly all: readonly WrappingKey[];
}

/** @param key of `KEY_BYTES` */
export function wrappingKey(key: Uint8Array): WrappingKey {
  const id = createHmac('sha256', key).update('quorumkv key id').digest('hex').slice(0, KEY_ID_CHARS);
  return { id, aead: createAead(key) };
}

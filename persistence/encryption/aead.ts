/**
 * AES-256-GCM. The result is `[nonce: 12][ciphertext][tag: 16]`. A `context` that names the data
 * and its position is authenticated too, so that data that was moved elsewhere does not decrypt.
 */

import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';

export const KEY_BYTES = 32;
const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
/** Added by encryption. */
export const SEAL_BYTES = NONCE_BYTES + TAG_BYTES;

/** The offset of the ciphertext in a sealed result. The ciphertext is as long as the plaintext. */
export const CIPHERTEXT_AT = NONCE_BYTES;

/** The rest of a nonce is a counter. */
const NONCE_PREFIX_BYTES = 8;
const NONCES_PER_PREFIX = 2 ** 32;

export interface Aead {
  /** @param context what the data is, and its position */
  seal(context: string, plain: Uint8Array): Buffer;
  /**
   * Like `seal`, without a copy. `sealed` must hold the plaintext at `CIPHERTEXT_AT`, followed by
   * `TAG_BYTES` of free space.
   */
  sealInPlace(context: string, sealed: Buffer): void;
  /** Undefined if the data was not sealed with this key and context. */
  open(context: string, sealed: Uint8Array): Buffer | undefined;
}

/** @param key of `KEY_BYTES` */
export function createAead(key: Uint8Array): Aead {
  const nextNonce = nonces();
  const sealInPlace: Aead['sealInPlace'] = (context, sealed) => {
    const tagAt = sealed.length - TAG_BYTES;
    const nonce = nextNonce();
    const cipher = createCipheriv(CIPHER, key, nonce);
    cipher.setAAD(Buffer.from(context, 'utf8'));
    sealed.set(nonce, 0);
    sealed.set(cipher.update(sealed.subarray(NONCE_BYTES, tagAt)), NONCE_BYTES);
    cipher.final();
    sealed.set(cipher.getAuthTag(), tagAt);
  };
  return {
    sealInPlace,
    seal(context, plain) {
      const sealed = Buffer.allocUnsafeSlow(plain.length + SEAL_BYTES);
      sealed.set(plain, NONCE_BYTES);
      sealInPlace(context, sealed);
      return sealed;
    },
    open(context, sealed) {
      const tagAt = sealed.length - TAG_BYTES;
      if (tagAt < NONCE_BYTES) return undefined;
      const nonce = sealed.subarray(0, NONCE_BYTES);
      const decipher = createDecipheriv(CIPHER, key, nonce, { authTagLength: TAG_BYTES });
      decipher.setAAD(Buffer.from(context, 'utf8'));
      decipher.setAuthTag(sealed.subarray(tagAt));
      const plain = decipher.update(sealed.subarray(NONCE_BYTES, tagAt));
      try {
        decipher.final();
      } catch {
        return undefined;
      }
      return plain;
    },
  };
}

/** The authentication tag, which identifies a sealed message. */
export function tagOf(sealed: Uint8Array): Uint8Array {
  return sealed.subarray(sealed.length - TAG_BYTES);
}

/**
 * A nonce must never be used twice with the same key (NIST SP 800-38D, 8.2.1), not even after a
 * crash that lost the last writes. So each process combines a random prefix with a counter.
 */
function nonces(): () => Buffer {
  const nonce = Buffer.alloc(NONCE_BYTES);
  let count = NONCES_PER_PREFIX;
  return () => {
    if (count === NONCES_PER_PREFIX) {
      randomBytes(NONCE_PREFIX_BYTES).copy(nonce);
      count = 0;
    }
    nonce.writeUInt32BE(count, NONCE_PREFIX_BYTES);
    count += 1;
    return nonce;
  };
}

/** Passwords, of which only the scrypt hash is stored, and the tokens that a login returns. */

import { createHmac, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { isSame } from '../common/bearer.js';
import { ServiceError } from '../../api/service-error.js';

export interface HashedPassword {
  /** Both are in hex. */
  readonly salt: string;
  readonly key: string;
}

const KEY_BYTES = 32;
const DUMMY_HASH: HashedPassword = { salt: '00'.repeat(16), key: '00'.repeat(KEY_BYTES) };
/** The most passwords that may wait to be checked. */
const WAITING_MAX = 100;

export async function hashPassword(password: string): Promise<HashedPassword> {
  const salt = randomBytes(16);
  return { salt: salt.toString('hex'), key: (await derive(password, salt)).toString('hex') };
}

/**
 * Without `hashed` it returns false, but takes just as long, so that timing doesn't reveal which
 * users exist. Rejects with `overloaded` if too many checks are waiting.
 */
export async function verifyPassword(password: string, hashed: HashedPassword | undefined): Promise<boolean> {
  const { salt, key } = hashed ?? DUMMY_HASH;
  const derived = await derive(password, Buffer.from(salt, 'hex'));
  return timingSafeEqual(derived, Buffer.from(key, 'hex')) && hashed !== undefined;
}

const scryptAsync = promisify<string, Buffer, number, Buffer>(scrypt);
let waiting = 0;
let last: Promise<unknown> = Promise.resolve();

/** One at a time: each takes some 50 ms of libuv's pool, which the storage engine needs as well. */
async function derive(password: string, salt: Buffer): Promise<Buffer> {
  if (waiting >= WAITING_MAX)
    throw new ServiceError('overloaded', 'too many passwords are waiting to be checked');
  waiting += 1;
  const derived = last.then(() => scryptAsync(password, salt, KEY_BYTES));
  last = derived.catch(() => undefined).finally(() => (waiting -= 1));
  return derived;
}

const LIFETIME_MS = 3_600_000;
/** Allowed in a token (RFC 6750 §2.1), but not in a name. */
const SEPARATOR = '~';

/**
 * Tokens for users who have logged in with a password. They are signed instead of stored, so every
 * node accepts them. Changing the password invalidates them.
 */
export class LoginTokens {
  readonly #secret: string;

  /** @param secret shared by the nodes; if it is empty, only this process accepts its tokens */
  constructor(secret: string) {
    this.#secret = secret === '' ? randomBytes(32).toString('hex') : secret;
  }

  create(name: string, password: HashedPassword): string {
    const expiresMs = String(Date.now() + LIFETIME_MS);
    return [name, expiresMs, this.#signatureOf(name, expiresMs, password)].join(SEPARATOR);
  }

  /** The user that the token was created for, and its expiry; undefined if it is not valid. */
  verify(
    token: string,
    passwordOf: (name: string) => HashedPassword | undefined,
  ): { readonly name: string; readonly expiresMs: number } | undefined {
    const [name = '', expiresMs = '', signature = ''] = token.split(SEPARATOR);
    const password = passwordOf(name);
    if (password === undefined || !(Number(expiresMs) > Date.now())) return undefined;
    const expected = this.#signatureOf(name, expiresMs, password);
    const isSigned = isSame(Buffer.from(signature), Buffer.from(expected));
    return isSigned ? { name, expiresMs: Number(expiresMs) } : undefined;
  }

  #signatureOf(name: string, expiresMs: string, { salt, key }: HashedPassword): string {
    const signed = ['login', name, expiresMs, salt, key].join(SEPARATOR);
    return createHmac('sha256', this.#secret).update(signed).digest('base64url');
  }
}

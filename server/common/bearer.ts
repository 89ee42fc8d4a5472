/** `Authorization: Bearer` (RFC 6750), with comparison in constant time. */

import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

/** The digest of the token in the header; undefined if there is none. */
export function digestOfBearer(request: Pick<IncomingMessage, 'headers'>): Buffer | undefined {
  const token = tokenOfBearer(request);
  return token === undefined ? undefined : digestOf(token);
}

export function tokenOfBearer({ headers }: Pick<IncomingMessage, 'headers'>): string | undefined {
  return /^Bearer +(\S+) *$/i.exec(headers.authorization ?? '')?.[1];
}

export function digestOf(token: string): Buffer {
  // Each request with a token passes here, and a buffer from the pool is cheaper than a new one.
  return Buffer.from(hash('sha256', token), 'hex');
}

export function isSame(one: Buffer, other: Buffer): boolean {
  return one.length === other.length && timingSafeEqual(one, other);
}

export function bearer(secret: string | undefined): { readonly Authorization?: string } {
  return secret === undefined ? {} : { Authorization: `Bearer ${secret}` };
}

/** RFC 9110 §11.6.1: how to authenticate. */
export const CHALLENGE = 'Bearer realm="quorumkv"';

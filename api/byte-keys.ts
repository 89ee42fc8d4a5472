/**
 * Keys are bytes in etcd, but text in this store. A byte that is not valid UTF-8 is escaped as a
 * private-use character, U+10FE00 plus the byte, so every etcd key survives a round trip. Other
 * keys are the same in both.
 */

import { isUtf8 } from 'node:buffer';

const BASE = 0x10fe00;
const ESCAPED_BYTE = /[\u{10fe80}-\u{10feff}]/u;

export function keyFromBytes(bytes: Buffer): string {
  const text = bytes.toString('utf8');
  if (isUtf8(bytes) && !ESCAPED_BYTE.test(text)) return text;
  let key = '';
  for (let at = 0; at < bytes.length;) {
    const character = characterAt(bytes, at);
    key += character ?? String.fromCodePoint(BASE + (bytes[at] ?? 0));
    at += character === undefined ? 1 : Buffer.byteLength(character);
  }
  return key;
}

export function bytesOfKey(key: string): Buffer {
  if (!ESCAPED_BYTE.test(key)) return Buffer.from(key);
  const bytesOf = (character: string): Buffer =>
    ESCAPED_BYTE.test(character) ? Buffer.of((character.codePointAt(0) ?? 0) - BASE) : Buffer.from(character);
  return Buffer.concat(Array.from(key, bytesOf));
}

/** Undefined if no character starts there, or if it could be mistaken for an escaped byte. */
function characterAt(bytes: Buffer, at: number): string | undefined {
  const length = [1, 2, 3, 4].find(
    (size) => at + size <= bytes.length && isUtf8(bytes.subarray(at, at + size)),
  );
  const character = bytes.toString('utf8', at, at + (length ?? 0));
  return length === undefined || ESCAPED_BYTE.test(character) ? undefined : character;
}

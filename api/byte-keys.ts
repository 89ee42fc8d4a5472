/**
 * A key is bytes, and every key has one name as text, which commands and HTTP use. UTF-8 is its own
 * name. A byte that is not valid UTF-8 is escaped as a private-use character, U+10FE00 plus the
 * byte, and so are the four bytes of such a character.
 *
 * Some texts are not produced by that rule: those whose escaped bytes form valid UTF-8. They name
 * their own UTF-8 instead, so that no two texts share a key.
 */

import { isUtf8 } from 'node:buffer';
import { ESCAPED_BYTE } from './escaped-byte.js';

const BASE = 0x10fe00;

export function keyFromBytes(bytes: Buffer): string {
  if (!isUtf8(bytes)) return escapeBytes(bytes);
  const text = bytes.toString('utf8');
  return escapedBytesOf(text) === undefined ? text : escapeBytes(bytes);
}

export function bytesOfKey(key: string): Buffer {
  return escapedBytesOf(key) ?? Buffer.from(key);
}

/** The bytes that the text stands for; undefined if they are its own UTF-8. */
function escapedBytesOf(text: string): Buffer | undefined {
  if (!ESCAPED_BYTE.test(text)) return undefined;
  const bytes = Buffer.allocUnsafe(Buffer.byteLength(text));
  let length = 0;
  for (const character of text) {
    if (ESCAPED_BYTE.test(character))
      length = bytes.writeUInt8((character.codePointAt(0) ?? 0) - BASE, length);
    else length += bytes.write(character, length);
  }
  const unescaped = bytes.subarray(0, length);
  // The recursion ends, since each level replaces four bytes by one.
  return keyFromBytes(unescaped) === text ? unescaped : undefined;
}

function escapeBytes(bytes: Buffer): string {
  let key = '';
  for (let at = 0; at < bytes.length;) {
    const character = characterAt(bytes, at);
    key += character ?? String.fromCodePoint(BASE + (bytes[at] ?? 0));
    at += character === undefined ? 1 : Buffer.byteLength(character);
  }
  return key;
}

/** Undefined if no character starts there, or if it could be mistaken for an escaped byte. */
function characterAt(bytes: Buffer, at: number): string | undefined {
  const first = bytes[at] ?? 0;
  if (first < 0x80) return String.fromCharCode(first);
  if (first < 0xc2) return undefined;
  const encoded = bytes.subarray(at, at + (first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4));
  if (!isUtf8(encoded)) return undefined;
  const character = encoded.toString('utf8');
  return ESCAPED_BYTE.test(character) ? undefined : character;
}

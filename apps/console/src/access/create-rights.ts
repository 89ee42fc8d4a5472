/** Answers questions about a user's rights from the answer of `GET /whoami`. */

import { ESCAPED_BYTE } from '../../../../api/escaped-byte.js';
import type { WhoamiResponse } from '../../../../api/types/whoami.js';

export interface Rights {
  /** Null if the cluster requires no credentials. */
  readonly name: string | null;
  /** The node has said that it requires no credentials. */
  readonly isOpen: boolean;
  /** The node serves only its own machine. */
  readonly isProtected: boolean;
  readonly isAdmin: boolean;
  /** May read every key, which the events and the log also require. */
  readonly readsAll: boolean;
  readonly readsAny: boolean;
  /** Changes whenever the set of readable keys does. */
  readonly readScope: string;
  readonly writesAny: boolean;
  readonly mayWrite: (key: string) => boolean;
  /** Whether any key with this prefix may be written. */
  readonly mayWriteBelow: (prefix: string) => boolean;
  /** Whether every key with this prefix may be written. */
  readonly mayWriteAll: (prefix: string) => boolean;
}

/** Assumed if the node can't tell. */
export const UNRESTRICTED: WhoamiResponse = { name: null, admin: true, read: [{}], write: [{}] };

/** Sorts after every byte. */
const END = '\u0100';

/** One character for each byte, so that strings compare as the keys do. */
function encodeKey(key: string): string {
  const encoder = new TextEncoder();
  return Array.from(key, (character) =>
    ESCAPED_BYTE.test(character)
      ? String.fromCharCode((character.codePointAt(0) ?? 0) & 0xff)
      : String.fromCharCode(...encoder.encode(character)),
  ).join('');
}

export function createRights(whoami: WhoamiResponse): Rights {
  const { name, admin, read, write } = whoami;
  const writable = write.map(({ start = '', end }) => ({
    start: encodeKey(start),
    end: end === undefined ? END : encodeKey(end),
  }));
  /** Whether a writable key lies between these encoded ones, inclusive. */
  const overlaps = (first: string, last: string): boolean =>
    writable.some(({ start, end }) => start <= last && first < end);
  return {
    name,
    isOpen: name === null && whoami !== UNRESTRICTED,
    isProtected: whoami.protected === true,
    isAdmin: admin,
    readsAll: read.some(({ start, end }) => start === undefined && end === undefined),
    readsAny: read.length > 0,
    readScope: JSON.stringify(read),
    writesAny: write.length > 0,
    mayWrite: (key) => overlaps(encodeKey(key), encodeKey(key)),
    mayWriteBelow: (prefix) => overlaps(encodeKey(prefix), encodeKey(prefix) + END),
    mayWriteAll: (prefix) =>
      writable.some(({ start, end }) => start <= encodeKey(prefix) && encodeKey(prefix) + END <= end),
  };
}

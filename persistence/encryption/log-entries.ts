/**
 * Encrypts the entries of a log, each bound to its index and term. Configurations are not
 * encrypted, since they are needed to open the log; they only contain members and their addresses.
 */

import type { Entry } from '../../raft/entry.js';
import { damaged } from '../errors.js';
import { CIPHERTEXT_AT, SEAL_BYTES, type Aead } from './aead.js';

/** Writes the payload of an entry as it is stored, and returns its end. */
export function writePayload(bytes: Buffer, at: number, entry: Entry, aead: Aead | undefined): number {
  const { type, data } = entry;
  if (aead === undefined || type === 'configuration') {
    bytes.set(data, at);
    return at + data.length;
  }
  const end = at + data.length + SEAL_BYTES;
  bytes.set(data, at + CIPHERTEXT_AT);
  aead.sealInPlace(contextOf(entry), bytes.subarray(at, end));
  return end;
}

/** @param stored an entry with its payload as it is stored. @throws StorageError `damaged` */
export function readPayload(stored: Entry, aead: Aead | undefined): Entry {
  if (aead === undefined || stored.type === 'configuration') return stored;
  const data = aead.open(contextOf(stored), stored.data);
  if (data === undefined) throw damaged(`log entry ${stored.index}`, "it can't be decrypted");
  return { ...stored, data };
}

function contextOf({ index, term, type }: Entry): string {
  return `log ${index} ${term} ${type}`;
}

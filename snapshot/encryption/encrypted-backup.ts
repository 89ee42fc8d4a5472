/** Encrypted backups: an encrypted snapshot, and its SHA-256 in the clear. */

import { createHash } from 'node:crypto';
import type { KeyRing, WrappingKey } from '../../persistence/encryption/key-ring.js';
import type { SnapshotSource } from '../decoder.js';
import { SnapshotError } from '../errors.js';
import { DIGEST_BYTES } from '../format.js';
import {
  beginFile,
  FILE_HEADER_BYTES,
  fileBytesFor,
  keyIdOf,
  openFile,
  plainBytesIn,
  readPlain,
} from './encrypted-file.js';

/** The length of the encrypted backup of a snapshot. */
export function backupBytesFor(plainBytes: number): number {
  return fileBytesFor(plainBytes) + DIGEST_BYTES;
}

export async function* encryptedBackup(
  plain: AsyncIterable<Buffer>,
  key: WrappingKey,
): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  const sealer = beginFile(key);
  const hashed = (data: Buffer): Buffer => {
    hash.update(data);
    return data;
  };
  for await (const chunk of plain) yield hashed(sealer.push(chunk));
  yield hashed(sealer.end());
  yield hash.digest();
}

/**
 * Returns the plain snapshot of a backup, whether it is encrypted or not.
 *
 * @throws SnapshotError `unsupported` if its key is not configured
 */
export async function decryptedBackup(
  source: SnapshotSource,
  keys: KeyRing | undefined,
): Promise<SnapshotSource> {
  const read = (offset: number, bytes: number): Promise<Buffer> =>
    source.read(offset, Math.max(0, Math.min(bytes, source.bytes - DIGEST_BYTES - offset)));
  const header = await read(0, FILE_HEADER_BYTES);
  const id = keyIdOf(header);
  if (id === undefined) return source;
  const key = keys?.all.find((given) => given.id === id);
  if (key === undefined) {
    const remedy = 'storage.encryption must point to the file that contains that key';
    throw new SnapshotError('unsupported', `it is encrypted with key ${id}; ${remedy}`);
  }
  const file = openFile(header, key);
  if (file === undefined) throw new SnapshotError('damaged', "its header can't be decrypted", { offset: 0 });
  return {
    bytes: plainBytesIn(source.bytes - DIGEST_BYTES),
    read: (offset, bytes) => readPlain(read, file, offset, bytes),
  };
}

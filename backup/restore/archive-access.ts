/** Access to an archive, and to its full backups. */

import { createHash } from 'node:crypto';
import { open, readFile, rm, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { ZLIB_CODEC } from '../../snapshot/files/zlib-codec.js';
import { readCatalog, type Catalog } from '../catalog.js';
import { ArchiveError } from '../errors.js';
import type { FullBackup } from '../names.js';
import type { Target } from '../targets/target.js';
import type { KeyRing } from '../../persistence/encryption/key-ring.js';
import { describeReadError, parseKeys } from '../../persistence/encryption/key-file.js';
import { decryptedBackup } from '../../snapshot/encryption/encrypted-backup.js';
import { SnapshotError } from '../../snapshot/errors.js';
import { DIGEST_BYTES, type SnapshotHeader } from '../../snapshot/format.js';
import { sourceOfFile, type ReadOptions, type ReadSnapshot } from '../../snapshot/read.js';

/** What is needed to read an archive. */
export interface ArchiveAccess {
  readonly target: Target;
  readonly keys: KeyRing | undefined;
  /** A directory for temporary files, which the caller removes. */
  readonly directory: string;
  readonly signal: AbortSignal;
  /** Called with the current step and its progress, from 0 to 1. */
  readonly progress: (step: string, share: number) => void;
}

/** Reads a key file in the format of `storage.encryption.keyFile`. */
export async function readKeyFile(file: string): Promise<KeyRing> {
  const bytes = await readFile(file).catch((error: unknown) => {
    throw new Error(describeReadError(error));
  });
  return parseKeys(bytes, (why) => new Error(`${file}: ${why}`));
}

/** The catalog of a target, which must have a full backup. */
export async function readBackups(target: Target, signal: AbortSignal): Promise<Catalog> {
  const catalog = await readCatalog(target, { signal });
  if (catalog.fullBackups.length > 0) return catalog;
  throw new Error(`${target.location} has no full backup; use the location from the cluster's backups.to`);
}

/**
 * Downloads a full backup into a temporary file, since a snapshot may be read more than once.
 *
 * @param clusterId the cluster that the archive belongs to, if that is known
 * @param read must verify the snapshot
 * @throws ArchiveError
 */
export async function readFullBackup(
  access: ArchiveAccess,
  full: FullBackup,
  clusterId: string | undefined,
  read: (snapshot: ReadOptions) => Promise<ReadSnapshot>,
): Promise<SnapshotHeader> {
  const { keys, directory, signal, progress } = access;
  const { name } = full;
  const file = path.join(directory, 'full.snap');
  const handle = await open(file, 'w+');
  try {
    const bytes = await download(access, full, handle);
    const { header } = await read({
      source: await decryptedBackup(sourceOfFile(handle, bytes), keys),
      codec: ZLIB_CODEC,
      cancelled: () => signal.aborted,
      progress: (done) => progress('reading a full backup', done.bytes / done.totalBytes),
    });
    if (header.applied.index !== full.index || header.applied.term !== full.term)
      throw new ArchiveError('damaged', `${name} is damaged: its content does not match its name`);
    if (clusterId !== undefined && header.clusterId !== clusterId)
      throw new ArchiveError('conflict', `${name} belongs to cluster ${header.clusterId}, not ${clusterId}`);
    return header;
  } catch (error) {
    if (!(error instanceof SnapshotError) || (error.fault !== 'damaged' && error.fault !== 'unsupported'))
      throw error;
    throw new ArchiveError(error.fault, `${name} cannot be read: ${error.message}`, error);
  } finally {
    await handle.close();
    await rm(file);
  }
}

/** Checks the SHA-256 at the end first, since a damaged header looks like another key or format. */
async function download({ target, signal, progress }: ArchiveAccess, full: FullBackup, to: FileHandle) {
  const chunks = await target.get(full.name, { signal });
  if (chunks === undefined) throw new ArchiveError('damaged', `${full.name} is missing`);
  const hash = createHash('sha256');
  const hashedBytes = Math.max(0, full.bytes - DIGEST_BYTES);
  let bytes = 0;
  for await (const chunk of chunks) {
    hash.update(chunk.subarray(0, Math.max(0, hashedBytes - bytes)));
    await to.writeFile(chunk);
    bytes += chunk.length;
    progress('fetching a full backup', bytes / full.bytes);
  }
  if (!hash.digest().equals(await sourceOfFile(to, bytes).read(hashedBytes, DIGEST_BYTES)))
    throw new ArchiveError('damaged', `${full.name} is damaged: its checksum does not match`);
  return bytes;
}

/**
 * Whether the error affects only individual objects, so that the rest of the archive may be usable.
 */
export function isFaultOfObject(error: unknown): error is ArchiveError {
  return error instanceof ArchiveError && (error.fault === 'damaged' || error.fault === 'conflict');
}

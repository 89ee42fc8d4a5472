/**
 * Finds the files that another program has deleted, truncated or replaced under a running node.
 * Writes to such a file still succeed, so only the next start would notice. Each open store
 * registers a check, since only the store knows which files it needs.
 *
 * Only a missing file, missing bytes or a different inode count as a loss. Changed times, modes and
 * link counts don't, and neither does a check that throws, for example for lack of permission.
 */

import { statSync, type BigIntStats } from 'node:fs';
import { stat, type FileHandle } from 'node:fs/promises';
import { StorageError, type StoragePart } from '../errors.js';
import { errorCode } from '../files.js';

export interface LostFile {
  readonly file: string;
  readonly how: 'deleted' | 'truncated' | 'replaced';
}

export interface Loss extends LostFile {
  /**
   * The write-ahead log is a separate part, since flushing the state repairs its loss, but not the
   * loss of the state's other files.
   */
  readonly part: StoragePart | 'write-ahead log';
}

/**
 * The error that stops a store before it changes files that may now belong to another directory.
 */
export function lostFileError({ file, how }: LostFile): StorageError {
  return new StorageError(
    'recoverable',
    `${file} was ${how} while the node was running; start the node again`,
  );
}

/** With `sample`, a check of many files covers only the next few, in rotation. */
export type Coverage = 'sample' | 'all';

export type FileCheck = (coverage: Coverage) => Promise<LostFile | undefined>;

export class FileChecks {
  readonly #parts = new Map<FileCheck, Loss['part']>();

  /** Returns a function that removes the check, which a store calls before closing its files. */
  add(part: Loss['part'], check: FileCheck): () => void {
    this.#parts.set(check, part);
    return () => void this.#parts.delete(check);
  }

  /** Makes one system call at a time, so that the thread pool stays free for writes. */
  async findLosses(coverage: Coverage): Promise<readonly Loss[]> {
    const losses: Loss[] = [];
    for (const [check, part] of this.#parts) {
      const lost = await check(coverage).catch(() => undefined);
      if (lost !== undefined && this.#parts.has(check)) losses.push({ part, ...lost });
    }
    return losses;
  }
}

/** Undefined if the file is missing. Inodes may need 64 bits. */
export async function statFile(file: string): Promise<BigIntStats | undefined> {
  try {
    return await stat(file, { bigint: true });
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || errorCode(error) === 'ENOTDIR') return undefined;
    throw error;
  }
}

export async function checkFile(
  file: string,
  bytesMin: number,
  inode?: bigint,
): Promise<LostFile | undefined> {
  const found = await statFile(file);
  if (found === undefined) return { file, how: 'deleted' };
  if (inode !== undefined && found.ino !== inode) return { file, how: 'replaced' };
  return found.size < bytesMin ? { file, how: 'truncated' } : undefined;
}

/**
 * Returns the inode of a file that was just opened for writing, by which time overlayfs has copied
 * it to the upper layer. Undefined if the path and the descriptor report different inodes.
 */
export async function findStableInode(file: string, handle: FileHandle): Promise<bigint | undefined> {
  const [named, opened] = await Promise.all([statFile(file), handle.stat({ bigint: true })]);
  return named === undefined || named.ino === opened.ino ? opened.ino : undefined;
}

/**
 * Returns a function that checks whether the path still leads to the same directory. A file in that
 * directory must be open for writing, so that the directory keeps its inode.
 */
export function createDirectoryCheck(directory: string): () => LostFile | undefined {
  const readInode = () => statSync(directory, { bigint: true, throwIfNoEntry: false })?.ino;
  const inode = readInode();
  return () => {
    try {
      const found = readInode();
      if (found === inode) return undefined;
      return { file: directory, how: found === undefined ? 'deleted' : 'replaced' };
    } catch {
      return undefined;
    }
  };
}

/** The minimum size of each file, by path. */
export type FileSizes = ReadonlyMap<string, number>;

export const SAMPLE_FILES = 32;

/**
 * Returns a check of immutable files, by size only. Inodes are ignored, since a copy is as good as
 * the original, and some file systems renumber closed files.
 *
 * @param list returns the files needed now; a store unlists a file before deleting it
 */
export function createSizeCheck(list: () => FileSizes | Promise<FileSizes>): FileCheck {
  let next = 0;
  return async (coverage) => {
    const sizes = await list();
    let files = [...sizes.keys()];
    if (coverage === 'sample') {
      if (next >= files.length) next = 0;
      files = files.slice(next, next + SAMPLE_FILES);
      next += SAMPLE_FILES;
    }
    for (const file of files) {
      const lost = await checkFile(file, sizes.get(file) ?? 0);
      if (lost !== undefined && (await list()).has(file)) return lost;
    }
    return undefined;
  };
}

/** Snapshots in a directory of the file system. */

import { open, readdir, rename, rm, stat, statfs, truncate, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { lostFileError, type LostFile } from '../../persistence/checks/file-checks.js';
import { oneLine } from '../../persistence/errors.js';
import { makeDirectory, readFully, syncDirectory, withFile } from '../../persistence/files.js';
import type { FileEntry, SnapshotDirectory } from '../directory.js';
import { SnapshotError } from '../errors.js';

/**
 * Creates the directory if necessary.
 *
 * @param checkPath while this reports a loss, no file is changed, since the path may lead to
 *   another directory
 * @throws Error of the file system
 */
export async function openSnapshotDirectory(
  directory: string,
  checkPath?: () => LostFile | undefined,
): Promise<SnapshotDirectory> {
  await makeDirectory(directory);
  const fileOf = (name: string): string => path.join(directory, name);
  const ownFileOf = (name: string): string => {
    const lost = checkPath?.();
    if (lost !== undefined) throw lostFileError(lost);
    return fileOf(name);
  };
  /** Files stay open from the first append on, so that a sync reports every failed write. */
  const appending = new Map<string, FileHandle>();
  const inFlight = new Set<Promise<unknown>>();

  async function run<T>(what: string, work: () => Promise<T>): Promise<T> {
    const running = work();
    inFlight.add(running);
    try {
      return await running;
    } catch (error) {
      throw new SnapshotError('io', `${directory}: ${what}: ${oneLine(error)}`, { cause: error });
    } finally {
      inFlight.delete(running);
    }
  }
  const handleOf = async (name: string): Promise<FileHandle> => {
    const handle = appending.get(name) ?? (await open(ownFileOf(name), 'a'));
    appending.set(name, handle);
    return handle;
  };
  const close = async (name: string): Promise<void> => {
    const handle = appending.get(name);
    appending.delete(name);
    await handle?.close();
  };

  return {
    list: () => run('it cannot be read', () => listFiles(directory)),
    append: (name, data) =>
      run(`${name} cannot be written`, async () => (await handleOf(name)).writeFile(data)),
    sync: (name) => run(`${name} cannot be synced`, async () => (await handleOf(name)).sync()),
    truncate: (name, bytes) =>
      run(`${name} cannot be truncated`, async () => {
        await close(name);
        await truncate(ownFileOf(name), bytes);
      }),
    rename: (from, to) =>
      run(`${from} cannot be renamed`, async () => {
        await close(from);
        await rename(ownFileOf(from), fileOf(to));
        await syncDirectory(directory);
      }),
    remove: (name) =>
      run(`${name} cannot be removed`, async () => {
        await close(name);
        await rm(ownFileOf(name), { force: true });
      }),
    read: (name, offset, bytes) => run(`${name} cannot be read`, () => readPart(fileOf(name), offset, bytes)),
    freeBytes: () => run('its free space is not known', () => freeBytesOf(directory)),
    async close() {
      while (inFlight.size > 0) await Promise.allSettled(inFlight);
      await Promise.all([...appending.keys()].map(close));
    },
  };
}

async function listFiles(directory: string): Promise<FileEntry[]> {
  const names = (await readdir(directory, { withFileTypes: true })).filter((entry) => entry.isFile());
  return Promise.all(
    names.map(async ({ name }) => ({ name, bytes: (await stat(path.join(directory, name))).size })),
  );
}

/** The space available to unprivileged users, as for `limits.freeBytes`. */
async function freeBytesOf(directory: string): Promise<number> {
  const { bavail, bsize } = await statfs(directory);
  return bavail * bsize;
}

async function readPart(file: string, offset: number, bytes: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(bytes);
  return buffer.subarray(0, await withFile(file, 'r', (handle) => readFully(handle, buffer, offset)));
}

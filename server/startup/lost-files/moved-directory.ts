/** Finds out what has become of a data directory, and gets files back from one that was moved. */

import { copyFile, link, readdir, readlink, realpath, rename, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { statFile } from '../../../persistence/checks/file-checks.js';
import { findIdentity } from '../../../persistence/directory/identity.js';
import { makeDirectory, syncDirectory, withFile } from '../../../persistence/files.js';
import type { OpenedData } from '../data/open-data.js';

/** True if it was neither moved nor replaced. False in doubt, so that the data is saved. */
export async function isDirectoryDeleted(
  dataDir: string,
  birthmark: FileHandle | undefined,
): Promise<boolean> {
  try {
    return (await birthmark?.stat())?.nlink === 0 && (await statFile(dataDir)) === undefined;
  } catch {
    return false;
  }
}

/** Undefined if it was not moved, or can't be found: only Linux has the path of an open file. */
export async function findMovedDirectory(
  { claim, storage }: OpenedData,
  birthmark: FileHandle | undefined,
): Promise<string | undefined> {
  const file = birthmark && (await readlink(`/proc/self/fd/${birthmark.fd}`).catch(() => undefined));
  if (file === undefined) return undefined;
  const directory = path.dirname(file);
  if (directory === (await realpath(claim.dataDir).catch(() => undefined))) return undefined;
  return (await findIdentity(directory))?.incarnation === storage.identity.incarnation
    ? directory
    : undefined;
}

/** For files that never change, so that both directories can share them. */
export async function linkFilesBack(moved: string, dataDir: string, pattern: RegExp): Promise<void> {
  for (const name of await readdir(moved, { recursive: true })) {
    const [from, to] = [path.join(moved, name), path.join(dataDir, name)];
    if (!pattern.test(name) || (await statFile(to)) !== undefined) continue;
    await makeDirectory(path.dirname(to));
    await link(from, to).catch(async () => {
      await copyFile(from, `${to}.part`);
      await withFile(`${to}.part`, 'r+', (handle) => handle.sync());
      await rename(`${to}.part`, to);
    });
    await syncDirectory(path.dirname(to));
  }
}

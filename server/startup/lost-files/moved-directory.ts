/** Finds out what has become of a data directory, and gets files back from one that was moved. */

import {
  copyFile,
  link,
  readdir,
  readFile,
  readlink,
  realpath,
  rename,
  type FileHandle,
} from 'node:fs/promises';
import path from 'node:path';
import { statFile } from '../../../persistence/checks/file-checks.js';
import { findIdentity } from '../../../persistence/directory/identity.js';
import { makeDirectory, replaceFile, syncDirectory, withFile } from '../../../persistence/files.js';
import { openLogDirectory } from '../../../persistence/log/files/log-directory.js';
import { segmentName, segmentsIn } from '../../../persistence/log/files/segments.js';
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

/**
 * The log must be closed. Say that `moved` has the files 2 and 3, and `dataDir` has 1, 2 and 4.
 * Then 1 and 2 are from an older copy, and go. The node has begun 4 since the move, so that stays.
 */
export async function copyLogBack(moved: string, dataDir: string): Promise<void> {
  const from = await openLogDirectory(path.join(moved, 'log'));
  const to = await openLogDirectory(path.join(dataDir, 'log'));
  const segments = await segmentsIn(from);
  for (const { number } of await segmentsIn(to))
    if (number < (segments[0]?.number ?? 0)) await to.remove(segmentName(number));
  for (const name of segments.map(({ number }) => segmentName(number)))
    await replaceFile(path.join(to.path, name), await readFile(path.join(from.path, name)));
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

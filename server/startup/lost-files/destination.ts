/** Finds out what has become of a data directory, and so where its node may save the data. */

import { access, constants, readdir, readlink, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { statFile, type Loss } from '../../../persistence/checks/file-checks.js';
import { BIRTHMARK_FILE } from '../../../persistence/directory/copy-detection.js';
import { findIdentity, type Identity } from '../../../persistence/directory/identity.js';
import { TABLE_CHECKSUMS_FILE } from '../../../persistence/engine/table-checksums.js';
import { ifExists } from '../../../persistence/files.js';
import { readWatermark } from '../../../persistence/log/watermark-file.js';

export interface Destination {
  /**
   * - `in-place`: the path of the data directory, which has the node's own files, or none.
   * - `moved`: the node's own directory, under its new name.
   * - `copy`: a new directory, since the path has other data, or the node can't find its own.
   */
  readonly kind: 'in-place' | 'moved' | 'copy';
  readonly directory: string;
}

export interface OwnDirectory {
  readonly dataDir: string;
  /** Its open `birthmark.json`, which goes wherever the directory goes. */
  readonly birthmark: FileHandle | undefined;
  readonly identity: Identity;
}

/** The event log creates its folder again, and `rm -r data/*` leaves hidden files. */
const LEFTOVER = /^(events$|lost\+found$|\.)/;

/** True if it was deleted or emptied. False in doubt, so that the data is saved. */
export async function isDirectoryDeleted(own: OwnDirectory): Promise<boolean> {
  try {
    return (await findBirthmark(own)).status === 'deleted' && (await listContent(own.dataDir)).length === 0;
  } catch {
    return false;
  }
}

/** @param term the current term of the node */
export async function findDestination(
  own: OwnDirectory,
  losses: readonly Loss[],
  term: number,
): Promise<Destination> {
  const { dataDir, identity } = own;
  const { status, directory } = await findBirthmark(own);
  // A cleanup job that deletes files by age removes the birthmark first, and the watermark last.
  const hasAgedOut =
    !losses.some(({ part }) => part === 'watermark') &&
    (await statFile(path.join(dataDir, BIRTHMARK_FILE))) === undefined;
  if (directory === dataDir || hasAgedOut || (status === 'deleted' && !(await hasFiles(dataDir)))) {
    if (!(await holdsOtherData(own, term))) return { kind: 'in-place', directory: dataDir };
  } else if (directory !== undefined && (await findIdentity(directory))?.incarnation === identity.incarnation)
    return { kind: 'moved', directory };
  const time = new Date().toISOString().replaceAll(/[-:.]/g, '');
  return { kind: 'copy', directory: await choosePathAside(dataDir, `saved-${time}`) };
}

/** For `data`, these are `data.NAME` and `data/NAME`. */
export function listPathsAside(dataDir: string, name: string): readonly [beside: string, inside: string] {
  return [`${dataDir}.${name}`, path.join(dataDir, name)];
}

/** Beside the data directory, unless that is the root of a volume, or its parent is read-only. */
export async function choosePathAside(dataDir: string, name: string): Promise<string> {
  const [beside, inside] = listPathsAside(dataDir, name);
  const parent = path.dirname(dataDir);
  const [found, above] = await Promise.all([statFile(dataDir), statFile(parent)]);
  if (found === undefined) return beside;
  if (found.dev !== above?.dev) return inside;
  return access(parent, constants.W_OK).then(
    () => beside,
    () => inside,
  );
}

interface BirthmarkLocation {
  readonly status: 'exists' | 'deleted';
  /** Absent if it was unmounted, or moved where there is no `/proc` to name an open file. */
  readonly directory?: string;
}

async function findBirthmark({ dataDir, birthmark }: OwnDirectory): Promise<BirthmarkLocation> {
  if (birthmark === undefined) return { status: 'deleted' };
  const { ino, dev, nlink } = await birthmark.stat({ bigint: true });
  const usual = path.join(dataDir, BIRTHMARK_FILE);
  const current = await readlink(`/proc/self/fd/${birthmark.fd}`).catch(() => usual);
  // A deleted file may keep a link, as on NFS or after `cp -al`, but not its name.
  if (nlink === 0n || path.basename(current) !== BIRTHMARK_FILE) return { status: 'deleted' };
  const found = await statFile(current).catch(() => undefined);
  const isSame = found?.ino === ino && found.dev === dev;
  return { status: 'exists', ...(isSame && { directory: path.dirname(current) }) };
}

async function listContent(dataDir: string) {
  const entries = (await ifExists(readdir(dataDir, { withFileTypes: true }))) ?? [];
  return entries.filter(({ name }) => !LEFTOVER.test(name));
}

/** `find -type f -delete` leaves the folders. One that can't be read may have files. */
async function hasFiles(directory: string): Promise<boolean> {
  const entries = await listContent(directory).catch(() => undefined);
  if (entries === undefined) return true;
  // The node itself writes the checksums at any time, and they hold nobody's data.
  for (const entry of entries.filter(({ name }) => !name.startsWith(TABLE_CHECKSUMS_FILE)))
    if (!entry.isDirectory() || (await hasFiles(path.join(directory, entry.name)))) return true;
  return false;
}

/** Whether another node, or a later run of this one, has written the directory at this path. */
async function holdsOtherData({ dataDir, identity }: OwnDirectory, term: number): Promise<boolean> {
  const { incarnation, isEncrypted } = identity;
  const found = (await findIdentity(dataDir)) ?? identity;
  if (found.incarnation !== incarnation || found.isEncrypted !== isEncrypted) return true;
  return ((await readWatermark(dataDir, incarnation))?.term ?? 0) > term;
}

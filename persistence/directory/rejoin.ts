/**
 * Sets aside the content of a data directory whose votes and log can't be trusted, so that the node
 * starts empty and rejoins. Until the cluster has added the node again, a
 * marker file keeps it from bootstrapping a cluster of its own.
 */

import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { LOCK_DIRECTORY } from './claim.js';
import { damaged } from '../errors.js';
import { DATA_KEY_FILES, copyDataKey } from '../encryption/data-key.js';
import { errorCode, ifExists, replaceFile, syncDirectory } from '../files.js';

const MARKER_FILE = 'rejoin.json';
/**
 * Records which `recovery` request the node has handled. It must survive when the data is set
 * aside.
 */
export const RECOVERY_FILE = 'recovery.json';
const FOLDER = 'set-aside';
/**
 * Not moved: the lock, which is being held; the event history, which is reopened before an
 * interrupted move is finished, and would then collide with its moved copy; and the data key, which
 * also encrypts the new content.
 */
const NOT_MOVED: readonly string[] = [
  MARKER_FILE,
  RECOVERY_FILE,
  LOCK_DIRECTORY,
  'events',
  'lost+found',
  ...DATA_KEY_FILES,
];

const markerSchema = z.strictObject({
  /** The folder that the content is moved to. */
  folder: z.string(),
  /** RPC addresses of the members, according to the old data. */
  places: z.array(z.string()),
});

/**
 * Returns the folder that the content was moved to.
 *
 * @param hasMoved the node's address has changed. A container may get a new address at every start,
 *   so only the most recent folder of this kind is kept.
 */
export async function setAside(
  dataDir: string,
  places: readonly string[],
  hasMoved = false,
): Promise<string> {
  const before = await readdir(dataDir);
  let number = 1;
  while (before.includes(`${FOLDER}-${number}`)) number += 1;
  const folder = `${FOLDER}-${hasMoved ? 'moved' : number}`;
  await rm(path.join(dataDir, folder), { recursive: true, force: true });
  await replaceFile(path.join(dataDir, MARKER_FILE), JSON.stringify({ folder, places }));
  await mkdir(path.join(dataDir, folder));
  await moveAll(dataDir, folder);
  return path.join(dataDir, folder);
}

async function moveAll(dataDir: string, folder: string): Promise<void> {
  await copyDataKey(dataDir, path.join(dataDir, folder));
  for (const name of await readdir(dataDir)) {
    if (NOT_MOVED.includes(name) || name.startsWith(`${FOLDER}-`)) continue;
    await rename(path.join(dataDir, name), path.join(dataDir, folder, name));
  }
  await syncDirectory(path.join(dataDir, folder));
  await syncDirectory(dataDir);
}

/**
 * The addresses to contact if the node has to rejoin; undefined otherwise. First finishes an
 * interrupted move, which may have left data without its identity.
 */
export async function pendingRejoin(dataDir: string): Promise<readonly string[] | undefined> {
  let text: string;
  try {
    text = await readFile(path.join(dataDir, MARKER_FILE), 'utf8');
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || errorCode(error) === 'ENOTDIR') return undefined;
    throw error;
  }
  const { folder, places } = parse(path.join(dataDir, MARKER_FILE), text);
  const names = await readdir(dataDir);
  const moved = await ifExists(readdir(path.join(dataDir, folder)));
  // After a complete move, both the old and the new content have an identity.
  const isInterrupted = !(names.includes('identity.json') && moved?.includes('identity.json') === true);
  if (isInterrupted) {
    await mkdir(path.join(dataDir, folder), { recursive: true });
    await moveAll(dataDir, folder);
  }
  return places;
}

/** @throws StorageError `damaged`. Ignoring the file might bootstrap a second cluster. */
function parse(file: string, text: string): z.infer<typeof markerSchema> {
  try {
    return markerSchema.parse(JSON.parse(text));
  } catch (error) {
    const remedy = 'start this node with an empty raft.dataDir so that it rejoins its cluster';
    throw damaged(file, remedy, error);
  }
}

/** Call it once the cluster has added the node. */
export async function endRejoin(dataDir: string): Promise<void> {
  await rm(path.join(dataDir, MARKER_FILE), { force: true });
  await syncDirectory(dataDir);
}

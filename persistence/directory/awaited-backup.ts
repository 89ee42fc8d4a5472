/**
 * With `backups.restore`, a new cluster serves no client before its first full backup. Until then,
 * a file names the index that the archive must reach, so that a restart does not end the wait.
 */

import { readFile, unlink } from 'node:fs/promises';
import path from 'node:path';
import type { Index } from '../../raft/entry.js';
import { damaged } from '../errors.js';
import { ifExists, replaceFile, syncDirectory } from '../files.js';

const FILE = 'awaited-backup';

export function writeAwaitedIndex(dataDir: string, index: Index): Promise<void> {
  return replaceFile(path.join(dataDir, FILE), `${index}\n`);
}

/** @throws StorageError `damaged` */
export async function readAwaitedIndex(dataDir: string): Promise<Index | undefined> {
  const file = path.join(dataDir, FILE);
  const text = await ifExists(readFile(file, 'utf8'));
  if (text === undefined) return undefined;
  if (!/^\d+\n$/.test(text)) throw damaged(file, 'delete it');
  return Number(text);
}

export async function removeAwaitedIndex(dataDir: string): Promise<void> {
  const removal = unlink(path.join(dataDir, FILE)).then(() => syncDirectory(dataDir));
  await ifExists(removal);
}

/**
 * Bounds RocksDB's text log, the file `LOG` of a database. It grows with every flush, and each
 * start keeps the previous one; `rocksdb-native` has no setting for either.
 */

import type { Stats } from 'node:fs';
import { readdir, rm, stat, truncate } from 'node:fs/promises';
import path from 'node:path';

const LOG_BYTES_MAX = 1024 * 1024;
/** The unit of `Stats.blocks`. */
const BLOCK_BYTES = 512;

/** Call before opening the database. Afterwards, only the previous run's log is left. */
export async function removeOldInfoLogs(directory: string): Promise<void> {
  for (const name of await readdir(directory))
    if (name.startsWith('LOG.old.')) await rm(path.join(directory, name), { force: true });
}

/** Empties a large log. RocksDB goes on writing at its offset, after a hole that takes no space. */
export async function trimInfoLog(directory: string): Promise<void> {
  const file = path.join(directory, 'LOG');
  if ((await stat(file)).blocks * BLOCK_BYTES > LOG_BYTES_MAX) await truncate(file);
}

/**
 * A file's size, excluding the hole that `trimInfoLog` leaves in a text log. Other files count in
 * full, since a file system may compress them or allocate their blocks late.
 */
export function measureWithoutHole(file: string, { size, blocks }: Stats): number {
  const name = path.basename(file);
  return name === 'LOG' || name.startsWith('LOG.old.') ? Math.min(size, blocks * BLOCK_BYTES) : size;
}

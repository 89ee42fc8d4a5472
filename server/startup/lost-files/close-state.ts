/**
 * When a thread ends, its databases are closed. RocksDB then rewrites the manifest at its path and
 * deletes unknown files, which would destroy another data directory that has taken that path. An
 * embedded node therefore renames the other directory's state folders while it closes its own
 * state. This is needed only where the engine can't keep its own directory open.
 */

import { rename } from 'node:fs/promises';
import path from 'node:path';
import { stateFolders } from '../../../persistence/directory/choose-engine.js';
import { canHoldDirectories } from '../../../persistence/engine/held-directory.js';
import { ifExists, syncDirectory } from '../../../persistence/files.js';
import { deadlineAfter } from '../../common/deadline.js';
import type { NodeContext } from '../context.js';

/** Well below the time limit of a stop, so that the folders are renamed back before the exit. */
const CLOSE_MS_MAX = 3000;

export async function closeDisplacedState({ data, clock }: NodeContext): Promise<void> {
  if (await canHoldDirectories()) return;
  const { dataDir } = data.claim;
  const folders = ((await ifExists(stateFolders(dataDir))) ?? []).map((name) => path.join(dataDir, name));
  if (folders.length === 0) return;
  try {
    for (const folder of folders) await rename(folder, `${folder}.aside`);
    // The last step of `close` fails, since it writes checksums to the path that was renamed.
    await deadlineAfter(clock, CLOSE_MS_MAX).race(data.storage.state.close().catch(() => undefined));
  } finally {
    for (const folder of folders) await ifExists(rename(`${folder}.aside`, folder));
    await syncDirectory(dataDir);
  }
}

/**
 * The end of a thread closes its databases. RocksDB then rewrites the manifest at its path, and
 * deletes the files that it does not know. If another data directory has taken that path, its state
 * would be destroyed. So an embedded node closes its own while the other has a different name.
 * That is needed only where the engine can't hold on to its own directory.
 */

import { rename } from 'node:fs/promises';
import path from 'node:path';
import { stateFolders } from '../../../persistence/directory/choose-engine.js';
import { canHoldDirectories } from '../../../persistence/engine/held-directory.js';
import { ifExists, syncDirectory } from '../../../persistence/files.js';
import { deadlineAfter } from '../../common/deadline.js';
import type { NodeContext } from '../context.js';

/** Well within the time of a stop, after which nobody would give the folders their names back. */
const CLOSE_MS_MAX = 3000;

export async function closeDisplacedState({ data, clock }: NodeContext): Promise<void> {
  if (await canHoldDirectories()) return;
  const { dataDir } = data.claim;
  const folders = ((await ifExists(stateFolders(dataDir))) ?? []).map((name) => path.join(dataDir, name));
  if (folders.length === 0) return;
  try {
    for (const folder of folders) await rename(folder, `${folder}.aside`);
    // Its last step fails, since that writes checksums to the path.
    await deadlineAfter(clock, CLOSE_MS_MAX).race(data.storage.state.close().catch(() => undefined));
  } finally {
    for (const folder of folders) await ifExists(rename(`${folder}.aside`, folder));
    await syncDirectory(dataDir);
  }
}

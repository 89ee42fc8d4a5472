/** Replaces a lost snapshot without stopping: a node needs one only if it also loses its state. */

import path from 'node:path';
import { errorCode, makeDirectory } from '../../../persistence/files.js';
import { SnapshotError } from '../../../snapshot/errors.js';
import type { SnapshotFile } from '../../../snapshot/snapshot-id.js';
import type { SnapshotStore } from '../../../snapshot/store.js';
import type { AssembledNode } from '../../assembly/assemble-node.js';
import type { NodeContext } from '../context.js';

export function isSnapshotLost(store: SnapshotStore, { id, bytes }: SnapshotFile): Promise<boolean> {
  return store.read(id, Math.max(0, bytes - 1), 1).then(
    (end) => end.length === 0,
    (error: unknown) => error instanceof SnapshotError && errorCode(error.cause) === 'ENOENT',
  );
}

export async function replaceLostSnapshots(
  { data, options: { logger } }: NodeContext,
  { node, snapshots }: Pick<AssembledNode, 'node' | 'snapshots'>,
): Promise<void> {
  const { snapshots: store, storage, claim } = data;
  const newest = store.list().at(-1);
  if (newest === undefined || !(await isSnapshotLost(store, newest))) return;
  // If more is lost, `FileGuard` stops the node.
  if ((await storage.checks.findLosses('sample')).length > 0) return;
  // The node may have removed it meanwhile, or a symbolic link may be back.
  if (!(await isSnapshotLost(store, newest)) || node.isStopped || store.list().at(-1) !== newest) return;
  const directory = path.resolve(claim.dataDir, 'snapshots');
  logger.warn(
    { event: 'file-lost', id: newest.id },
    `the snapshot ${newest.id} in ${directory} was deleted or truncated; taking a new one. To keep fewer snapshots, set raft.maxSnapshots`,
  );
  try {
    await makeDirectory(directory);
    for (const file of store.list()) if (await isSnapshotLost(store, file)) await store.remove(file.id);
    await snapshots.take();
  } catch (error) {
    logger.warn({ err: error }, 'the lost snapshot could not be replaced: run "kv snapshot"');
  }
}

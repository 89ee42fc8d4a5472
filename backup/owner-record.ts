/**
 * The archive's owner records its members here, so that a node with an empty disk knows which nodes
 * to ask before it restores. Each generation has its own record, so a late write from a replaced
 * cluster can't overwrite its successor's. Releases before 0.5.0 write no record.
 */

import { z } from 'zod';
import { jsonOf } from '../persistence/files.js';
import type { Index } from '../raft/entry.js';
import { ownerRecordName } from './names.js';
import { readObject, type Target, type TargetCall } from './targets/target.js';

const RECORD = z.object({
  clusterId: z.string(),
  clusterName: z.string(),
  members: z
    .array(z.object({ id: z.string(), raft: z.string(), rpc: z.string(), http: z.string() }))
    .readonly(),
  /** With `backups.restore`, a cluster serves clients only after its first full backup. */
  hasFullBackup: z.boolean(),
  /** Set on a clean shutdown: the cluster archived all its writes, which end at this index. */
  closedAt: z.int().optional(),
});

export type OwnerRecord = z.infer<typeof RECORD>;

/** @param firstIndex the first index of the cluster's generation, or 0 if it has none */
export function writeOwnerRecord(
  target: Target,
  firstIndex: Index,
  record: OwnerRecord,
  call?: TargetCall,
): Promise<void> {
  const content = Buffer.from(`${JSON.stringify(RECORD.parse(record))}\n`);
  return target.put(ownerRecordName(firstIndex), content, call);
}

/**
 * Resolves with undefined if the record is missing or damaged. The archived log also lists the
 * members.
 */
export async function readOwnerRecord(
  target: Target,
  firstIndex: Index,
  call?: TargetCall,
): Promise<OwnerRecord | undefined> {
  const stored = await readObject(target, ownerRecordName(firstIndex), call);
  return stored && RECORD.safeParse(jsonOf(stored.toString())).data;
}

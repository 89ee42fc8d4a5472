/** Proves that an archive restores: builds its newest moment, and compares the hashes. */

import { createHash } from 'node:crypto';
import type { Moment } from '../names.js';
import type { Index } from '../../raft/entry.js';
import { readBackups, type ArchiveAccess } from './archive-access.js';
import { replay, type Goal } from './replay.js';

export interface Trial {
  readonly moment: Moment;
  readonly keyCount: number;
  /** The newest of the cluster's hashes that the restore reproduced, if any. */
  readonly confirmed: { readonly index: Index; readonly hash: string } | undefined;
  readonly problems: readonly string[];
}

/**
 * The hashes in the log cover the changes, but not the full backup's unchanged rows. The newest
 * full backup is therefore also compared with a replay from the previous one.
 *
 * @throws Error if the newest moment can't be restored
 */
export async function restoreOnTrial(access: ArchiveAccess): Promise<Trial> {
  const { fullBackups, spans } = await readBackups(access.target, access.signal);
  const newest = await restore(access, {});
  const { moment, keyCount, baseIndex } = newest;
  const earlier = fullBackups.findLast(({ index }) => index < baseIndex);
  const isJoined = spans.some(
    ({ from, to }) => from.index <= (earlier?.index ?? -1) && to.index >= baseIndex,
  );
  const second = isJoined ? await restoreFromEarlier(access, moment.index, baseIndex) : undefined;
  const problems = [...new Set([newest.difference, second?.difference])].filter((one) => one !== undefined);
  if (second !== undefined && (second.digest !== newest.digest || second.hash !== newest.hash))
    problems.push(
      `the full backup at revision ${baseIndex} does not match the result of replaying the changes on the previous full backup`,
    );
  const ofFull = second && { index: baseIndex, hash: newest.baseHash };
  return {
    moment,
    keyCount,
    confirmed: problems.length > 0 ? undefined : (newest.confirmed ?? ofFull),
    problems,
  };
}

/** Undefined if retention has deleted the earlier full backups meanwhile. */
function restoreFromEarlier(access: ArchiveAccess, index: Index, baseIndex: Index) {
  return restore(access, { index, baseIndexMax: baseIndex - 1 }).catch(async (error: unknown) => {
    const { fullBackups } = await readBackups(access.target, access.signal);
    if (fullBackups.some((full) => full.index < baseIndex)) throw error;
    return undefined;
  });
}

/** Reads every row that a restore writes. */
function restore(access: ArchiveAccess, goal: Goal) {
  return replay(access, goal, async ({ state, moment, hashes }) => {
    const { keyCount } = state;
    const digest = createHash('sha256');
    for await (const rows of state.listRows())
      for (const [row, record] of rows) digest.update(`${row.length} ${record.length} ${row}`).update(record);
    return { ...hashes, moment, keyCount, digest: digest.digest('hex') };
  });
}

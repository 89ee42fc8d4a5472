/**
 * `recovery`: `--force-new-cluster` and `--rejoin` for nodes whose command can't be changed for one
 * start, such as pods. Unlike a flag, a setting is still there at later starts. A request therefore
 * acts only once, only within an hour, and only on the data that the node had when it first saw the
 * request.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import type { Config } from '../../../configs/config.js';
import { ConfigError } from '../../../configs/problem.js';
import { RECOVERY_FILE } from '../../../persistence/directory/rejoin.js';
import { ifExists, jsonOf, makeDirectory, replaceFile } from '../../../persistence/files.js';
import type { StartOptions } from '../options.js';
import { wrapFileError } from './claim-data.js';
import { forceNewCluster, PeersRunningError } from './force-new-cluster.js';

const VALID_MS = 3_600_000;
/** How far the operator's clock may be ahead. */
const SKEW_MS_MAX = 300_000;

const recordSchema = z.object({
  requestedMs: z.number(),
  /** The incarnation that the request is for; null if there was none, or the request is done. */
  incarnation: z.string().nullable(),
});

/** @throws ConfigError for a request dated in the future, which a later restart would carry out */
export function isRecoveryDue({ recovery, source }: Config, nowMs: number): boolean {
  if (recovery.requestedAt === '') return false;
  const ageMs = nowMs - Date.parse(recovery.requestedAt);
  if (ageMs >= -SKEW_MS_MAX) return ageMs <= VALID_MS;
  const now = new Date(nowMs).toISOString();
  throw new ConfigError([
    `${source}: recovery.requestedAt: is in the future; set it to the current time, ${now}`,
  ]);
}

/**
 * Call it before the data directory is claimed. Resolves with whether the node must rejoin.
 *
 * @throws as `isRecoveryDue` and `forceNewCluster`
 */
export async function applyRecovery({ config, logger, embedding }: StartOptions): Promise<boolean> {
  const { recovery, raft } = config;
  if (recovery.requestedAt === '') return false;
  const skip = (why: string): false => {
    logger.warn(`the recovery requested at ${recovery.requestedAt} ${why}; remove it from the settings`);
    return false;
  };
  if (!isRecoveryDue(config, Date.now())) return skip('has expired and is ignored');
  const isForced = recovery.forceNewCluster === raft.nodeID;
  if (!isForced && !recovery.rejoin.includes(raft.nodeID)) return false;
  const requestedMs = Date.parse(recovery.requestedAt);
  const endRequest = () => writeRecord(raft.dataDir, { requestedMs, incarnation: null });
  try {
    if (!(await isPending(raft.dataDir, requestedMs)))
      return skip(
        'is already done, was refused, or found no data on this node (only a new recovery.requestedAt repeats it)',
      );
    // A rejoin ends the request by itself, since it begins another incarnation.
    if (!isForced) return true;
    await forceNewCluster(config, logger, embedding !== undefined);
    await endRequest();
    return false;
  } catch (error) {
    // A supervisor would repeat the request until the healthy nodes are between two leaders.
    if (error instanceof PeersRunningError) await endRequest();
    throw wrapFileError(raft.dataDir, error);
  }
}

/** Records a request that is new. An older one, as after `helm rollback`, is never pending. */
async function isPending(dataDir: string, requestedMs: number): Promise<boolean> {
  const incarnation = await readIncarnation(dataDir);
  const text = await ifExists(readFile(path.join(dataDir, RECOVERY_FILE), 'utf8'));
  let record = recordSchema.safeParse(jsonOf(text ?? '')).data;
  if (record === undefined || record.requestedMs < requestedMs) {
    record = { requestedMs, incarnation };
    await writeRecord(dataDir, record);
  }
  return incarnation !== null && record.incarnation === incarnation && record.requestedMs === requestedMs;
}

/** Does not check the identity, since a rejoin is the remedy for one that is damaged. */
async function readIncarnation(dataDir: string): Promise<string | null> {
  const text = await ifExists(readFile(path.join(dataDir, 'identity.json'), 'utf8'));
  if (text === undefined) return null;
  return z.object({ incarnation: z.string() }).safeParse(jsonOf(text)).data?.incarnation ?? 'unreadable';
}

async function writeRecord(dataDir: string, record: z.infer<typeof recordSchema>): Promise<void> {
  await makeDirectory(dataDir);
  await replaceFile(path.join(dataDir, RECOVERY_FILE), JSON.stringify(record));
}

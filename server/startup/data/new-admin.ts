/**
 * `--add-admin`: how somebody who may write into the data directory of a node comes to be an
 * administrator of its cluster, whether the node runs or not. A file names the user and the digest
 * of a new token; the node finds it, has the cluster take it over, and removes it.
 */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { z } from 'zod';
import { nameSchema } from '../../access/records.js';
import { digestOf } from '../../common/bearer.js';
import { makeDirectory, replaceFile } from '../../../persistence/files.js';
import type { Reachable } from '../stages/listen.js';
import type { Services } from '../services.js';

const FILE = 'new-admin.json';
const LOOK_EVERY_MS = 1000;
/** A running node has taken it over by then. */
const TAKEN_MS = 5000;

const fileSchema = z.strictObject({ user: nameSchema, sha256: z.string() });

/** Resolves to the token, and whether a running node has taken it over. */
export async function addAdmin(
  dataDir: string,
  user: string,
): Promise<{ readonly token: string; readonly isTaken: boolean }> {
  const token = randomBytes(32).toString('base64url');
  const file = path.join(dataDir, FILE);
  await makeDirectory(dataDir);
  await replaceFile(file, JSON.stringify({ user, sha256: digestOf(token).toString('hex') }));
  const endMs = performance.now() + TAKEN_MS;
  while (existsSync(file) && performance.now() < endMs) await delay(100);
  return { token, isTaken: !existsSync(file) };
}

/** Looks from time to time, until the node stops. */
export function takeNewAdmins({ options, userAdmin }: Reachable, { node, service }: Services): void {
  const file = path.join(options.config.raft.dataDir, FILE);
  const by = { client: 'kv-server --add-admin', remote: 'data directory' };
  let isBusy = false;
  const look = async (): Promise<void> => {
    if (isBusy || !existsSync(file)) return;
    isBusy = true;
    try {
      const { user, sha256 } = fileSchema.parse(JSON.parse(await readFile(file, 'utf8')));
      await userAdmin.addAdmin({ service, by }, user, sha256);
      await rm(file, { force: true });
    } catch (error) {
      // Without a leader, say; it is tried again.
      options.logger.warn({ err: error }, `the user in ${file} is not an administrator yet`);
    } finally {
      isBusy = false;
    }
  };
  node.every(LOOK_EVERY_MS, () => void look());
}

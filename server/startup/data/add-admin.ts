/**
 * `--add-admin`: anyone who can write to the data directory of a node can become an administrator
 * of its cluster, whether the node is running or not. The command writes a file with the user and
 * the digest of a new token; the node finds it, proposes the user, and removes the file.
 */

import { randomBytes } from 'node:crypto';
import { existsSync, watch } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { z } from 'zod';
import { nameSchema } from '../../access/records.js';
import { digestOf } from '../../common/bearer.js';
import { makeDirectory, replaceFile } from '../../../persistence/files.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../../node/scheduler.js';
import type { NodeContext } from '../context.js';
import type { Services } from '../../assembly/services.js';

const FILE = 'new-admin.json';
const CHECK_EVERY_MS = 1000;
/** How long the command waits for a running node to add the user. */
const WAIT_MS_MAX = 5000;

const fileSchema = z.strictObject({ user: nameSchema, sha256: z.string() });

/** Resolves to the token, and whether a running node has added the user already. */
export async function addAdmin(
  dataDir: string,
  user: string,
): Promise<{ readonly token: string; readonly isActive: boolean }> {
  const token = randomBytes(32).toString('base64url');
  const file = path.join(dataDir, FILE);
  await makeDirectory(dataDir);
  await replaceFile(file, JSON.stringify({ user, sha256: digestOf(token).toString('hex') }));
  const deadlineMs = performance.now() + WAIT_MS_MAX;
  while (existsSync(file) && performance.now() < deadlineMs) await delay(100);
  return { token, isActive: !existsSync(file) };
}

/** Looks for the file at the start, and whenever it appears. Returns a function that stops this. */
export function watchAdminFile({ options, userAdmin }: NodeContext, { node, service }: Services): () => void {
  const { dataDir } = options.config.raft;
  const file = path.join(dataDir, FILE);
  const by = { client: 'kv-server --add-admin', remote: 'data directory' };
  let isWatched = false;
  node.schedule(CHECK_EVERY_MS, async () => {
    if (!existsSync(file)) return isWatched ? UNTIL_CHANGE : NEXT_INTERVAL;
    try {
      const { user, sha256 } = fileSchema.parse(JSON.parse(await readFile(file, 'utf8')));
      await userAdmin.addAdmin({ service, by }, user, sha256);
      await rm(file, { force: true });
    } catch (error) {
      // There may be no leader, for example. The next check tries again.
      options.logger.warn({ err: error }, `could not make the user in ${file} an administrator yet`);
    }
    return NEXT_INTERVAL;
  });
  try {
    const watcher = watch(dataDir, { persistent: false }, (_, name) => {
      if (name === FILE || name === null) node.wakeTasks();
    });
    isWatched = true;
    watcher.on('error', () => {
      isWatched = false;
      node.wakeTasks();
    });
    return () => watcher.close();
  } catch {
    // The system's limit on file watchers may have been reached.
    return () => undefined;
  }
}

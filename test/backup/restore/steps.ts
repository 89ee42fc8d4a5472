/** What the tests of restores do with a cluster and with `kv`. */

import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import type { BackupsResponse } from '../../../api/backups.js';
import { PATHS } from '../../../api/paths.js';
import { startKv } from '../../apps/cli/kv.js';
import type { Cluster } from '../../support/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';

export const STEP_MS_MAX = 60_000;

/** Runs `kv` without input. Unless `env` names endpoints, it has none that answers. */
export async function runKv(t: ExecutionContext, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
  const { child, done } = startKv(t, '127.0.0.1:1', args, env);
  child.stdin!.end();
  const { code, stdout, stderr } = await done;
  return { code, stdout: stdout.toString(), stderr };
}

export function connect(t: Scope, { urls }: Pick<Cluster, 'urls'>): KVClient {
  const client = new KVClient({ endpoints: urls, timeoutMs: STEP_MS_MAX });
  t.teardown(() => client.close());
  return client;
}

export function waitForBackups(
  cluster: Cluster,
  description: string,
  isReached: (status: BackupsResponse) => boolean,
): Promise<boolean> {
  const probe = async (): Promise<boolean> => {
    const { body } = await cluster.http.call(cluster.url(await cluster.leader()), 'GET', PATHS.backups);
    return isReached(body as unknown as BackupsResponse);
  };
  return cluster.waitFor(description, probe);
}

export function waitUntilArchived(cluster: Cluster, revision: string): Promise<boolean> {
  return waitForBackups(
    cluster,
    `revision ${revision} is archived`,
    ({ archivedRevision }) => (archivedRevision ?? 0) >= Number(revision),
  );
}

/** The voters of a cluster, according to its leader. */

import type { Cluster } from './cluster.js';

const ANSWER_MS = 2_000;

/** `/cluster/status` of the newest leader; undefined while none answers. */
async function leaderStatus(cluster: Cluster): Promise<Record<string, unknown> | undefined> {
  const asked = cluster.ids
    .filter((id) => cluster.isRunning(id))
    .map((id) => cluster.http.call(cluster.url(id), 'GET', '/cluster/status', undefined, ANSWER_MS));
  const leaders = (await Promise.allSettled(asked)).flatMap((answer) =>
    answer.status === 'fulfilled' && answer.value.body['isLeader'] === true ? [answer.value.body] : [],
  );
  return leaders.sort((one, other) => Number(other['term']) - Number(one['term']))[0];
}

/**
 * Waits until these are the members, all of them voters, and no change is pending. A follower can't
 * decide that: it may not know yet that the configuration is joint, in which the previous members
 * vote, too.
 */
export async function waitForVoters(cluster: Cluster, ids: readonly string[]): Promise<void> {
  const wanted = [...ids].sort().join();
  await cluster.waitFor(`the members are the voters ${wanted}`, async () => {
    const status = await leaderStatus(cluster);
    if (status?.['waitingFor'] !== null) return false;
    const members = status['members'] as readonly { readonly id: string; readonly voter: boolean }[];
    return members.every(({ voter }) => voter) && members.map(({ id }) => id).join() === wanted;
  });
}

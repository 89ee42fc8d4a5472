/** Refuses endpoints in different clusters, where a command would use whichever responds first. */

import { setTimeout as delay } from 'node:timers/promises';
import { PATHS } from '../../api/paths.js';
import { readFacts } from '../../client/nodes/node-facts.js';
import type { Context } from './context.js';
import { openStream, urlOf } from './http.js';

/** The longest wait for any response. The command's own timeout starts afterwards. */
const PROBE_MS_MAX = 1000;
/** After the first response, the other endpoints get the same time again, but at least this. */
const GRACE_MS_MIN = 100;

/** The commands at a prompt share a client, so they need only one check. */
const checked = new WeakSet<Context['client']>();

export async function refuseSeveralClusters({ client, endpoints, access, signal }: Context): Promise<void> {
  if (endpoints.length < 2 || checked.has(client)) return;
  const done = new AbortController();
  const probing = { access: { ...access, auth: undefined }, signal: AbortSignal.any([signal, done.signal]) };
  const clusterIds = new Map<string, string>();
  const startMs = performance.now();
  const probes = endpoints.map(async (endpoint) => {
    const response = await openStream(probing, urlOf(endpoint, PATHS.livez, access), PROBE_MS_MAX);
    response.destroy();
    const { id } = readFacts(response.headers);
    if (id === undefined) throw new Error(`${endpoint} names no cluster`);
    clusterIds.set(endpoint, id);
  });
  const waitBriefly = async (): Promise<void> => {
    await Promise.any(probes);
    await delay(Math.max(GRACE_MS_MIN, performance.now() - startMs), undefined, { signal: done.signal });
  };
  await Promise.race([Promise.allSettled(probes), waitBriefly().catch(() => undefined)]);
  done.abort();
  const groups = [...new Set(clusterIds.values())].map((id) =>
    endpoints.filter((endpoint) => clusterIds.get(endpoint) === id).join(', '),
  );
  if (groups.length > 1)
    throw new Error(
      `the endpoints are in ${groups.length} different clusters: (${groups.toSorted().join('), (')}); pass only one cluster's nodes with --endpoints, or run "kv status" for advice`,
    );
  checked.add(client);
}

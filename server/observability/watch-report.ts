/** Summarizes the open watches of a node by client. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ClientWatches, NodeWatches, WatchTarget } from '../../api/inspection/watches.js';
import { rangeOfPrefix } from '../../state-machine/kv/key-order.js';
import type { WatchQuery } from '../../store/changes.js';
import type { Caller } from '../service/service.js';

const TARGETS_MAX = 5;
/** All watches of a full node in one turn of the event loop would take an election timeout. */
const WATCHES_PER_TURN = 2_000;

export interface OpenWatch {
  readonly query: WatchQuery;
  readonly isLagging: boolean;
}

interface ClientTally {
  readonly by: Caller;
  watches: number;
  lagging: number;
  readonly targets: Map<string, { readonly query: WatchQuery; watches: number }>;
}

/** @param limit the number of clients that are listed */
export async function summarizeByClient(
  watches: Iterable<OpenWatch>,
  limit: number,
): Promise<Omit<NodeWatches, 'id'>> {
  const all = [...watches];
  const clients = new Map<string, ClientTally>();
  for (const [at, { query, isLagging }] of all.entries()) {
    if ((at + 1) % WATCHES_PER_TURN === 0) await nextTurn();
    const { by = {} } = query;
    const [clientId, targetId] = [`${by.remote ?? ''} ${by.client ?? ''}`, identifyTarget(query)];
    const client: ClientTally = clients.get(clientId) ?? { by, watches: 0, lagging: 0, targets: new Map() };
    const target = client.targets.get(targetId) ?? { query, watches: 0 };
    clients.set(clientId, client);
    client.targets.set(targetId, target);
    client.watches += 1;
    target.watches += 1;
    if (isLagging) client.lagging += 1;
  }
  return {
    watches: all.length,
    clientCount: clients.size,
    clients: findLargest(clients, limit).map(describeClient),
  };
}

function describeClient({ by: { client, remote }, watches, lagging, targets }: ClientTally): ClientWatches {
  return {
    ...(client !== undefined && { client }),
    ...(remote !== undefined && { address: remote }),
    watches,
    lagging,
    targetCount: targets.size,
    targets: findLargest(targets, TARGETS_MAX).map((one) => ({
      ...describeTarget(one.query),
      watches: one.watches,
    })),
  };
}

function identifyTarget(query: WatchQuery): string {
  if ('key' in query) return `k${query.key}`;
  return 'prefix' in query ? `p${query.prefix}` : JSON.stringify(query.range);
}

/** etcd's clients send a prefix as a range. */
function describeTarget(query: WatchQuery): WatchTarget {
  if ('key' in query) return { key: query.key };
  if ('prefix' in query) return { prefix: query.prefix };
  const { start = '', end } = query.range;
  if (rangeOfPrefix(start).end === end) return { prefix: start };
  return end === undefined ? { start } : { start, end };
}

function findLargest<Tally extends { readonly watches: number }>(
  tallies: ReadonlyMap<string, Tally>,
  limit: number,
): readonly Tally[] {
  return [...tallies.values()].sort((one, other) => other.watches - one.watches).slice(0, limit);
}

/** The real client, with the time, the chance and the network of a simulation. */

import type { Clock } from '../../client/clock.js';
import { createContext, Namespace } from '../../client/namespace.js';
import type { KVClientOptions } from '../../client/options.js';
import type { Platform } from '../../client/platform.js';
import { settingsOf } from '../../client/settings.js';
import type { SimulatedCluster } from './cluster/cluster.js';
import { type FindPeer, originOf, SimulatedTransport } from './http/transport.js';
import type { Random } from './random.js';
import type { World } from './world.js';

const TURN_MS = 0.01;

/** What the constructor of a `KVClient` takes in place of options. */
export function createNamespace<V>(
  name: string,
  cluster: SimulatedCluster,
  random: Random,
  options: Partial<KVClientOptions<V>>,
  findPeer?: FindPeer,
): Namespace<V> {
  return createNamespaceOn(createPlatform(name, cluster, random, findPeer), cluster, options);
}

export function createNamespaceOn<V>(
  platform: Platform,
  cluster: SimulatedCluster,
  options: Partial<KVClientOptions<V>>,
): Namespace<V> {
  const settings = settingsOf<V>({
    ...options,
    endpoints: options.endpoints ?? cluster.hostList.map(originOf),
  });
  return new Namespace(settings, createContext(settings, platform));
}

export function createPlatform(
  name: string,
  cluster: SimulatedCluster,
  random: Random,
  findPeer?: FindPeer,
): Platform {
  let ids = 0;
  return {
    clock: clockOf(cluster.world),
    random: () => random.next(),
    uniqueId: () => `${name}-${(ids += 1)}`,
    processName: () => name,
    createTransport: () => new SimulatedTransport(name, cluster, findPeer),
  };
}

function clockOf(world: World): Clock {
  return {
    nowMs: () => world.nowMs,
    // Renewals run in the background, and must keep up with a leap. Calls must not time out by it.
    after: (ms, task, unref) => world.after(ms, task, unref === true ? 'late' : 'shifted'),
    soon: (task) => void world.after(TURN_MS, task),
    // The simulation runs all promise callbacks between two events.
    afterMicrotasks: (task) => void world.after(0, task),
  };
}

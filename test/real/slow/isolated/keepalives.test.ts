/** Watches and mirrors on nodes that go silent or lose their leader. It replaces global timers. */

import test from 'ava';
import { createNamespace } from '../../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import { REAL_LIMITS } from '../../../../apps/testing/cluster/settings.js';
import type { Server } from '../../../../apps/testing/http/server.js';
import { type FindPeer, originOf } from '../../../../apps/testing/http/transport.js';
import { Random } from '../../../../apps/testing/random.js';
import { KVClient } from '../../../../client/client.js';
import type { KVClientOptions } from '../../../../client/options.js';
import type { Outages } from '../../../robustness/simulation/swarm/checks/outages.js';
import { FEATURES, Plan } from '../../../robustness/simulation/swarm/plan.js';
import { Servers } from '../../../robustness/simulation/swarm/servers/servers.js';
import { withSilentNodes } from '../../../robustness/simulation/swarm/servers/silent-nodes.js';
import { drainTicks, withSimulatedGlobals } from '../../../robustness/simulation/swarm/simulated-globals.js';

interface Options extends Pick<KVClientOptions, 'retry'> {
  /** The nodes ignore the request for keep-alives. */
  readonly hasOlderNodes?: boolean;
  /** Every other chunk of a stream is delayed by this long. */
  readonly jitterMs?: number;
}

async function startMirror(cluster: SimulatedCluster, options: Options) {
  const { hasOlderNodes = false, jitterMs, retry } = options;
  const sleep = (ms: number) => new Promise<void>((resolve) => cluster.world.after(ms, resolve));
  const servers = new Servers(new Plan(1, FEATURES), cluster, {} as Outages);
  const silent = new Set<string>();
  const direct = withSilentNodes(servers.from('reader'), silent);
  const route = jitterMs === undefined ? direct : withJitter(direct, () => sleep(jitterMs));
  const namespace = createNamespace<string>(
    'reader',
    cluster,
    new Random(2),
    { retry },
    hasOlderNodes ? withoutAccept(route) : route,
  );
  const writer = new KVClient(createNamespace<string>('writer', cluster, new Random(3), {}));
  const mirror = await new KVClient(namespace).mirror('');
  const connections: boolean[] = [];
  mirror.onConnectionChange((isConnected) => connections.push(isConnected));
  await sleep(100);
  const host = cluster.hostList.find((one) => originOf(one) === namespace.context.streams.origin)!;
  /** The time until the mirror shows a write that starts now. */
  const measureDelayMs = async (): Promise<number> => {
    const startMs = cluster.world.nowMs;
    await Promise.all([new Promise((resolve) => mirror.onChange(resolve)), writer.set('k', 'v')]);
    return cluster.world.nowMs - startMs;
  };
  const isolate = ({ id }: typeof host): void => {
    for (const other of cluster.hostList) {
      cluster.network.cut(id, other.id);
      cluster.network.cut(other.id, id);
    }
  };
  return {
    cluster,
    host,
    connections,
    sleep,
    measureDelayMs,
    isolate,
    silence: () => silent.add(originOf(host)),
  };
}

function withJitter(findPeer: FindPeer, delay: () => Promise<void>): FindPeer {
  const wrap =
    (server: Server): Server =>
    async (request, closed) => {
      const response = await server(request, closed);
      const events = response?.events;
      if (response === undefined || events === undefined) return response;
      let chunks = 0;
      const next = async () => {
        const chunk = await events.next();
        chunks += 1;
        if (chunks % 2 === 0) await delay();
        return chunk;
      };
      return { ...response, events: { next } };
    };
  return (origin) => {
    const peer = findPeer(origin);
    return peer && { ...peer, arrive: (task) => peer.arrive((server) => task(wrap(server))) };
  };
}

function withoutAccept(findPeer: FindPeer): FindPeer {
  return (origin) => {
    const peer = findPeer(origin);
    if (peer === undefined) return undefined;
    return {
      ...peer,
      arrive: (task) =>
        peer.arrive((server) =>
          task((request, closed) =>
            server({ ...request, headers: { ...request.headers, accept: '*/*' } }, closed),
          ),
        ),
    };
  };
}

function simulate(
  options: Options,
  scene: (parts: Awaited<ReturnType<typeof startMirror>>) => Promise<void>,
): Promise<void> {
  const cluster = new SimulatedCluster(3, new Random(1), REAL_LIMITS);
  return withSimulatedGlobals(cluster.world, new Random(4), async () => {
    let isOver = false;
    const result = startMirror(cluster, options).then(scene);
    void Promise.allSettled([result]).then(() => (isOver = true));
    if (!(await cluster.run(60_000, () => isOver, drainTicks))) throw new Error('the scene hangs');
    return result;
  });
}

test.serial('a mirror leaves a silent node half a second after a keep-alive was due', (t) =>
  simulate({}, async ({ silence, measureDelayMs, connections }) => {
    silence();
    t.true((await measureDelayMs()) < 2600);
    t.deepEqual(connections, [false, true]);
  }),
);

test.serial('a mirror whose keep-alives are often late reconnects only once', (t) =>
  simulate({ jitterMs: 1500 }, async ({ sleep, connections }) => {
    await sleep(20_000);
    t.deepEqual(connections, [false, true]);
  }),
);

test.serial('a mirror leaves a node that is cut off from the leader within five seconds', (t) =>
  simulate({}, async ({ host, isolate, measureDelayMs }) => {
    isolate(host);
    t.true((await measureDelayMs()) < 5000);
  }),
);

test.serial('an idle mirror stays through a short time without a leader', (t) =>
  simulate({}, async ({ cluster, isolate, sleep, connections }) => {
    cluster.hostList.forEach(isolate);
    await sleep(1500);
    cluster.network.heal();
    await sleep(6000);
    t.deepEqual(connections, []);
  }),
);

test.serial('while no node has a leader, a mirror says once that it is disconnected', (t) =>
  simulate({}, async ({ cluster, isolate, sleep, connections, measureDelayMs }) => {
    cluster.hostList.forEach(isolate);
    await sleep(5000);
    t.deepEqual(connections, [false]);
    await sleep(5000);
    cluster.network.heal();
    await measureDelayMs();
    t.deepEqual(connections, [false, true]);
  }),
);

test.serial('a keep-alive may be late by the attempt timeout that the user has set', (t) =>
  simulate({ retry: { attemptTimeoutMs: 6000 } }, async ({ silence, sleep, connections }) => {
    silence();
    await sleep(6000);
    t.deepEqual(connections, []);
    await sleep(2100);
    t.false(connections[0]);
  }),
);

test.serial('a stream without keep-alives may be quiet, and its node is still probed', (t) =>
  simulate({ hasOlderNodes: true }, async ({ silence, sleep, connections, measureDelayMs }) => {
    silence();
    await sleep(9000);
    t.deepEqual(connections, []);
    t.true((await measureDelayMs()) < 6000);
  }),
);

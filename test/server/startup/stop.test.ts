import test from 'ava';
import { pino } from 'pino';
import { stopServer } from '../../../server/startup/stop.js';
import type { Cluster, TestNode } from '../cluster.js';
import { startCluster } from '../cluster.js';
import { ended, read, setOf, write } from '../requests.js';
import { longTest } from '../../support/size.js';

/** Stops a node of the cluster like a server does, and records the order. */
function stopNode(
  cluster: Cluster,
  running: TestNode,
): {
  readonly stopped: Promise<unknown>;
  readonly order: string[];
} {
  const order: string[] = [];
  const part = (name: string): (() => void) => {
    return () => void order.push(name);
  };
  const closing = (name: string, close: () => Promise<void>): (() => Promise<void>) => {
    return () => {
      order.push(name);
      return close();
    };
  };
  const now = (): Promise<void> => Promise.resolve();
  const stopped = stopServer({
    running,
    listeners: { drain: closing('drain', now), close: closing('listeners', now) },
    transport: { close: part('transport') },
    control: { close: part('control') },
    stores: [
      { close: closing('log', () => running.logStore.close()) },
      { close: closing('state', () => running.stateStore.close()) },
    ],
    logger: pino({ level: 'silent' }),
  });
  return { stopped: cluster.clock.until(stopped, 'the node stops'), order };
}

test('a leader transfers its leadership, closes everything in order, and loses no accepted request', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const others = cluster.followers();
  // Requests to the leader, and forwarded ones.
  const requests = cluster.nodes.flatMap((on) =>
    [1, 2, 3].map((at) => ended(cluster, on.service.update(setOf(`${on.id}-${at}`, 'v')))),
  );
  const { stopped, order } = stopNode(cluster, leader);
  t.regex(leader.service.notReady() ?? '', /shutting down/);
  const startMs = cluster.clock.nowMs();
  await stopped;
  t.true(cluster.clock.nowMs() - startMs < 1000);
  t.deepEqual(order, ['drain', 'control', 'transport', 'listeners', 'log', 'state']);
  for (const { as } of await Promise.all(requests)) t.regex(as, /"status":"set"/);
  const next = await cluster.leader(others);
  for (const { id } of cluster.nodes) t.is(await read(cluster, next, `${id}-1`), 'v');
  t.is((await ended(cluster, leader.service.update(setOf('k', 'v')))).as, 'shutting-down not-applied');
});

longTest('a leader without a possible successor stops in time, and answers pending requests', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  // The first write of a leader waits for a recount.
  await write(cluster, leader, 'first', 'v');
  cluster.partition();
  const { log } = leader.node.state;
  const { lastIndex } = log;
  const written = ended(cluster, leader.service.update(setOf('k', 'v')));
  await cluster.clock.when(() => log.lastIndex > lastIndex, 'the write is in the log');
  const asked = ended(cluster, leader.service.read(['k'], 'linearizable'));
  const startMs = cluster.clock.nowMs();
  await stopNode(cluster, leader).stopped;
  t.true(cluster.clock.nowMs() - startMs < 5000, `${cluster.clock.nowMs() - startMs} ms`);
  t.is((await written).as, 'leadership-lost unknown');
  t.regex((await asked).as, /^(no-leader|shutting-down|no-quorum) not-applied$/);
});

longTest('a follower stops without an election', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const { term } = leader.node.raftStatus;
  const [follower, other] = cluster.followers();
  const requests = [1, 2].map((at) => ended(cluster, follower!.service.update(setOf(`k${at}`, 'v'))));
  await stopNode(cluster, follower!).stopped;
  for (const { as } of await Promise.all(requests))
    t.regex(as, /"set"|^(shutting-down not-applied|leadership-lost unknown)$/);
  await cluster.clock.run(1000);
  t.is(leader.node.raftStatus.term, term);
  t.is((await write(cluster, other!, 'k', 'v')).status, 'set');
});

test('a single node stops at once', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  await write(cluster, leader, 'k', 'v');
  const startMs = cluster.clock.nowMs();
  await stopNode(cluster, leader).stopped;
  t.true(cluster.clock.nowMs() - startMs < 100);
});

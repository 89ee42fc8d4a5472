/** Elections and handovers on slow disks. `diskStallTimeout` is 1 s in these clusters. */

import test from 'ava';
import { Random } from '../../../apps/testing/random.js';
import { HANDOVER_INTERVAL_MS, Handover } from '../../../server/node/watchdog/handover.js';
import { logFailingElections } from '../../../server/startup/status-log.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';
import { ended, read, setOf, write } from '../requests.js';
import { virtualClock } from '../virtual-clock.js';
import { longTest, tableTest } from '../../support/size.js';

/** A cluster in which each write to a log takes `disks.writeMs(id)`. */
async function start(size = 3, writeMs: (id: string) => number = () => 2) {
  const disks = { writeMs };
  const transfers: string[] = [];
  const cluster = await startCluster({
    size,
    clock: virtualClock(() => undefined),
    logDelayMs: (id) => disks.writeMs(id),
    onWarning: (id, { event }) => event === 'slow-disk-transfer' && transfers.push(id),
  });
  return { cluster, disks, transfers };
}

function findLeader({ nodes }: Cluster): TestNode | undefined {
  return nodes.find(
    ({ node: { state } }) => state.current.role === 'leader' && state.log.commit >= state.current.firstIndex,
  );
}

async function waitForLeader(cluster: Cluster, limitMs: number): Promise<TestNode> {
  await cluster.clock.when(() => findLeader(cluster) !== undefined, 'a leader that commits', limitMs);
  return findLeader(cluster)!;
}

/** Starts ten writes per second. */
async function load(cluster: Cluster, durationMs: number): Promise<void> {
  for (let at = 0; at < durationMs; at += 100) {
    void findLeader(cluster)
      ?.service.update(setOf(`k${at}`, 'v'))
      .catch(() => undefined);
    await cluster.clock.run(100);
  }
}

for (const size of [1, 3, 5])
  tableTest(`${size} nodes whose writes take 3 s elect a leader, and keep it`, async (t) => {
    const { cluster } = await start(size, () => 3000);
    const leader = await waitForLeader(cluster, 13_000);
    const { term } = leader.node.state;
    await load(cluster, 4000);
    t.like(leader.node.raftStatus, { role: 'leader', term });
  });

for (const [name, delaysMs] of [
  ['both disks are slow', [600, 600]],
  ['only the first disk is slow', [600, 2]],
  ['only the second disk is slow', [2, 600]],
] as const)
  test(`a failover takes one term if ${name}`, async (t) => {
    const { cluster, disks } = await start();
    const old = await cluster.leader();
    await cluster.clock.run(200);
    await cluster.stop(old.id);
    disks.writeMs = (id) => delaysMs[cluster.nodes.findIndex((node) => node.id === id)]!;
    t.is((await waitForLeader(cluster, 2300)).node.state.term, old.node.state.term + 1);
  });

longTest('the log and the readiness say what an election is waiting for', async (t) => {
  const { cluster, disks } = await start();
  const old = await cluster.leader();
  await cluster.clock.run(200);
  await cluster.stop(old.id);
  disks.writeMs = () => 4000;
  const findCandidate = () => cluster.nodes.find(({ node }) => node.raftStatus.role === 'candidate');
  await cluster.clock.when(() => findCandidate() !== undefined, 'a candidate');
  const { node, service, id } = findCandidate()!;
  const voter = cluster.nodes.find((other) => other.id !== id)!;
  const warnings: unknown[] = [];
  logFailingElections({ warn: (_: unknown, text?: string) => void warnings.push(text) }, node);
  t.regex(service.notReady()!, /disk is still writing its vote/);
  await waitForLeader(cluster, 13_000);
  t.is(warnings.length, 2);
  t.regex(String(warnings[0]), /disk is still writing its vote/);
  t.regex(String(warnings[1]), new RegExp(`waiting for votes from .*${voter.id}`));
});

test('a single voter serves reads while its disk stalls', async (t) => {
  const { cluster, disks } = await start(1);
  const leader = await cluster.leader();
  await write(cluster, leader, 'k', 'old');
  disks.writeMs = () => 60_000;
  t.is((await ended(cluster, leader.service.update(setOf('k', 'new')))).as, 'timeout unknown');
  t.true(leader.node.state.stalled);
  t.is(await read(cluster, leader, 'k'), 'old');
});

test('a single node whose every write stalls comes to rest, and serves reads at once', async (t) => {
  const { cluster, disks } = await start(1);
  const leader = await cluster.leader();
  disks.writeMs = () => 1200;
  await write(cluster, leader, 'k', 'v');
  const { lastIndex } = leader.node.state.log;
  for (let reads = 0; reads < 20; reads += 1) {
    t.is((await ended(cluster, leader.service.read(['k'], 'linearizable'))).ms, 0);
    await cluster.clock.run(300);
  }
  t.is(leader.node.state.log.lastIndex, lastIndex);
});

for (const [writeMs, withinMs] of [
  [150, 2000],
  [60_000, 600],
] as const)
  test(`a leader whose writes take ${writeMs} ms hands over within ${withinMs} ms`, async (t) => {
    const { cluster, disks, transfers } = await start();
    const old = await cluster.leader();
    await load(cluster, 300);
    disks.writeMs = (id) => (id === old.id ? writeMs : 2);
    await load(cluster, withinMs);
    t.deepEqual(transfers, [old.id]);
    t.true((await ended(cluster, findLeader(cluster)!.service.update(setOf('k', 'v')))).ms < 20);
  });

longTest('the next leader keeps leading on a slow disk, but not on a stalled one', async (t) => {
  const { cluster, disks, transfers } = await start(5);
  const first = await cluster.leader();
  disks.writeMs = (id) => (id === first.id ? 600 : 2);
  await load(cluster, 1000);
  const second = findLeader(cluster)!;
  disks.writeMs = (id) => (id === second.id ? 600 : 2);
  await load(cluster, 3000);
  t.is(findLeader(cluster)?.id, second.id);
  disks.writeMs = (id) => (id === second.id ? 60_000 : 2);
  await load(cluster, 2000);
  t.not(findLeader(cluster)!.id, second.id);
  t.deepEqual(transfers, [first.id]);
});

test('a leader does not hand over if only a follower remembers the last handover', async (t) => {
  const { cluster, disks, transfers } = await start();
  const leader = await cluster.leader();
  t.true(cluster.followers()[0]!.node.handover.permit(leader.node.state.term - 1));
  disks.writeMs = (id) => (id === leader.id ? 600 : 2);
  await load(cluster, 2000);
  t.deepEqual(transfers, []);
});

longTest('a leader hands over at its next attempt if only one follower permitted the first', async (t) => {
  const { cluster, disks, transfers } = await start();
  const leader = await cluster.leader();
  const { handover } = cluster.followers()[0]!.node;
  const permit = handover.permit.bind(handover);
  handover.permit = () => false;
  disks.writeMs = (id) => (id === leader.id ? 600 : 2);
  await load(cluster, 1000);
  t.deepEqual(transfers, []);
  handover.permit = permit;
  await load(cluster, 11_000);
  t.deepEqual(transfers, [leader.id]);
});

test('a node permits one handover in ten minutes', (t) => {
  let nowMs = 0;
  const handover = new Handover({ clock: { nowMs: () => nowMs } } as never);
  const answers = [0, 1, HANDOVER_INTERVAL_MS - 1, HANDOVER_INTERVAL_MS].map((atMs, term) => {
    nowMs = atMs;
    return handover.permit(term);
  });
  t.deepEqual(answers, [true, false, false, true]);
});

for (const [name, draw] of Object.entries<(random: Random) => number>({
  'equally slow': () => 600,
  jittery: (random) => random.between(1, 600),
  'fast with spikes': (random) => (random.chance(0.2) ? 500 : 2),
}))
  longTest(`no leader hands over if all disks are ${name}`, async (t) => {
    const random = new Random(1);
    const { cluster, disks, transfers } = await start();
    const leader = await cluster.leader();
    // Until the followers have shown their jitter, a spike on the leader looks like a stall.
    disks.writeMs = (id) => (id === leader.id ? 2 : draw(random));
    await load(cluster, 2000);
    disks.writeMs = () => draw(random);
    await load(cluster, 20_000);
    t.deepEqual(transfers, []);
    t.is(findLeader(cluster)?.id, leader.id);
  });

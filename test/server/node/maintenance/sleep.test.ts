/** The background tasks of a node sleep while it is idle, and wake for all that concerns them. */

import { mock } from 'node:test';
import test from 'ava';
import { UNTIL_CHANGE } from '../../../../server/node/scheduler.js';
import { startCluster, type Cluster, type ClusterOptions, type TestNode } from '../../cluster.js';
import { setOf, write } from '../../requests.js';
import { longTest } from '../../../support/size.js';

/** The interval of the sweeper, twice: to find the deadline, and as its delay. */
const LATE_MS = 250;

/** A cluster that has had a write, and then time to fall asleep. */
async function startIdle(options: ClusterOptions = {}) {
  const cluster = await startCluster({ sweeping: true, ...options });
  const leader = await cluster.leader();
  await write(cluster, leader, 'stays', '1');
  await cluster.clock.run(1000);
  return { cluster, leader, clock: cluster.clock };
}

function setFor({ clock }: Cluster, { service }: TestNode, key: string, ttlMs: number): Promise<unknown> {
  return clock.until(service.update({ ...setOf(key, 'v'), ttlMs }), `a write of ${key}`);
}

test('an idle node does not read its state', async (t) => {
  const { leader, clock } = await startIdle({ size: 1 });
  await clock.run(5000);
  const spies = [mock.method(leader.stateStore, 'getMany'), mock.method(leader.stateStore, 'scan')];
  const countReads = (): number => spies.reduce((sum, spy) => sum + spy.mock.callCount(), 0);
  await clock.run(10_000);
  t.is(countReads(), 0);
  leader.node.wakeTasks();
  await clock.run(1000);
  t.not(countReads(), 0);
});

test('a sleeping sweeper wakes for a deadline before the one that it waits for', async (t) => {
  const { cluster, leader, clock } = await startIdle({ size: 1 });
  await setFor(cluster, leader, 'late', 3_600_000);
  await clock.run(1000);
  await setFor(cluster, leader, 'early', 1000);
  await clock.run(950);
  t.is(leader.node.keyCount, 3);
  await clock.run(LATE_MS);
  t.is(leader.node.keyCount, 2);
});

test('a sleeping sweeper wakes for the end of a lease', async (t) => {
  const { leader, clock } = await startIdle({ size: 1 });
  const { id: lease } = await clock.until(leader.service.grantLease(2000), 'a lease');
  await clock.until(leader.service.update({ ...setOf('leased', 'v'), lease }), 'a write');
  await clock.run(1950);
  t.is(leader.node.keyCount, 2);
  await clock.run(LATE_MS);
  t.is(leader.node.keyCount, 1);
});

longTest('a new leader takes over the deadlines that it has slept through as a follower', async (t) => {
  const { cluster, leader, clock } = await startIdle();
  await setFor(cluster, leader, 'key', 2000);
  await clock.run(1000);
  const next = cluster.followers()[0]!;
  leader.node.transfer(next.id);
  await clock.run(1000 + LATE_MS);
  t.like(next.node, { raftStatus: { role: 'leader' }, keyCount: 1 });
});

test('the sweeper repeats a proposal that was refused, although nothing changes', async (t) => {
  const { cluster, leader, clock } = await startIdle();
  const [gone, other] = cluster.followers();
  await setFor(cluster, leader, 'key', 1000);
  cluster.partition([leader, other!]);
  await clock.run(950);
  // Proposals are refused until this transfer is given up, after 300 ms.
  leader.node.transfer(gone!.id);
  await clock.run(LATE_MS);
  t.is(leader.node.keyCount, 2);
  await clock.run(LATE_MS);
  t.like(leader.node, { raftStatus: { role: 'leader' }, keyCount: 1 });
});

test('the loss of the leader wakes the tasks of a follower that cannot campaign', async (t) => {
  const raft = { slowNodes: { ticks: 1000, isConnected: () => true } };
  const { cluster, leader, clock } = await startIdle({ raft });
  const { node } = cluster.followers()[0]!;
  let runs = 0;
  node.schedule(10, () => ((runs += 1), UNTIL_CHANGE));
  await clock.run(500);
  t.is(runs, 1);
  cluster.partition();
  await clock.run(500);
  t.is(node.raftStatus.leader, leader.id);
  t.is(runs, 2);
});

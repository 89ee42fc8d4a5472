/** A node wakes only for the ticks that matter, and is as punctual as if it woke for all. */

import test from 'ava';
import { startCluster, type ClusterOptions } from '../cluster.js';
import { read, write } from '../requests.js';
import { longTest } from '../../support/size.js';

/** A cluster that has had a write, and then time for all its tasks to fall asleep. */
async function startIdle(options: ClusterOptions = {}) {
  // The guard of space looks at the disk, whatever the node does.
  const cluster = await startCluster({ sweeping: true, without: ['space'], ...options });
  const { clock } = cluster;
  const leader = await cluster.leader();
  await write(cluster, leader, 'a', '1');
  await clock.run(options.size === 1 ? 16_000 : 1000);
  const countWakeUps = async (durationMs: number): Promise<number> => {
    const before = clock.wakeUps;
    await clock.run(durationMs);
    return clock.wakeUps - before;
  };
  return { cluster, clock, leader, countWakeUps };
}

test('in an idle cluster, only the leader wakes by a timer, for its heartbeats', async (t) => {
  const { countWakeUps } = await startIdle();
  t.is(await countWakeUps(2000), 2000 / 50);
});

test('a single node in which nothing expires never wakes, and its log time goes on', async (t) => {
  const { cluster, leader, countWakeUps } = await startIdle({ size: 1 });
  const beforeMs = leader.node.logTimeMs();
  t.is(await countWakeUps(2000), 0);
  t.is(await read(cluster, leader, 'a'), '1');
  t.is(await countWakeUps(2000), 0);
  t.is(Math.round((leader.node.logTimeMs() - beforeMs) / 100), 40);
  t.like(leader.node, { logClockStarts: 1, raftStatus: { role: 'leader', term: leader.node.state.term } });
});

test('a single node ticks while a lock expires, and rests again afterwards', async (t) => {
  const { clock, leader, countWakeUps } = await startIdle({ size: 1 });
  await clock.until(leader.service.update({ op: 'lock', key: 'b', id: 'id', ttlMs: 1000 }), 'a lock');
  const { now } = leader.node.state;
  await clock.run(900);
  t.true(leader.node.state.now - now >= 85);
  await clock.run(1000);
  t.is(leader.node.keyCount, 1);
  const restingSince = leader.node.state.now;
  await countWakeUps(2000);
  t.is(leader.node.state.now, restingSince);
});

test('a single node ticks while it has a session', async (t) => {
  const { clock, leader, countWakeUps } = await startIdle({ size: 1 });
  await clock.until(leader.service.openSession(), 'a session');
  await clock.run(1000);
  t.true((await countWakeUps(1000)) >= 1000 / 50);
});

test('a follower counts its promise from the arrival of the heartbeat, and campaigns on time', async (t) => {
  const { cluster, clock } = await startIdle();
  const { node } = cluster.followers()[0]!;
  const { leaderTick } = node.state;
  await clock.when(() => node.state.leaderTick !== leaderTick, 'a heartbeat');
  const heardMs = clock.nowMs();
  const timeoutMs = (node.state.electionTick - node.state.now) * 10;
  cluster.partition();
  await clock.when(() => node.raftStatus.role === 'pre-candidate', 'an election');
  const tookMs = clock.nowMs() - heardMs;
  t.true(tookMs > timeoutMs - 10 && tookMs <= timeoutMs + 1, `${tookMs} ms instead of ${timeoutMs}`);
});

longTest(
  'followers with clients learn of the last commit within two ticks, not with the next heartbeat',
  async (t) => {
    const { cluster, clock, leader } = await startIdle();
    for (let round = 0; round < 5; round += 1) {
      for (const follower of cluster.followers()) await read(cluster, follower, 'a');
      await write(cluster, leader, 'a', '2');
      await clock.run(22);
      for (const { node } of cluster.followers()) t.is(node.appliedIndex, leader.node.appliedIndex);
      await clock.run(117);
    }
  },
);

import test from 'ava';
import { Random } from '../../../../apps/testing/random.js';
import { bySize, longTest, thinOut } from '../../../support/size.js';
import { leaderOf, pass, until } from '../scripted-run.js';
import { testLivenessSeeds } from '../search/test-seeds.js';
import { Scene, setSyncTime } from './scene.js';

// `test/release/sweeps/` has further seeds.
testLivenessSeeds(4, bySize({ short: 5, long: 25 }));

async function startScene(nodes: number, syncMs: number, syncMsMax = syncMs): Promise<Scene> {
  const scene = new Scene(new Random(1), { nodes, syncMsMax });
  await scene.start();
  for (const host of scene.cluster.hostList) setSyncTime(host, syncMs);
  await scene.requireProgress(scene.cluster.hostList);
  return scene;
}

const SLOW_CLUSTERS = [1000, 3000].flatMap((syncMs) => [3, 1, 5].map((nodes) => ({ nodes, syncMs })));

for (const { nodes, syncMs } of thinOut(SLOW_CLUSTERS, 6))
  test(`a simulated cluster of ${nodes} starts and fails over with syncs of ${syncMs} ms`, async (t) => {
    const scene = await startScene(nodes, syncMs);
    const { cluster } = scene;
    const leader = leaderOf(cluster);
    const killedMs = cluster.world.nowMs;
    cluster.crash(leader);
    if (nodes === 1) cluster.restart(leader);
    await until(cluster, 'a new leader', 60 * syncMs, () => cluster.leader() !== undefined);
    t.true(cluster.world.nowMs - killedMs >= (nodes === 1 ? 3 : 6) * syncMs, 'a vote takes three syncs');
    await scene.requireProgress(cluster.hostList.filter(({ isUp }) => isUp));
  });

longTest('simulated nodes wait for a paused leader, but not for one without power', async (t) => {
  const { cluster } = await startScene(3, 1);
  const leader = leaderOf(cluster);
  leader.pause(900);
  await pass(cluster, 1000);
  t.is(cluster.leader()?.id, leader.id);
  cluster.crash(leader);
  leader.silentUntilMs = Infinity;
  const outageMs = await until(cluster, 'a new leader', 1000, () => cluster.leader() !== undefined);
  t.true(outageMs > 400, 'the followers probe the machine first');
});

test('a leader that stays frozen is replaced after about a second', async (t) => {
  const { cluster } = await startScene(3, 1);
  const frozen = leaderOf(cluster);
  frozen.pause(10_000);
  const others = cluster.hostList.filter((host) => host !== frozen);
  const hasNewLeader = () => others.some((host) => host === cluster.leader());
  t.true((await until(cluster, 'a new leader', 1300, hasNewLeader)) > 900);
});

longTest('a slow disk that moves to each new leader causes only one transfer', async (t) => {
  const scene = await startScene(3, 1, 900);
  const { cluster } = scene;
  for (let round = 0; round < 3; round += 1) {
    for (const host of cluster.hostList) setSyncTime(host, host === cluster.leader() ? 900 : 1);
    await scene.requireProgress(cluster.hostList);
    for (const host of cluster.hostList) setSyncTime(host, 1);
    // The new leader must forget that its follower was slow.
    await pass(cluster, 65_000);
  }
  t.is(cluster.handovers.transfers, 1);
});

/** Leaves the leader a bare majority, which includes the follower `needed`. */
async function startBareMajority(nodes: number, syncMsMax = 1) {
  const scene = await startScene(nodes, 1, syncMsMax);
  const { cluster } = scene;
  const leader = leaderOf(cluster);
  const [needed, ...others] = cluster.hostList.filter((host) => host !== leader);
  if (needed === undefined) throw new Error('the cluster has no follower');
  const unreachable = others.slice(0, nodes >> 1);
  for (const { id } of unreachable) cluster.network.cut(leader.id, id);
  return { scene, cluster, leader, needed, others, unreachable };
}

longTest('a leader whose majority needs a stalled disk makes way for another majority', async (t) => {
  const { scene, cluster, needed, others } = await startBareMajority(5);
  needed.disk.stall(Infinity, false);
  await scene.requireProgress(others);
  t.true(others.includes(leaderOf(cluster)));
});

longTest('a leader whose majority needs a stalled disk stays if every majority would', async (t) => {
  const { scene, cluster, leader, needed } = await startBareMajority(3);
  needed.disk.stall(Infinity, false);
  await t.throwsAsync(scene.requireProgress([leader]), { message: /^no progress: write 1/ });
  t.is(cluster.leader()?.id, leader.id);
});

longTest('the last three of five voters commit although one takes 12 s for a sync', async (t) => {
  const { scene, cluster, needed, unreachable } = await startBareMajority(5, 12_000);
  for (const host of unreachable) cluster.crash(host);
  setSyncTime(needed, 12_000);
  await t.notThrowsAsync(scene.requireProgress(cluster.hostList.filter(({ isUp }) => isUp)));
});

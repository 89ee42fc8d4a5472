import test from 'ava';
import { createReclaim } from '../../../../server/rpc/methods/reclaim-methods.js';
import { startCluster, type Cluster, type TestNode } from '../../cluster.js';
import { caughtUp, read, write } from '../../requests.js';
import { rosterOf } from '../../rpc/fixtures.js';
import { longTest } from '../../../support/size.js';

const HISTORY_BYTES = 80_000;

/** Each node has a history of more than 40 kB, two snapshots, and its whole log. */
async function startWithGarbage(): Promise<Cluster> {
  const retention = { historyTimeMs: 3_600_000, historyRevisions: 10_000, historyBytes: HISTORY_BYTES };
  const cluster = await startCluster({ size: 3, sweeping: true, retention });
  const leader = await cluster.leader();
  for (const round of ['a', 'b']) {
    for (let at = 0; at < 25; at += 1) await write(cluster, leader, 'k', round.repeat(900));
    await caughtUp(cluster);
    for (const { snapshots } of cluster.nodes) await cluster.clock.until(snapshots.take(), 'a snapshot');
  }
  return cluster;
}

async function reclaim({ clock }: Cluster, { reclaimer }: TestNode, keepHistory: boolean) {
  let { run } = await clock.until(reclaimer.report({ keepHistory }), 'the start');
  while (run?.step !== 'done') {
    await clock.run(100);
    ({ run } = await clock.until(reclaimer.report(), 'a report'));
  }
  return run.problems;
}

async function describe({ clock }: Cluster, { node, snapshots }: TestNode) {
  const { bytes } = await clock.until(node.store.history.extent(), 'the extent');
  return {
    hasLongHistory: bytes > HISTORY_BYTES / 8,
    snapshots: snapshots.list().length,
    hasOlderLog: node.state.log.base.index < snapshots.list().at(-1)!.position.index,
  };
}

test('a node gives up history, snapshots and log once, and alone', async (t) => {
  const cluster = await startWithGarbage();
  const leader = await cluster.leader();
  const [keeping, untouched] = cluster.nodes.filter((node) => node !== leader);
  t.deepEqual([await reclaim(cluster, leader, false), await reclaim(cluster, keeping!, true)], [[], []]);
  t.deepEqual(await describe(cluster, leader), { hasLongHistory: false, snapshots: 1, hasOlderLog: false });
  t.deepEqual(await describe(cluster, keeping!), { hasLongHistory: true, snapshots: 1, hasOlderLog: false });
  t.deepEqual(await describe(cluster, untouched!), { hasLongHistory: true, snapshots: 2, hasOlderLog: true });

  for (let at = 0; at < 25; at += 1) await write(cluster, leader, 'k', 'c'.repeat(900));
  await cluster.clock.until(leader.snapshots.take(), 'a snapshot');
  await cluster.clock.run(2000);
  t.deepEqual(await describe(cluster, leader), { hasLongHistory: true, snapshots: 2, hasOlderLog: true });
  t.is(await read(cluster, keeping!, 'k'), 'c'.repeat(900));
});

longTest('the log that the backups still need is kept', async (t) => {
  const cluster = await startWithGarbage();
  const leader = await cluster.leader();
  leader.snapshots.retainLog(10);
  await reclaim(cluster, leader, false);
  t.is(leader.node.state.log.base.index, 10);
});

test('a silent or unknown member is named', async (t) => {
  const reclaimOn = createReclaim({
    roster: { ...rosterOf('n1'), peerIncarnation: (id) => (id === 'n2' ? 'i2' : undefined) },
    control: { call: () => Promise.reject(new Error('no answer')) },
    reclaimer: () => undefined,
  });
  await t.throwsAsync(reclaimOn('n2', {}), { code: 'timeout', message: /^n2 is not responding/ });
  await t.throwsAsync(reclaimOn('n9', {}), { code: 'membership-conflict' });
});

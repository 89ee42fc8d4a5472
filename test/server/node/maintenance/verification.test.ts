/** Nodes with different states detect it, and which of them is wrong. */

import test from 'ava';
import { keyRow } from '../../../../state-machine/kv/key-order.js';
import { encodeRecord } from '../../../../state-machine/kv/layout/records.js';
import { MARK_EVERY_MS } from '../../../../server/node/maintenance/verification.js';
import type { Cluster, TestNode } from '../../cluster.js';
import { startCluster } from '../../cluster.js';
import { write } from '../../requests.js';
import { longTest, tableTest } from '../../../support/size.js';

/**
 * Replaces the record of `key` by another valid one, as only a mistake in the program or
 * in memory could.
 */
function corrupt({ stateDisk }: TestNode, key: string, value: string): void {
  const row = keyRow(key);
  stateDisk.rows = stateDisk.rows.map((one) =>
    one[0] === row
      ? [one[0], encodeRecord({ revision: 1, changeIndex: 0, deadlineMs: 0 }, Buffer.from(value))]
      : one,
  );
}

async function verified(cluster: Cluster): Promise<void> {
  const before = Math.max(...cluster.nodes.map(({ node }) => node.appliedIndex));
  await cluster.clock.run(MARK_EVERY_MS + 2000);
  const after = cluster.nodes.map(({ node }) => node.appliedIndex);
  if (Math.min(...after) <= before) throw new Error('nothing was verified');
}

const found = (cluster: Cluster): Readonly<Record<string, readonly string[]>> =>
  Object.fromEntries(cluster.nodes.map(({ id, found: what }) => [id, what]));

test('equal states are found to be equal, however entries were batched', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  await Promise.all(Array.from({ length: 40 }, (_, at) => write(cluster, leader, `k${at % 7}`, `v${at}`)));
  const [late] = cluster.followers();
  await cluster.stop(late!.id);
  await Promise.all(Array.from({ length: 40 }, (_, at) => write(cluster, leader, `k${at % 5}`, `w${at}`)));
  await cluster.start(late!.id);
  await verified(cluster);
  t.deepEqual(found(cluster), { n1: [], n2: [], n3: [] });
});

longTest('without a write there is no new mark', async (t) => {
  const cluster = await startCluster();
  await write(cluster, await cluster.leader(), 'a', '1');
  await verified(cluster);
  const [{ node }] = cluster.nodes as [TestNode];
  const applied = node.appliedIndex;
  await cluster.clock.run(3 * MARK_EVERY_MS);
  t.is(node.appliedIndex, applied);
});

for (const who of ['a follower', 'the leader'] as const) {
  tableTest(`${who} with a different state detects it, and the others name it`, async (t) => {
    const cluster = await startCluster();
    const leader = await cluster.leader();
    await write(cluster, leader, 'a', 'so long that no counter goes below zero');
    await cluster.clock.run(1000);
    const wrong = who === 'the leader' ? leader : cluster.followers()[0]!;
    corrupt(wrong, 'a', 'something longer');
    await write(cluster, leader, 'a', '2');
    await verified(cluster);
    for (const { id, found: what } of cluster.nodes) {
      const expected = id === wrong.id ? 'diverged' : `others differ: ${wrong.id}`;
      t.is(what[0], expected, id);
    }
  });
}

longTest('with three different states all nodes stop', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  await write(cluster, leader, 'a', 'so long that no counter goes below zero');
  await cluster.clock.run(1000);
  cluster.followers().forEach((node, at) => corrupt(node, 'a', 'x'.repeat(10 + at)));
  await write(cluster, leader, 'a', '2');
  await verified(cluster);
  t.deepEqual(
    cluster.nodes.map(({ found: what }) => what[0]),
    ['disputed', 'disputed', 'disputed'],
  );
});

longTest('while a node that could give a majority is away, no state counts as different', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  await write(cluster, leader, 'a', 'so long that no counter goes below zero');
  await cluster.clock.run(1000);
  const [wrong, away] = cluster.followers();
  corrupt(wrong!, 'a', 'something longer');
  await cluster.stop(away!.id);
  await write(cluster, leader, 'a', '2');
  await verified(cluster);
  t.deepEqual(found(cluster), { [leader.id]: [], [wrong!.id]: [] });
  await cluster.start(away!.id);
  await write(cluster, leader, 'a', '3');
  await verified(cluster);
  t.is(wrong!.found[0], 'diverged');
  t.is(leader.found[0], `others differ: ${wrong!.id}`);
});

longTest('a node that replays its log to another state detects it, though nothing is written', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  await write(cluster, leader, 'a', 'so long that no counter goes below zero');
  await cluster.clock.run(1000);
  const wrong = cluster.followers()[0]!;
  const earlier = { ...wrong.stateDisk, rows: [...wrong.stateDisk.rows] };
  await write(cluster, leader, 'a', '2');
  await verified(cluster);
  await cluster.stop(wrong.id);
  Object.assign(wrong.stateDisk, earlier);
  corrupt(wrong, 'a', 'something longer');
  await cluster.start(wrong.id);
  await cluster.clock.run(3 * MARK_EVERY_MS);
  t.is(found(cluster)[wrong.id]![0], 'diverged');
});

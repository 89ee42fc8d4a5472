/** Whole nodes with `raft.thrifty`: what a follower saves, and what its clients see. */

import test from 'ava';
import { CLIENTS_MS, POSTPONED_MS_MAX } from '../../../server/node/lazy-apply.js';
import { type Cluster, type ClusterOptions, startCluster, type TestNode } from '../cluster.js';
import { caughtUp, read, write } from '../requests.js';
import { longTest } from '../../support/size.js';

/** Resolves when no follower has had a client for a while, just after a write that one lacks. */
async function begin(options: ClusterOptions = {}) {
  const cluster = await startCluster({ raft: { thrifty: true }, ...options });
  const leader = await cluster.leader();
  await cluster.clock.run(2 * CLIENTS_MS);
  await write(cluster, leader, 'k', 'first');
  const [spare, chosen] = cluster.followers().sort((a, b) => lastIndexOf(a) - lastIndexOf(b));
  return { cluster, leader, spare: spare!, chosen: chosen! };
}

const lastIndexOf = ({ node }: TestNode): number => node.state.log.lastIndex;

/** The writes of each node to its log and to its state, during 200 sets of one caller. */
async function countWrites(cluster: Cluster, leader: TestNode, nodes: readonly TestNode[]) {
  const counts = nodes.map(({ logStore, store }) => {
    const count = { appends: 0, batches: 0 };
    const [append, apply] = [logStore.append.bind(logStore), store.apply.bind(store)];
    logStore.append = (...args) => {
      count.appends += 1;
      append(...args);
    };
    const countedApply: typeof apply = (...args) => {
      count.batches += 1;
      apply(...args);
    };
    Object.assign(store, { apply: countedApply });
    return count;
  });
  const startMs = cluster.clock.nowMs();
  for (let at = 0; at < 200; at += 1) await write(cluster, leader, 'k', String(at));
  await caughtUp(cluster);
  return { counts, ticks: (cluster.clock.nowMs() - startMs) / 10 };
}

longTest(
  'a spare syncs once for each heartbeat, and followers without clients apply in few batches',
  async (t) => {
    const { cluster, leader, spare, chosen } = await begin();
    const { counts, ticks } = await countWrites(cluster, leader, [spare, chosen]);

    t.true(counts[0]!.appends + counts[1]!.appends <= 200 + 2 + ticks / 5);
    t.true(ticks < 100);
    for (const { batches } of counts) t.true(batches <= 1 + (10 * ticks) / POSTPONED_MS_MAX);
  },
);

longTest('without the setting, every follower syncs and applies each write', async (t) => {
  const { cluster, leader, spare, chosen } = await begin({ raft: { thrifty: false } });
  const { counts } = await countWrites(cluster, leader, [spare, chosen]);
  for (const { appends, batches } of counts) t.true(appends >= 200 && batches > 100);
});

test('a stale read first applies what its node has postponed', async (t) => {
  const { cluster, leader, chosen } = await begin();
  await write(cluster, leader, 'k', 'second');
  const index = lastIndexOf(leader);
  await cluster.clock.when(() => chosen.node.state.log.commit >= index, 'it knows of the commit');
  t.true(chosen.node.appliedIndex < index - 1);
  t.is(await read(cluster, chosen, 'k', 'stale'), 'second');
});

longTest('a stale read at an acknowledged revision waits for it on a spare', async (t) => {
  for (const isListing of [false, true]) {
    const { cluster, leader, spare } = await begin();
    const at = { revision: lastIndexOf(leader) };
    t.true(lastIndexOf(spare) < at.revision);
    const reading = isListing
      ? spare.service.list(
          { prefix: 'k', limit: 1, bytesMax: 100, reverse: false, keysOnly: false, at },
          'stale',
        )
      : spare.service.read(['k'], 'stale', at);
    const { entries } = await cluster.clock.until<Awaited<typeof reading>>(reading, 'the read');
    t.is(Buffer.from(entries[0]!.value).toString(), 'first');
  }
});

longTest('a read or a write on a spare waits for no heartbeat', async (t) => {
  for (const isRead of [true, false]) {
    const { cluster, leader, spare } = await begin();
    t.true(lastIndexOf(spare) < lastIndexOf(leader));
    const { heartbeatTick } = leader.node.state;
    if (isRead) t.is(await read(cluster, spare, 'k'), 'first');
    else await write(cluster, spare, 'k', 'second');
    t.is(leader.node.state.heartbeatTick, heartbeatTick);
  }
});

longTest('a follower with stale readers gets each entry at once', async (t) => {
  const { cluster, leader, spare } = await begin();
  await read(cluster, spare, 'k', 'stale');
  await cluster.clock.run(100);
  const { counts } = await countWrites(cluster, leader, [spare]);
  t.true(counts[0]!.appends >= 200 && counts[0]!.batches > 100);
});

test('a follower that stops applies what it has postponed', async (t) => {
  const { cluster, leader, chosen } = await begin();
  const index = lastIndexOf(leader);
  await cluster.clock.when(() => chosen.node.state.log.commit >= index, 'it knows of the commit');
  t.true(chosen.node.appliedIndex < index);
  await cluster.clock.until(chosen.stop(), 'it stops');
  t.is(chosen.node.appliedIndex, index);
});

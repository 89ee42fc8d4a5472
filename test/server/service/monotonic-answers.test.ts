/** The answers of a node never show less than it has acknowledged, or than a cursor has shown. */

import test from 'ava';
import type { ListQuery } from '../../../store/queries.js';
import { startCluster, type Cluster, type TestNode } from '../cluster.js';
import { ended, read, setOf, write } from '../requests.js';
import { longTest } from '../../support/size.js';

const EVERY_KEY: ListQuery = { limit: 10, reverse: false, keysOnly: false, bytesMax: Infinity };

/** The state store of the follower is slower than that of the leader. */
async function startWithSlowFollower(): Promise<{ cluster: Cluster; leader: TestNode; follower: TestNode }> {
  const stateDelaysMs = new Map<string, number>();
  const cluster = await startCluster({ stateDelaysMs });
  const leader = await cluster.leader();
  const follower = cluster.followers()[0]!;
  stateDelaysMs.set(follower.id, 30);
  return { cluster, leader, follower };
}

longTest('a follower has applied every kind of write by the time it answers', async (t) => {
  const { cluster, leader, follower } = await startWithSlowFollower();
  const { service } = follower;
  const writes: Record<string, () => Promise<unknown>> = {
    set: () => service.update(setOf('a', '1')),
    'a set whose condition fails': () => service.update({ ...setOf('a', '2'), ifRevision: 1 }),
    'a delete of a missing key': () => service.update({ op: 'delete', key: 'missing' }),
    increment: () => service.update({ op: 'increment', key: 'n', by: 1 }),
    txn: () => service.update({ op: 'txn', checks: [], ops: [setOf('b', '1')] }),
    'compare-txn': () =>
      service.update({ op: 'compare-txn', compares: [], then: [setOf('c', '1')], else: [] }),
    pipeline: () => service.pipeline([setOf('d', '1'), setOf('d', '2')], 'stale'),
    'delete-prefix': () => service.update({ op: 'delete-prefix', prefix: 'd' }),
    'open a session': () => service.openSession(),
    'close a session': () => service.closeSession(1),
    'grant a lease': () => service.grantLease(60_000, 7),
    'revoke a lease': () => service.revokeLease(7),
    quota: () => service.changeQuota({ op: 'quota', prefix: 'q', keysMax: 1, bytesMax: 100 }),
  };
  for (const [name, send] of Object.entries(writes)) {
    const shown = send().then(() => [service.revision(), service.etcdRevision()]);
    const { service: ahead } = leader;
    t.deepEqual(await cluster.clock.until(shown, name), [ahead.revision(), ahead.etcdRevision()], name);
  }
});

test('a stale read of a follower finds what was written through it, without a wait for a tick', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const follower = cluster.followers()[0]!;
  const direct = await ended(cluster, leader.service.update(setOf('k', 'first')));
  for (let round = 0; round < 10; round += 1) {
    const { ms } = await ended(cluster, follower.service.update(setOf('k', String(round))));
    t.is(await read(cluster, follower, 'k', 'stale'), String(round));
    // The way to the leader, and the way back.
    t.true(ms <= direct.ms + 2, `${ms} ms, and ${direct.ms} ms on the leader`);
  }
});

longTest('a follower that gets no entries acknowledges no write, but keeps leases alive', async (t) => {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const [follower, other] = cluster.followers() as [TestNode, TestNode];
  await cluster.clock.until(follower.service.grantLease(60_000, 7), 'a lease');
  cluster.partitionConsensus([leader, other], [follower]);
  const [written, kept] = [follower.service.update(setOf('k', 'v')), follower.service.keepAlive(7)];
  t.is((await ended(cluster, kept)).as, '{"ttlMs":60000}');
  t.is((await ended(cluster, written)).as, 'timeout unknown');
  t.is(await read(cluster, leader, 'k'), 'v');
});

test('a follower knows a change of the members by the time it answers', async (t) => {
  const { cluster, leader, follower } = await startWithSlowFollower();
  const other = cluster.followers().find(({ id }) => id !== follower.id)!;
  const { service } = follower;
  const shown = service.changeCluster({ type: 'remove', id: other.id }).then(() => service.membersIndex());
  t.is(await cluster.clock.until(shown, 'the removal'), leader.service.membersIndex());
});

test('a stale listing does not continue at an older revision than that of its cursor', async (t) => {
  const { cluster, leader, follower } = await startWithSlowFollower();
  const setBoth = (value: string) =>
    cluster.clock.until(
      leader.service.update({ op: 'txn', checks: [], ops: [setOf('a', value), setOf('b', value)] }),
      'a transaction',
    );
  const nextPage = () =>
    follower.service.list(
      { ...EVERY_KEY, after: 'a', preferredRevision: leader.service.revision() },
      'stale',
    );
  await setBoth('old');
  await read(cluster, follower, 'b');
  await setBoth('new');
  const { entries, revision } = await cluster.clock.until(nextPage(), 'the page');
  t.deepEqual([String(entries[0]?.value), revision], ['new', leader.service.revision()]);

  cluster.partition(cluster.nodes.filter(({ id }) => id !== follower.id));
  await setBoth('newest');
  await t.throwsAsync(cluster.clock.until(nextPage(), 'the refusal', 10_000), {
    code: 'no-quorum',
    message: /this node does not have revision \d+/,
  });
  t.is(await read(cluster, follower, 'b', 'stale'), 'new');
});

test("a stale page of a key's history skips no version after a cursor from a node that is ahead", async (t) => {
  const { cluster, leader, follower } = await startWithSlowFollower();
  for (const value of ['1', '2', '3']) await write(cluster, leader, 'k', value);
  const first = leader.service.keyHistory({ key: 'k', limit: 1 }, 'stale');
  const { next: from } = await cluster.clock.until(first, 'the first page');
  const rest = follower.service.keyHistory({ key: 'k', limit: 10, from }, 'stale');
  const { items } = await cluster.clock.until(rest, 'the second page');
  t.deepEqual(
    items.map(({ entry }) => String(entry?.value)),
    ['2', '1'],
  );
});

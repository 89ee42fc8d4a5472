/** Keys with a ttl expire never early, and only slightly late, whoever leads. */

import test from 'ava';
import fc from 'fast-check';
import { bySize, longTest } from '../support/size.js';
import type { Cluster, TestNode } from './cluster.js';
import { startCluster } from './cluster.js';
import { setOf, write } from './requests.js';

/** How late a key may go, elections aside. */
const LATE_MS = 500;
const ELECTION_MS = 1200;

async function setFor(cluster: Cluster, on: TestNode, key: string, ttlMs: number): Promise<void> {
  const command = { ...setOf(key, 'v'), ttlMs };
  await cluster.clock.until(on.service.update(command), `a write of ${key}`);
}

async function ttlOf(cluster: Cluster, on: TestNode, key: string): Promise<number | undefined | null> {
  const { entries } = await cluster.clock.until(on.service.read([key], 'linearizable'), `a read of ${key}`);
  return entries[0] === undefined ? null : entries[0].ttlMs;
}

test('a key expires on every node, with its row in the index', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  const leader = await cluster.leader();
  const [follower] = cluster.followers();
  const startMs = cluster.clock.nowMs();
  await setFor(cluster, leader, 'a', 3000);
  const setMs = cluster.clock.nowMs();
  await write(cluster, leader, 'b', 'stays');
  for (const on of [leader, follower!]) {
    const left = (await ttlOf(cluster, on, 'a'))!;
    const passedMs = cluster.clock.nowMs() - startMs;
    t.true(left <= 3000 && left >= 3000 - passedMs, `${left} left on ${on.id}`);
    t.is(await ttlOf(cluster, on, 'b'), undefined);
  }
  await cluster.clock.run(startMs + 3000 - cluster.clock.nowMs() - 20);
  t.not(await ttlOf(cluster, leader, 'a'), null);
  await cluster.clock.when(
    () => leader.node.keyCount === 1,
    'a goes',
    setMs + 3000 + LATE_MS - cluster.clock.nowMs(),
  );
  t.is(await ttlOf(cluster, follower!, 'a'), null);
  t.is(await ttlOf(cluster, follower!, 'b'), undefined);
});

test('a set without a ttl, and a delete, cancel the previous one', async (t) => {
  const cluster = await startCluster({ size: 1, sweeping: true });
  const leader = await cluster.leader();
  await setFor(cluster, leader, 'a', 1000);
  await write(cluster, leader, 'a', 'for good');
  await setFor(cluster, leader, 'b', 1000);
  await cluster.clock.until(leader.service.update({ op: 'delete', key: 'b' }), 'b is deleted');
  await write(cluster, leader, 'b', 'again');
  await cluster.clock.run(3000);
  t.is(await ttlOf(cluster, leader, 'a'), undefined);
  t.is(await ttlOf(cluster, leader, 'b'), undefined);
});

test('only an entry deletes an expired key, and without a sweeper a read proposes it', async (t) => {
  const cluster = await startCluster({ size: 1 });
  const leader = await cluster.leader();
  await setFor(cluster, leader, 'a', 100);
  await cluster.clock.run(5000);
  const { entries, revision } = await cluster.clock.until(leader.service.read(['a'], 'stale'), 'a read');
  t.deepEqual([entries, leader.node.keyCount], [[undefined], 1]);
  t.is(await ttlOf(cluster, leader, 'a'), null);
  t.deepEqual([leader.node.appliedIndex, leader.node.keyCount], [revision + 1, 0]);
});

longTest('an idle hour and a new leader do not delay an expiry by more than an election', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  const first = await cluster.leader();
  await setFor(cluster, first, 'a', 60_000);
  const setMs = cluster.clock.nowMs();
  await cluster.clock.run(50_000);
  await cluster.stop(first.id);
  const next = await cluster.leader();
  const overMs = setMs + 60_000 + LATE_MS + ELECTION_MS;
  await cluster.clock.when(() => next.node.keyCount === 0, 'a goes', overMs - cluster.clock.nowMs());
  t.true(cluster.clock.nowMs() >= setMs + 60_000 - 20, 'not early');
});

longTest('a cluster whose next key expires later writes nothing to its log until then', async (t) => {
  const cluster = await startCluster({ sweeping: true, without: ['verification'] });
  const leader = await cluster.leader();
  await setFor(cluster, leader, 'a', 60_000);
  await cluster.clock.run(1000);
  const idle = leader.node.state.log.lastIndex;
  await cluster.clock.run(50_000);
  t.is(leader.node.state.log.lastIndex, idle);
  await cluster.clock.when(() => leader.node.keyCount === 0, 'a expires', 9000 + LATE_MS);
  await cluster.clock.run(5000);
  t.is(leader.node.state.log.lastIndex, idle + 1);
});

longTest('restarts delay no expiry: neither one after the other, nor of all at once', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  await setFor(cluster, await cluster.leader(), 'a', 200_000);
  const setMs = cluster.clock.nowMs();
  let downMs = 0;
  for (const id of ['n1', 'n2', 'n3']) {
    await cluster.clock.run(20_000);
    await cluster.stop(id);
    await cluster.clock.run(20_000);
    await cluster.start(id);
    await cluster.leader();
    await cluster.clock.run(500);
  }
  await cluster.clock.run(20_000);
  const stoppedMs = cluster.clock.nowMs();
  for (const id of ['n1', 'n2', 'n3']) await cluster.stop(id);
  await cluster.clock.run(10_000);
  for (const id of ['n3', 'n2', 'n1']) await cluster.start(id);
  const next = await cluster.leader();
  downMs += cluster.clock.nowMs() - stoppedMs;
  const elections = 4;
  const overMs = setMs + 200_000 + downMs + elections * ELECTION_MS + 2 * LATE_MS;
  await cluster.clock.when(() => next.node.keyCount === 0, 'a expires', overMs - cluster.clock.nowMs());
  t.true(cluster.clock.nowMs() >= setMs + 200_000 - 20, 'not early');
});

longTest('without a leader, a lock keeps its time, but a key expires', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  const leader = await cluster.leader();
  await cluster.clock.until(
    leader.service.update({ op: 'lock', key: 'lock', id: 'id', ttlMs: 2000 }),
    'a lock',
  );
  await setFor(cluster, leader, 'a', 2000);
  cluster.partition(...cluster.nodes.map((node) => [node]));
  await cluster.clock.when(
    () => cluster.nodes.every(({ node }) => node.raftStatus.leader === undefined),
    'no leader',
  );
  await cluster.clock.run(20_000);
  cluster.heal();
  const next = await cluster.leader();
  t.is(await ttlOf(cluster, next, 'a'), null);
  const left = await ttlOf(cluster, next, 'lock');
  t.true(left !== null && left !== undefined && left > 1000, `${left} left`);
});

longTest(
  'more expired keys than one check handles are deleted in time, and the log is idle without any',
  async (t) => {
    const cluster = await startCluster({ size: 1, sweeping: true, pendingMax: 10_000 });
    const leader = await cluster.leader();
    const keys = Array.from({ length: 3000 }, (_, at) => `k${at}`);
    const written = Promise.all(
      keys.map((key) => leader.service.update({ ...setOf(key, 'v'), ttlMs: 1000 })),
    );
    await cluster.clock.until(written, 'all are written');
    t.is(leader.node.keyCount, 3000);
    await cluster.clock.when(() => leader.node.keyCount === 0, 'all go', 1000 + LATE_MS);
    await cluster.clock.run(200);
    const idle = leader.node.appliedIndex;
    await cluster.clock.run(60_000);
    t.is(leader.node.appliedIndex, idle);
  },
);

longTest('a delete by prefix counts no expired key, also if a follower answers it', async (t) => {
  const cluster = await startCluster({ pendingMax: 10_000 });
  const leader = await cluster.leader();
  const keys = Array.from({ length: 1200 }, (_, at) => `k${at}`);
  const written = keys.map((key) => leader.service.update({ ...setOf(key, 'v'), ttlMs: 1000 }));
  await cluster.clock.until(Promise.all(written), 'all are written');
  await write(cluster, leader, 'k~', 'stays');
  await cluster.clock.run(1000);
  const deleted = cluster.followers()[0]!.service.update({ op: 'delete-prefix', prefix: 'k' });
  t.like(await cluster.clock.until(deleted, 'the delete'), { deleted: 1 });
});

test('keys expire neither early nor late, whatever is written when', async (t) => {
  const steps = fc.array(
    fc.record({
      key: fc.constantFrom('a', 'b', 'c'),
      ttlMs: fc.option(fc.integer({ min: 1, max: 3000 }), { nil: undefined }),
      waitMs: fc.nat(900),
    }),
    { minLength: 1, maxLength: 12 },
  );
  await fc.assert(
    fc.asyncProperty(steps, async (writes) => {
      const cluster = await startCluster({ size: 1, sweeping: true });
      const leader = await cluster.leader();
      const ends = new Map<string, { readonly notBeforeMs: number; readonly byMs: number }>();
      const check = async (): Promise<void> => {
        for (const key of ['a', 'b', 'c']) {
          const askedMs = cluster.clock.nowMs();
          const there = (await ttlOf(cluster, leader, key)) !== null;
          const { notBeforeMs, byMs } = ends.get(key) ?? { notBeforeMs: 0, byMs: 0 };
          if (there) t.true(askedMs <= byMs, `${key} is late`);
          else t.true(cluster.clock.nowMs() >= notBeforeMs, `${key} is early`);
        }
      };
      for (const { key, ttlMs, waitMs } of writes) {
        const beganMs = cluster.clock.nowMs();
        const command = { ...setOf(key, 'v'), ...(ttlMs !== undefined && { ttlMs }) };
        await cluster.clock.until(leader.service.update(command), 'a write');
        const forMs = ttlMs ?? Infinity;
        ends.set(key, { notBeforeMs: beganMs + forMs, byMs: cluster.clock.nowMs() + forMs + LATE_MS });
        await cluster.clock.run(waitMs);
        await check();
      }
      await cluster.clock.run(3000 + LATE_MS);
      await check();
    }),
    { numRuns: bySize({ short: 3, long: 15 }) },
  );
});

longTest(
  'expire gives a large value a deadline and takes it away, as writes that watches and the history show',
  async (t) => {
    const cluster = await startCluster({ sweeping: true });
    const leader = await cluster.leader();
    const follower = cluster.followers()[0]!;
    const ask = <T>(answer: Promise<T>): Promise<T> => cluster.clock.until(answer, 'an answer');
    const value = 'v'.repeat(100_000);
    for (const key of ['goes', 'stays'])
      await ask(leader.service.update({ ...setOf(key, value), ttlMs: 2000 }));
    const watch = await ask(follower.service.openWatch({ key: 'goes' }, undefined));
    t.like(await ask(follower.service.update({ op: 'expire', key: 'goes', ttlMs: 4000 })), { status: 'set' });
    t.like(await ask(follower.service.update({ op: 'expire', key: 'stays' })), { status: 'set' });
    t.like(await ask(follower.service.update({ op: 'expire', key: 'none', ttlMs: 1 })), {
      status: 'not-found',
    });
    t.like(await ask(watch.read()), [{ change: { kind: 'put', value: Buffer.from(value) } }]);
    await cluster.clock.run(3000);
    t.is(follower.node.keyCount, 2);
    await cluster.clock.when(() => follower.node.keyCount === 1, 'the key goes', 1000 + LATE_MS);
    t.is(await ttlOf(cluster, follower, 'stays'), undefined);
    const { items } = await ask(follower.service.keyHistory({ key: 'goes', limit: 10 }, 'linearizable'));
    t.deepEqual(
      items.map(({ kind, entry }) => `${kind} ${entry?.value.length}`),
      ['expired undefined', `put ${value.length}`, `put ${value.length}`],
    );
  },
);

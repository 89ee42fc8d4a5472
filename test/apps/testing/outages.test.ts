/** How long the SDK waits while the whole cluster is down, and what it leaves behind. */

import test from 'ava';
import { type Job, KVError } from 'quorumkv-client';
import { rateLimitStore } from 'quorumkv/rate-limit';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  return {
    cluster,
    kv: cluster.client(),
    other: cluster.client(),
    stop: () => cluster.crash('n1'),
    measureMs: (task: () => Promise<unknown>) =>
      cluster.until(async () => {
        const startMs = cluster.nowMs;
        await task();
        return cluster.nowMs - startMs;
      }),
  };
}

const onError = (): void => undefined;
const ENDINGS = {
  returns: () => undefined,
  commits: (job: Job) => job.atomic().increment('done').commit(),
};

for (const [ending, end] of Object.entries(ENDINGS)) {
  for (const outageMs of thinOut([19_000, 90_000], 2))
    longTest(`a handler that ${ending} during an outage of ${outageMs} ms completes its job`, async (t) => {
      const { cluster, kv, stop } = setUp();
      const queue = kv.queue('jobs', { maxAttempts: 1 });
      await cluster.until(() => queue.enqueue('a'));
      const reported: unknown[] = [];
      queue.work((job) => (stop(), end(job)), { onError: (error, job) => job && reported.push(error) });
      await cluster.run(outageMs);
      cluster.heal();
      await cluster.run(5000);
      t.like(await cluster.until(() => queue.stats()), { waiting: 0, active: 0, dead: 0 });
      t.is(await cluster.until(() => kv.get('done')), ending === 'commits' ? '1' : undefined);
      t.deepEqual(reported, []);
    });

  for (const [timeoutMs, mostMs] of [
    [500, 1001],
    [undefined, 20_001],
  ] as const)
    tableTest(
      `close with timeoutMs ${timeoutMs} ends in an outage in which a handler ${ending}`,
      async (t) => {
        const { cluster, kv, stop, measureMs } = setUp();
        await cluster.until(() => kv.queue('jobs').enqueue('a'));
        const worker = kv.queue('jobs').work((job) => (stop(), end(job)), { onError });
        await cluster.run(100);
        t.true((await measureMs(() => worker.close({ timeoutMs }))) < mostMs);
      },
    );
}

longTest('with passOnStoreError, no request waits once the cluster is known to be down', async (t) => {
  const { cluster, kv, stop, measureMs } = setUp();
  const store = rateLimitStore(kv);
  store.init({ windowMs: 600_000, passOnStoreError: true });
  const fail = () => t.throwsAsync(store.increment('a'), { instanceOf: KVError });
  await cluster.until(() => store.increment('a'));
  stop();
  t.true((await measureMs(() => Promise.all([fail(), cluster.sleep(8000).then(fail)]))) <= 10_001);
  await cluster.run(30_000);
  t.is(await measureMs(fail), 0);
  t.true((await measureMs(() => t.throwsAsync(kv.get('a')))) > 8000, 'other calls still wait');
  cluster.heal();
  await cluster.run(5000);
  t.like(await cluster.until(() => store.increment('a')), { totalHits: 2 });
});

for (const hasReads of [false, true])
  longTest(
    `failFast writes don't wait while a single node's disk hangs, ${hasReads ? 'with' : 'without'} reads`,
    async (t) => {
      const { cluster, kv, measureMs } = setUp();
      const store = rateLimitStore(kv);
      store.init({ windowMs: 600_000, passOnStoreError: true });
      const fail = () => t.throwsAsync(store.increment('a'), { instanceOf: KVError });
      await cluster.until(() => store.increment('a'));
      cluster.inject('disk-stall', 40_000);
      await cluster.until(() =>
        Promise.all([fail(), hasReads && cluster.sleep(1000).then(() => store.get('b'))]),
      );
      for (let second = 0; second < 20; second += 5) {
        await cluster.run(5000);
        t.is(await measureMs(fail), 0);
        t.like(await cluster.until(() => store.get('a')), { totalHits: 1 });
      }
      await cluster.run(15_000);
      // The first failed request may have been counted, and the probes have changed nothing.
      t.true([2, 3].includes((await cluster.until(() => store.increment('a'))).totalHits));
    },
  );

test('failFast takes neither a restart nor an impatient call for an outage', async (t) => {
  const { cluster, kv, stop } = setUp();
  const cache = kv.namespace('cache/', { failFast: true });
  await cluster.until(async () => {
    await cache.set('a', '1');
    stop();
    await t.throwsAsync(cache.get('a', { timeoutMs: 100 }));
    void cluster.sleep(2000).then(() => cluster.heal());
    t.is(await cache.get('a'), '1');
  });
});

longTest('waiters keep to their waitMs in an outage, be it short or long', async (t) => {
  const { cluster, kv, other, stop, measureMs } = setUp();
  await cluster.until(() => Promise.all([other.lock('l'), other.election('e').campaign('other')]));
  const waiters = Promise.allSettled([kv.lock('l', { waitMs: '2m' }), kv.election('e').campaign('kv')]);
  await cluster.run(100);
  stop();
  const brief = { waitMs: 500 };
  for (const wait of [() => kv.lock('m', brief), () => kv.election('f').campaign('kv', brief)])
    t.true((await measureMs(() => t.throwsAsync(wait))) <= 3001);
  await cluster.run(19_000);
  cluster.heal();
  t.like(await cluster.until(() => waiters), [{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});

longTest('close releases what a client or a namespace holds, if it is asked to', async (t) => {
  const { cluster, kv, other, stop, measureMs } = setUp();
  const hold = async (client: typeof kv) => {
    await (await client.lease()).set('service', 'here');
    await client.election('e').campaign('me');
    await client.semaphore('s', 2).acquire();
    return client.lock('l');
  };
  await cluster.until(async () => {
    const [kept, freed] = [kv.namespace('kept/'), kv.namespace('freed/')];
    const [lock] = await Promise.all([hold(kv), hold(kept), hold(freed)]);
    await kept.close();
    await freed.close({ release: true });
    t.deepEqual([await other.count(), lock.isHeld()], [8, true]);
    await kv.close({ release: true });
    t.deepEqual(
      [await other.count(), await other.count({ prefix: 'kept/' }), lock.signal.aborted],
      [4, 4, true],
    );
    await hold(other);
  });
  stop();
  t.true((await measureMs(() => other.close({ release: true }))) <= 2001);
});

type Client = ReturnType<typeof setUp>['kv'];

/** Each takes something, and resolves with a function that gives it back. */
const RELEASES: Record<string, (kv: Client) => Promise<() => PromiseLike<unknown>>> = {
  lock: (kv) => kv.lock('l').then((lock) => () => lock.release()),
  permit: async (kv) => {
    const permit = await kv.semaphore('s', 2).acquire();
    return () => permit[Symbol.asyncDispose]();
  },
  leadership: async (kv) => {
    const leadership = await kv.election('e').campaign('me');
    return () => leadership.resign();
  },
  lease: async (kv) => {
    const lease = await kv.lease();
    await lease.set('service', 'here');
    return () => lease.revoke();
  },
};

for (const [held, hold] of Object.entries(RELEASES))
  for (const closed of ['client', 'namespace'])
    test(`a ${closed} that closes with release frees a ${held} whose release is pending`, async (t) => {
      const { cluster, kv, other } = setUp();
      await cluster.until(async () => {
        const holder = closed === 'client' ? kv : kv.namespace('app/');
        const release = await hold(holder);
        t.is(await other.count(), 1);
        // The release of a lock waits for these writes, so `close` cancels it before it is sent.
        const calls = Promise.allSettled([
          holder.delete('a'),
          holder.deletePrefix('b', { allowOverlap: true }),
          release(),
        ]);
        await holder.close({ release: true });
        t.is(await other.count(), 0);
        await calls;
      });
    });

longTest('the longest timeoutMs holds for the calls of a method, however the clock rounds', async (t) => {
  const { cluster, kv } = setUp();
  const longest = { timeoutMs: 2 ** 31 - 1 };
  for (let round = 0; round < 8; round += 1)
    await cluster.until(async () => {
      await kv.transact(async (tx) => void tx.set('a', (await tx.get('a')) ?? 'x'), longest);
      await kv.update('a', (value) => `${value}y`, longest);
      t.is(await kv.getAndDelete('a', longest), 'xy');
    });
});

test('an outage counts for a TTL, although a simulation begins in 1970', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  await cluster.until(() => kv.set('k', 'v', { ttlMs: '1m' }));
  cluster.crash('n1');
  await cluster.run('2m');
  cluster.restart('n1');
  t.is(await cluster.until(() => kv.get('k')), undefined);
});

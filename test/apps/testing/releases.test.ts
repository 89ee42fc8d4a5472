/** A release that fails in an outage is finished in the background. */

import test from 'ava';
import { type KVClient, KVError } from 'quorumkv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest, tableTest } from '../../support/size.js';

function setUp(nodes = 1) {
  const cluster = simulateCluster({ seed: 1, nodes });
  const other = cluster.client();
  return {
    cluster,
    other,
    kv: cluster.client(),
    stop: () => cluster.nodes.forEach((node) => cluster.crash(node)),
    countKeys: () => cluster.until(() => other.count({ prefix: 'held' })),
    measureMs: async (task: () => PromiseLike<unknown>) => {
      const startMs = cluster.nowMs;
      await cluster.until(async () => task());
      return cluster.nowMs - startMs;
    },
  };
}

interface Held extends AsyncDisposable {
  readonly signal: AbortSignal;
  release(): Promise<unknown>;
}

const KINDS: Readonly<Record<string, (kv: KVClient, ttlMs: string) => Promise<Held>>> = {
  lock: (kv, ttlMs) => kv.lock('held', { ttlMs }),
  permit: (kv, ttlMs) => kv.semaphore('held', 1).acquire({ ttlMs }),
  async leadership(kv, ttlMs) {
    const leadership = await kv.election('held').campaign('me', { ttlMs });
    return { ...leadership, release: () => leadership.resign() };
  },
  async lease(kv, ttlMs) {
    const lease = await kv.lease({ ttlMs });
    await lease.set('held', 'mine');
    return { ...lease, release: () => lease.revoke() };
  },
};

for (const [kind, acquire] of Object.entries(KINDS)) {
  longTest(`the release of a ${kind} that fails in an outage is finished afterwards`, async (t) => {
    const { cluster, kv, stop, countKeys } = setUp();
    const held = await cluster.until(() => acquire(kv, '1h'));
    stop();
    await t.throwsAsync(
      cluster.until(() => held.release()),
      { instanceOf: KVError },
    );
    await cluster.skip('2h');
    cluster.heal();
    await cluster.run('3s');
    t.is(await countKeys(), 0);
  });

  longTest(
    `the block of a lost ${kind} is left promptly, and its key is deleted after the outage`,
    async (t) => {
      const { cluster, kv, stop, countKeys, measureMs } = setUp();
      const held = await cluster.until(() => acquire(kv, '20s'));
      stop();
      await cluster.run('19s');
      t.true(held.signal.aborted);
      t.true((await measureMs(() => held[Symbol.asyncDispose]())) <= 500);
      await cluster.run('15s');
      cluster.heal();
      await cluster.run('3s');
      t.is(await countKeys(), 0);
    },
  );

  longTest(`a background release of a ${kind} leaves the same client's next one alone`, async (t) => {
    const { cluster, kv, other, stop, countKeys } = setUp();
    const first = await cluster.until(() => acquire(kv, '1h'));
    await cluster.until(() => other.deletePrefix('held', { allowOverlap: true }));
    const second = await cluster.until(() => acquire(kv, '1h'));
    stop();
    await cluster.until(async () => first[Symbol.asyncDispose]());
    cluster.heal();
    await cluster.run('5s');
    t.is(await countKeys(), 1);
    t.false(second.signal.aborted);
  });

  for (const release of [false, true])
    tableTest(`close with release: ${release} and the background release of a ${kind}`, async (t) => {
      const { cluster, kv, stop, countKeys } = setUp();
      const held = await cluster.until(() => acquire(kv, '1h'));
      stop();
      await cluster.until(async () => held[Symbol.asyncDispose]());
      cluster.heal();
      await cluster.until(() => kv.close({ release }));
      await cluster.run('5s');
      t.is(await countKeys(), release ? 0 : 1);
    });
}

longTest('the next candidate leads within 3 s if the leader has resigned during an outage', async (t) => {
  const { cluster, kv, other, stop, measureMs } = setUp(3);
  const leadership = await cluster.until(() => kv.election('leader').campaign('first'));
  const next = other.election('leader').campaign('second');
  await cluster.run(100);
  stop();
  await t.throwsAsync(cluster.until(() => leadership.resign()));
  await cluster.run('20s');
  cluster.heal();
  t.true((await measureMs(() => next)) <= 3000);
});

test('a program that repeats a failed revoke gets its result from the background', async (t) => {
  const { cluster, kv, stop, countKeys } = setUp();
  const lease = await cluster.until(() => KINDS['lease']!(kv, '1h'));
  stop();
  await t.throwsAsync(cluster.until(() => lease.release()));
  cluster.heal();
  await cluster.run('3s');
  t.is(await countKeys(), 0);
  t.is(await cluster.until(() => lease.release()), 1);
});

test('leaving the block of a lease stops waiting once the lease is lost', async (t) => {
  const { cluster, kv, stop, measureMs } = setUp();
  const lease = await cluster.until(() => kv.lease());
  stop();
  await cluster.run('8s');
  t.true((await measureMs(() => lease[Symbol.asyncDispose]())) <= 1500);
});

longTest('after an outage, the releases of 300 locks are all finished within 3 s', async (t) => {
  const { cluster, kv, stop, countKeys } = setUp();
  const keys = Array.from({ length: 300 }, (_, at) => `held/${at}`);
  const locks = await cluster.until(() => Promise.all(keys.map((key) => kv.lock(key, { ttlMs: '1h' }))));
  stop();
  await cluster.until(() => Promise.allSettled(locks.map((lock) => lock.release())));
  cluster.heal();
  await cluster.run('3s');
  t.is(await countKeys(), 0);
});

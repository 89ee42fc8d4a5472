/** Work stops when its lock, permit, leadership or lease ends, and its writes precede the end. */

import { once } from 'node:events';
import test from 'ava';
import type { CallOptions, KVClient, KVError } from 'quorumkv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest, tableTest } from '../../support/size.js';

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  return { cluster, kv: cluster.client(), other: cluster.client() };
}

interface Held {
  readonly signal: AbortSignal;
  readonly release: (options?: CallOptions) => Promise<unknown>;
}

const KINDS: Readonly<Record<string, (kv: KVClient) => Promise<Held>>> = {
  lock: (kv) => kv.lock('held'),
  permit: (kv) => kv.semaphore('held', 1).acquire(),
  async leadership(kv) {
    const leadership = await kv.election('held').campaign('me');
    return { signal: leadership.signal, release: (options) => leadership.resign(options) };
  },
  async lease(kv) {
    const lease = await kv.lease();
    await lease.set('held', 'mine');
    return { signal: lease.signal, release: (options) => lease.revoke(options) };
  },
};

for (const [kind, acquire] of Object.entries(KINDS)) {
  tableTest(
    `the signal of a ${kind} aborts before its release is sent, and tells it from a loss`,
    async (t) => {
      const { cluster, kv } = setUp();
      const held = await cluster.until(() => acquire(kv));
      const released = held.release();
      t.like(held.signal.reason, { name: 'AbortedError', code: 'released' });
      await cluster.until(() => released);
      const lost = await cluster.until(() => acquire(kv));
      cluster.crash('n1');
      await cluster.run('10s');
      t.like(lost.signal.reason, { code: 'timeout' });
    },
  );

  tableTest(`the release of a ${kind} follows pending writes, even those with its signal`, async (t) => {
    const { cluster, kv } = setUp();
    await cluster.until(async () => {
      const { signal, release } = await acquire(kv);
      // Each write waits for the read before it, so they take many round trips.
      const calls = [1, 2, 3, 4, 5].flatMap(() => [kv.get('n'), kv.increment('n', 1, { signal })]);
      calls.push(kv.update('n', (n) => `${n}!`, { signal }));
      await release();
      t.is(await Promise.race([calls.at(-1), Promise.resolve('pending')]), '5!');
    });
  });

  for (const hasWrite of [false, true])
    longTest(
      `the release of a ${kind} obeys its options ${hasWrite ? 'behind' : 'without'} a write`,
      async (t) => {
        for (const code of ['timeout', 'aborted']) {
          const { cluster, kv, other } = setUp();
          const held = await cluster.until(() => acquire(kv));
          cluster.pause('n1', '2s');
          const write = hasWrite ? kv.set('k', 'v') : undefined;
          const options = code === 'timeout' ? { timeoutMs: 500 } : { signal: AbortSignal.abort() };
          await cluster.until(() => t.throwsAsync(held.release(options), { code }), 600);
          t.true(held.signal.aborted);
          await cluster.run('4s');
          await write;
          t.is(await cluster.until(() => other.count({ prefix: 'held' })), 0);
        }
      },
    );
}

longTest('no locked increment is lost if its write is returned instead of awaited', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 3 });
  const increment = async (kv: KVClient) => {
    const lock = await kv.lock('lock', { waitMs: '1m' });
    try {
      const count = Number((await kv.get('n')) ?? 0);
      // Earlier calls on the key delay the write by a few round trips.
      void Promise.all([kv.has('n'), kv.expire('n', null), kv.has('n'), kv.expire('n', null), kv.has('n')]);
      // oxlint-disable-next-line typescript/return-await -- the mistake that is being tested
      return kv.set('n', String(count + 1));
    } finally {
      await lock.release();
    }
  };
  const clients = [cluster.client(), cluster.client()];
  await cluster.until(() => Promise.all(Array.from({ length: 20 }, (_, at) => increment(clients[at % 2]!))));
  t.is(await cluster.until(() => clients[0]!.get('n')), '20');
});

longTest('a release also follows the write of a loop that has not yet seen the signal', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    const lock = await kv.lock('lock');
    let isRunning = true;
    const work = async () => {
      while (!lock.signal.aborted) await kv.update('n', (n = '') => `${n}.`);
      isRunning = false;
    };
    void Promise.all([work(), kv.get('m'), kv.set('m', '1'), kv.get('m'), kv.set('m', '2')]);
    await lock.release();
    t.false(isRunning);
  });
});

longTest('a release does not wait for writes from before the lock', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    await kv.lock('other');
    const earlier = Array.from({ length: 50 }, () => kv.update('n', (n = '') => `${n}.`));
    await (await kv.lock('lock')).release();
    t.is(await Promise.race([earlier.at(-1), Promise.resolve('pending')]), 'pending');
    await Promise.all(earlier);
  });
});

test('a release waits for no callback that wants the lock, nor for the writes behind it', async (t) => {
  const { cluster, kv } = setUp();
  const locked = async (value = '', mayWrite = true) => {
    await using lock = await kv.lock('lock');
    if (mayWrite) void kv.set('inside', value, { signal: lock.signal });
    return `${value}.`;
  };
  await cluster.until(async () => {
    const lock = await kv.lock('lock');
    const calls = [
      kv.update('a', locked),
      kv.update('a', locked),
      kv.expire('a', '1h'),
      kv.deletePrefix('a', { allowOverlap: true }),
      kv.transact(async (tx) => void tx.set('b', await locked(await tx.get('b'), false))),
    ];
    await lock.release();
    t.deepEqual(await Promise.all(calls), ['.', '..', true, 1, undefined]);
  }, '2s');
});

test('a release may be a listener, but rejects an unknown option', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    const lock = await kv.lock('lock');
    await t.throwsAsync(lock.release({ timeout: 1 } as never), { code: 'invalid-argument' });
    t.true(await lock.release('SIGTERM' as never));
  });
});

longTest('lead aborts the signal of work that has failed before the next leader starts', async (t) => {
  const { cluster, kv, other } = setUp();
  const log: string[] = [];
  const stop = new AbortController();
  const run = (signal: AbortSignal) => once(signal, 'abort').then(() => log.push('stopped'));
  const fail = async () => {
    await cluster.sleep('1s');
    await kv.lock('taken', { waitMs: 0 });
  };
  const onError = (error: unknown) => {
    log.push((error as KVError).code);
    stop.abort();
  };
  await cluster.until(() => other.lock('taken'));
  const leading = kv
    .election('leader')
    .lead('me', ({ signal }) => Promise.all([run(signal), fail()]), { signal: stop.signal, onError });
  await cluster.run(500);
  await cluster.until(() => Promise.all([leading, other.election('leader').campaign('other')]));
  t.deepEqual(log, ['stopped', 'revision-mismatch']);
});

test('a refused check ends a lock, and a refused write ends a lease', async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    const [lock, kept, lease] = [await kv.lock('lock'), await kv.lock('kept'), await kv.lease()];
    await other.delete('lock');
    await other.leases.revoke(lease.id);
    await kv.atomic().check(lock).check(kept).check('kept', null).set('k', 'v').commit();
    await t.throwsAsync(lease.set('k', 'v'), { code: 'lease-not-found' });
    t.deepEqual([lock.isHeld(), kept.isHeld(), lease.isAlive()], [false, true, false]);
    t.like(lock.signal.reason, { code: 'revision-mismatch' });
    t.true(lease.signal.aborted);
  });
});

longTest('tokens are numbers, so a later one compares as larger', async (t) => {
  const { cluster, kv } = setUp();
  const tokens: number[] = [];
  await cluster.until(async () => {
    for (let turn = 0; turn < 10; turn += 1) {
      await using held = await (turn % 2 === 0 ? kv.lock('key') : kv.election('key').campaign('me'));
      tokens.push(held.token);
    }
  });
  t.true(tokens[0]! < 10 && tokens.at(-1)! > 10);
  t.true(
    tokens.every((token, at) => typeof token === 'number' && (at === 0 || tokens[at - 1]! < token)),
    tokens.join(),
  );
});

/** What a callback of `transact` may do, on a simulated cluster. */

import { AsyncResource } from 'node:async_hooks';
import test from 'ava';
import type { KVClient, Tx } from 'quorumkv';
import { KeyvQuorum } from 'quorumkv/keyv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest, tableTest } from '../../support/size.js';

const REFUSAL = {
  code: 'invalid-argument',
  message: /inside the callback of transact.*move the call outside.*separate KVClient.*AsyncResource\.bind/,
};

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  return { cluster, kv: cluster.client(), other: cluster.client() };
}

test("a client's stale default doesn't let a callback read outside tx", async (t) => {
  const { cluster } = setUp();
  const kv = cluster.client({ consistency: 'stale' });
  await cluster.until(async () => {
    const added = kv.transact(async (tx) => void tx.set('n', `${await kv.get('n')}1`));
    await t.throwsAsync(added, REFUSAL);
    t.is(await kv.transact(() => kv.get('n', { consistency: 'stale' })), undefined);
  });
});

longTest(
  'a callback may not write or read current keys through its client, and is told the remedy',
  async (t) => {
    const { cluster, kv } = setUp();
    await cluster.until(async () => {
      const [lease, registration] = [await kv.lease(), await kv.register('me', 'up')];
      const { revision } = await kv.set('n', '100');
      const [nested, queue] = [kv.namespace('in/'), kv.queue('q')];
      const calls: [() => Promise<unknown>, string][] = [
        [() => kv.get('n'), 'tx.get,'],
        [() => nested.getEntry('n'), 'tx.getEntry'],
        [() => kv.getMany(['n']), 'tx.getMany'],
        [() => kv.getMany(['n', 'm']), 'tx.getMany'],
        [() => kv.has('n'), 'tx.has'],
        [() => kv.list().next(), 'tx.list'],
        [() => kv.listPages().next(), 'tx.list'],
        [() => kv.listPage(), 'tx.list'],
        [() => kv.count(), 'tx.count'],
        [() => nested.set('n', ''), 'tx.set'],
        [() => kv.increment('n'), 'tx.increment'],
        [() => kv.incrementEntry('n'), 'tx.increment'],
        [() => kv.update('n', () => ''), 'tx.get and tx.set'],
        [() => kv.expire('n', '1s'), 'tx.set'],
        [() => kv.delete('n'), 'tx.delete'],
        [() => kv.getAndDelete('n'), 'tx.delete'],
        [() => kv.deletePrefix('in/'), 'tx.delete'],
        [() => kv.publish('news', ''), 'tx.publish'],
        [() => nested.transact((tx) => tx.increment('n', -10)), 'pass tx'],
        [() => kv.transaction({ then: [{ op: 'delete', key: 'n' }] }), 'through tx'],
        [() => kv.atomic().delete('n').commit(), 'to tx'],
        [() => lease.set('n', ''), 'tx.set'],
        [() => queue.enqueue(''), 'tx.enqueue'],
        [() => queue.cancel('1'), 'tx.cancel'],
        [() => queue.send('1', 'name'), 'tx.send'],
        [() => queue.pause(), 'queue.pause'],
        [() => queue.drain(), 'queue.drain'],
        [() => queue.schedule('daily', '0 0 * * *', ''), 'queue.schedule'],
        [() => queue.delete(), 'queue.delete'],
        [() => kv.revert('n'), 'revert'],
        [() => kv.register('you', ''), 'register'],
        [() => registration.update('down'), 'registration.update'],
        [() => kv.keepHistory('in/'), 'keepHistory'],
      ];
      for (const [call, remedy] of calls) {
        const refused = kv.transact(async (tx) => {
          tx.set('written', (await tx.get('n'))!);
          await call();
        });
        const error = await t.throwsAsync(refused, REFUSAL, String(call));
        t.true(error.message.includes(remedy), error.message);
        t.like(error, { outcome: 'not-applied' });
      }
      t.like(await kv.getEntry('n'), { value: '100', revision });
      t.deepEqual([await kv.count(), await kv.get('me')], [2, 'up']);
    });
  },
);

test('a refusal that the callback catches still fails its transaction, and no other', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    await kv.set('fee', '7');
    const readFee = () => kv.get('fee').catch(() => '0');
    const beside = kv.transact(async (tx) => void tx.set('beside', (await tx.get('fee'))!));
    await t.throwsAsync(
      kv.transact(async (tx) => void tx.set('order', (await readFee())!)),
      REFUSAL,
    );
    await t.throwsAsync(kv.transact(readFee), REFUSAL);
    await beside;
    t.deepEqual(await kv.getMany(['order', 'beside']), [undefined, '7']);
  });
});

longTest(
  'the work of lead, a bound function and a separate client run outside the transaction',
  async (t) => {
    const { cluster, kv, other } = setUp();
    const log = AsyncResource.bind(() => kv.set('bound', '1'));
    await cluster.until(async () => {
      await kv.transact(async (tx) => {
        await kv.election('leader').lead('me', () => kv.set('led', '1'));
        await Promise.all([log(), other.set('separate', '1')]);
        tx.set('own', '1');
      });
      t.deepEqual(await kv.getMany(['led', 'bound', 'separate', 'own']), ['1', '1', '1', '1']);
    });
  },
);

test("a job's transaction has the same rule, and can't be started inside another", async (t) => {
  const { cluster, kv } = setUp();
  const queue = kv.queue('q');
  await cluster.until(async () => {
    const { id } = await queue.enqueue('', { keepResultMs: '1m' });
    const worker = queue.work(async (job) => {
      await t.throwsAsync(
        kv.transact(() => job.transact((tx) => tx.increment('n'))),
        REFUSAL,
      );
      await t.throwsAsync(
        kv.transact(() => job.step('step', ({ atomic }) => void atomic.increment('n'))),
        REFUSAL,
      );
      await t.throwsAsync(
        job.transact(() => kv.increment('n')),
        REFUSAL,
      );
      await job.transact(async (tx) => {
        await job.progress(50);
        tx.increment('n');
      });
    });
    await queue.result(id);
    await worker.close();
    t.is(await kv.get('n'), '1');
  });
});

longTest('a callback may make the calls that a transaction does not cover', async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    const { revision } = await kv.set('k', 'old');
    const [queue, cache] = [kv.queue('q'), new KeyvQuorum(kv)];
    const { id } = await queue.enqueue('', { keepResultMs: '1m', maxAttempts: 1 });
    await kv.transact(async (tx) => {
      await other.transact(async (inner) => inner.set('k', `${await inner.get('k')} and new`));
      t.is(await kv.get('k', { revision }), 'old');
      t.deepEqual(await kv.getMany(['k', 'none'], { consistency: 'stale' }), ['old and new', undefined]);
      t.is(await kv.count({ prefix: 'k', revision }), 1);
      t.like(await kv.list({ prefix: 'k', consistency: 'stale' }).next(), { value: { key: 'k' } });
      t.like(await kv.history('k').next(), { value: { value: 'old and new' } });
      t.like([await queue.stats(), await queue.get(id)], [{ waiting: 1 }, { id }]);
      t.is((await kv.cluster.members()).length, 1);
      await using mirror = await kv.mirror('k');
      t.is(mirror.size, 1);
      for await (const event of kv.watch({ key: 'k' }, { initial: true })) if (event.key === 'k') break;
      await using lock = await kv.lock('lock');
      await using permit = await kv.semaphore('pool', 2).acquire();
      await (await kv.election('leader').campaign('me')).resign();
      t.true(lock.isHeld() && permit.isHeld());
      await cache.set('entry', 'cached');
      t.is(await cache.get('entry'), 'cached');
      const worker = queue.work(() => kv.set('worked', 'yes').then(() => undefined));
      await queue.result(id);
      await worker.close();
      tx.set('done', 'yes');
    });
    t.deepEqual(await kv.getMany(['worked', 'done']), ['yes', 'yes']);
  });
});

test('other code, code after the callback, and the callback of update may call anything', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    let later: Promise<unknown> | undefined;
    await kv.transact(() => void (later = cluster.sleep(100).then(() => kv.increment('n'))));
    const open = kv.transact(() => later);
    await kv.increment('n');
    await open;
    await kv.update('sum', () => kv.transact(async (tx) => (await tx.get('n'))!));
    t.is(await kv.get('sum'), '2');
  });
});

test('a callback that returns while a read is pending commits nothing, and its own error stays', async (t) => {
  const { cluster, kv } = setUp();
  const reads: ((tx: Tx, key: string) => Promise<unknown>)[] = [
    (tx, key) => tx.get(key),
    (tx, key) => tx.getEntry(key),
    (tx, key) => tx.getMany([key]),
    (tx, key) => tx.has(key),
    (tx, prefix) => tx.count({ prefix }),
    (tx, prefix) => tx.list({ prefix }).next(),
  ];
  await cluster.until(async () => {
    for (const read of reads) {
      const unawaited: Promise<unknown>[] = [];
      const book = (tx: Tx) => {
        for (const seat of ['a', 'b']) unawaited.push(read(tx, seat).then(() => tx.set(seat, 'taken')));
        tx.set('booking', '');
      };
      await t.throwsAsync(kv.transact(book), { code: 'invalid-argument', message: /pending.*forEach/ });
      const error = new Error('sold out');
      await t.throwsAsync(
        kv.transact((tx) => (book(tx), Promise.reject(error))),
        { is: error },
      );
      await Promise.all(unawaited);
    }
    t.is(await kv.count(), 0);
  });
});

const EDITS: Record<string, (tx: Tx) => Promise<unknown>> = {
  get: (tx) => tx.get('hold'),
  getEntry: (tx) => tx.getEntry('hold'),
  list: (tx) => tx.list().next(),
};

for (const [name, read] of Object.entries(EDITS))
  tableTest(`a set after tx.${name} must say what becomes of the TTL or the lease`, async (t) => {
    const { cluster, kv } = setUp();
    await cluster.until(async () => {
      const lease = (await kv.lease()).id;
      const edit = (options?: Parameters<Tx['set']>[2]) =>
        kv.transact(async (tx) => (await read(tx), tx.set('hold', 'edited', options)));
      const isTemporary = async () => {
        const entry = await kv.getEntry('hold', { verbose: true });
        return (entry?.ttlMs ?? entry?.lease) !== undefined;
      };
      for (const lifetime of [{ ttlMs: '5s' }, { lease }]) {
        await kv.set('hold', 'new', lifetime);
        for (const options of [undefined, { ttlMs: undefined }])
          await t.throwsAsync(edit(options), { code: 'invalid-argument', message: /"hold".*keepTtl: false/ });
        t.is(await kv.get('hold'), 'new');
        for (const options of [{ keepTtl: true }, lifetime]) {
          await edit(options);
          t.true(await isTemporary());
        }
        await edit({ keepTtl: false });
        t.false(await isTemporary());
        await edit();
      }
    });
  });

longTest('a set of an unread or deleted key drops its TTL, and a second set is checked too', async (t) => {
  const { cluster, kv } = setUp();
  const befores: ((tx: Tx) => unknown)[] = [
    () => undefined,
    (tx) => tx.has('hold'),
    (tx) => tx.list({ keysOnly: true }).next(),
    async (tx) => (await tx.get('hold'), tx.delete('hold')),
    async (tx) => (await tx.get('hold'), tx.set('hold', '', { keepTtl: false })),
  ];
  const edit = (before: (tx: Tx) => unknown) =>
    kv.transact(async (tx) => (await before(tx), tx.set('hold', '2')));
  await cluster.until(async () => {
    for (const before of befores) {
      await kv.set('hold', '1', { ttlMs: '5s' });
      await t.throwsAsync(
        edit(async (tx) => (await tx.get('hold'), tx.set('hold', '', { keepTtl: true }))),
        { message: /has a TTL/ },
      );
      await edit(before);
      t.is((await kv.getEntry('hold'))!.ttlMs, undefined);
    }
  });
});

test("tx.getEntry has the time that is left, also after the transaction's own writes", async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    const lease = (await kv.lease()).id;
    const hold = { ttlMs: '5s' };
    await kv
      .atomic()
      .set('a', '1', hold)
      .set('b', '1', hold)
      .set('c', '1', hold)
      .set('d', '1', { lease })
      .commit();
    await cluster.sleep(2000);
    const isAged = (ttlMs = 0) => ttlMs > 2000 && ttlMs <= 3000;
    await kv.transact(async (tx) => {
      t.true(isAged((await tx.getEntry('a'))?.ttlMs));
      // The snapshot's entry is now a past one.
      await other.set('c', '2');
      t.true(isAged((await tx.getEntry('c'))?.ttlMs));
    });
    await kv.transact(async (tx) => {
      t.deepEqual(await tx.getEntry('d'), { key: 'd', value: '1', lease });
      t.is(await tx.getEntry('none'), undefined);
      tx.set('a', '2', { ttlMs: '1h' })
        .increment('b')
        .increment('new', 1, hold)
        .set('d', '2', { keepTtl: false });
      t.deepEqual(await tx.getEntry('a'), { key: 'a', value: '2', ttlMs: 3_600_000 });
      t.true(isAged((await tx.getEntry('b'))?.ttlMs));
      t.deepEqual(await tx.getEntry('new'), { key: 'new', value: '1', ttlMs: 5000 });
      t.deepEqual(await tx.getEntry('d'), { key: 'd', value: '2' });
    });
  });
});

longTest('a release waits for a transaction whose callback has returned', async (t) => {
  const { cluster, kv, other } = setUp();
  type Start = (write: (tx: Tx) => unknown, release: () => void) => Promise<unknown>;
  const startThenRelease = (body: Parameters<KVClient['transact']>[0], release: () => void) => {
    const committed = kv.transact(body);
    release();
    return committed;
  };
  const starts: Start[] = [
    startThenRelease,
    (write, release) => startThenRelease((tx) => Promise.resolve(write(tx)), release),
    (write, release) =>
      kv.transact(async (tx) => {
        await tx.get('n');
        write(tx);
        queueMicrotask(release);
      }),
  ];
  await cluster.until(async () => {
    for (const start of starts)
      for (const isChecked of [false, true]) {
        const lock = await kv.lock('lock');
        const events = other.watch({ prefix: '' });
        await events.ready();
        const write = (tx: Tx) => void (isChecked ? tx.check(lock) : tx).increment('n');
        await start(write, () => void lock.release());
        t.like(
          [await events.next(), await events.next()],
          [{ value: { key: 'n' } }, { value: { key: 'lock' } }],
        );
        await events.return?.();
      }
  });
});

test('a release does not wait for a rerun, which may want the lock', async (t) => {
  const { cluster, kv, other } = setUp();
  await cluster.until(async () => {
    const lock = await kv.lock('lock');
    let released: Promise<boolean> | undefined;
    await kv.transact(async (tx) => {
      tx.set('copy', (await tx.get('n')) ?? '');
      if (released !== undefined) return (await kv.lock('lock')).release();
      await other.set('n', '1');
      released = lock.release();
      return false;
    });
    t.deepEqual([await released, await kv.get('copy')], [true, '1']);
  }, '2s');
});

longTest('a read-only transaction sees one snapshot of keys that keep expiring, and runs once', async (t) => {
  const { cluster, kv } = setUp();
  // Neighbours in time are on different pages.
  const name = (at: number) => `s/${at % 2}/${at}`;
  await cluster.until(async () => {
    for (const half of [0, 1]) {
      const atomic = kv.atomic();
      for (let at = half; at < 2000; at += 2) atomic.set(name(at), String(at), { ttlMs: 1000 + 50 * at });
      await atomic.commit();
    }
    await cluster.sleep(1100);
    let runs = 0;
    await kv.transact(async (tx) => {
      runs += 1;
      const seen: number[] = [];
      for await (const { value } of tx.list({ prefix: 's/' }))
        if (seen.push(Number(value)) === 1) await cluster.sleep(500);
      const first = Math.min(...seen);
      t.true(first > 0 && first < 10, String(first));
      t.deepEqual([seen.length, await tx.count({ prefix: 's/' })], [2000 - first, 2000 - first]);
      t.is(await tx.get(name(first + 1)), String(first + 1));
      t.false(await kv.has(name(first + 1), { consistency: 'stale' }));
    });
    t.is(runs, 1);
  });
});

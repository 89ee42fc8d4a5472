/** Expiries that a program can rely on, on a simulated cluster. */

import test from 'ava';
import { ConflictError, type KVClient } from 'quorumkv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest } from '../../support/size.js';

const PAUSED = { ttlMs: '30s', pauseTtl: true } as const;

function setUp() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  return { cluster, kv: cluster.client() };
}

async function take<T>(count: number, items: AsyncIterable<T>): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

const WRITES = {
  set: (kv: KVClient) => kv.set('k', '1'),
  increment: (kv: KVClient) => kv.incrementEntry('k'),
};

for (const [name, write] of Object.entries(WRITES))
  test(`a plain ${name} reports the expiry of a key that the leader has not deleted yet`, async (t) => {
    const { cluster, kv } = setUp();
    await cluster.until(async () => {
      await kv.keepHistory('k');
      const mirrored: string[] = [];
      const mirror = await kv.mirror('k');
      mirror.onChange((changes) => mirrored.push(...changes.map(({ type }) => type)));
      // The second write follows at once, before the leader gets to delete the key.
      const [old, { revision }] = await Promise.all([
        kv.set('k', '7', { expiresAt: new Date(1) }),
        write(kv),
      ]);

      const events = await take(3, kv.watch({ key: 'k' }, { fromRevision: old.revision, previous: true }));
      const expiry = { type: 'delete', reason: 'expired', revision };
      t.like(events, [
        { type: 'put' },
        { ...expiry, previous: { value: '7' } },
        { type: 'put', revision, value: '1', previous: undefined },
      ]);
      t.like(await kv.getEntry('k', { verbose: true }), { version: 1, createRevision: revision });
      for (const changes of [kv.history('k'), kv.keptChanges('k')])
        t.like(await take<object>(3, changes), [{ type: 'put', revision }, expiry, { type: 'put' }]);
      t.deepEqual(mirrored, ['put', 'delete', 'put']);
      t.is(mirror.get('k'), '1');
    });
  });

test('every write can pause a TTL, which outlasts an outage and then expires unread', async (t) => {
  const { cluster, kv } = setUp();
  const { revision } = await cluster.until(async () => {
    for (const key of ['expire', 'atomic-expire', 'txn-expire']) await kv.set(key, '');
    for (const key of ['set', 'kept', 'updated', 'counter', 'real']) await kv.set(key, '1', PAUSED);
    await kv.set('kept', '2', { keepTtl: true });
    await kv.update('updated', () => '2');
    await kv.increment('counter');
    await kv.update('update', () => '', PAUSED);
    await kv.expire('expire', '30s', { pauseTtl: true });
    await kv.atomic().set('atomic', '', PAUSED).expire('atomic-expire', '30s', { pauseTtl: true }).commit();
    await kv.transaction({ then: [{ op: 'expire', key: 'txn-expire', ...PAUSED }] });
    await kv.transact(async (tx) =>
      t.like(await tx.set('transact', '', PAUSED).getEntry('transact'), { pauseTtl: true }),
    );
    return kv.set('real', '', { ttlMs: '30s' });
  });
  cluster.crash('n1');
  await cluster.skip('5m');
  cluster.heal();
  const expired: string[] = [];
  const watch = async () => {
    for await (const { key } of kv.watch({ prefix: '' }, { fromRevision: String(BigInt(revision) + 1n) }))
      if (expired.push(key) === 11) return;
  };
  const watching = watch();
  await cluster.run('10s');
  t.deepEqual(expired, ['real']);
  const entries = await cluster.until(() => take(Infinity, kv.list()));
  t.deepEqual(
    entries.map(({ pauseTtl, expiresAt }) => [pauseTtl, expiresAt]),
    Array(10).fill([true, undefined]),
  );
  await cluster.until(() => watching, '21s');
});

longTest('every read shows the pause of a key, but not that of a lock or a lease', async (t) => {
  const { cluster, kv } = setUp();
  await cluster.until(async () => {
    await kv.set('k', '', PAUSED);
    const get = { op: 'get', key: 'k' } as const;
    const entries = [
      await kv.getEntry('k'),
      await kv.transact((tx) => tx.getEntry('k')),
      (await kv.transaction({ then: [get] })).results[0]?.entries[0],
      // This result is stored in the session.
      (await kv.transaction({ then: [get, { op: 'delete', key: 'other' }] })).results[0]?.entries[0],
    ];
    for (const entry of entries)
      t.true(entry?.pauseTtl === true && entry.ttlMs! > 29_000 && entry.ttlMs! <= 30_000);
    await kv.lock('lock');
    await (await kv.lease()).set('leased', '');
    for (const key of ['lock', 'leased']) t.like(await kv.getEntry(key), { key, pauseTtl: undefined });
  });
});

test('pauseTtl without a time to live is refused', async (t) => {
  const { cluster, kv } = setUp();
  const pauseTtl = true;
  const calls = [
    () => kv.set('k', '', { pauseTtl }),
    () => kv.set('k', '', { pauseTtl, keepTtl: true }),
    () => kv.set('k', '', { pauseTtl, expiresAt: new Date() }),
    () => kv.update('k', () => '', { pauseTtl }),
    () => kv.expire('k', null, { pauseTtl }),
    () => kv.expire('k', new Date(), { pauseTtl }),
    () => kv.transact((tx) => tx.set('k', '', { pauseTtl })),
    () => kv.transaction({ then: [{ op: 'expire', key: 'k', ttlMs: null, pauseTtl }] }),
  ];
  await cluster.until(async () => {
    for (const call of calls)
      await t.throwsAsync(call, { name: 'InvalidArgumentError', message: /pauseTtl requires/ });
    t.false(await kv.has('k'));
    await kv.set('k', '', { pauseTtl: false });
  });
});

longTest('a counter at its bound gives its key and its time left, also in a transaction', async (t) => {
  const { cluster, kv: root } = setUp();
  const kv = root.namespace('app/');
  const max = { max: 5 };
  const calls = [
    () => kv.increment('n', 1, max),
    () => kv.atomic().increment('other').increment('n', 1, max).commit(),
    () => kv.transact((tx) => tx.increment('other').increment('n', 1, max)),
    () => kv.transaction({ then: [{ op: 'increment', key: 'n', ...max }] }),
  ];
  const refuse = (call: () => Promise<unknown>) =>
    t.throwsAsync(call, { instanceOf: ConflictError, code: 'out-of-bounds' });
  await cluster.until(async () => {
    await kv.increment('n', 5, { ttlMs: '1m' });
    await cluster.sleep('1s');
    for (const call of calls) {
      const { key, ttlMs = 0, message } = await refuse(call);
      t.is(key, 'n');
      t.true(ttlMs > 58_000 && ttlMs <= 59_000, `${ttlMs} ms are left`);
      t.regex(message, /is 5, and adding 1 would exceed max \(5\)/);
    }
    await kv.set('n', '9');
    const above = await refuse(() => kv.increment('n', -1, max));
    t.regex(above.message, /is 9, which is already above max \(5\)/);
    t.is(above.ttlMs, undefined);
    t.regex((await refuse(() => kv.increment('n', 1, { min: 20 }))).message, /already below min \(20\)/);
  });
});

/** The store under Keyv 5. `test/real/` has Keyv 6, and runs Keyv's own suites. */

import test from 'ava';
import { Keyv as Keyv5, type KeyvStoreAdapter } from 'keyv';
import { codecs, InvalidArgumentError } from 'quorumkv-client';
import { KeyvQuorum } from 'quorumkv-client/keyv';
import { simulateCluster } from '../../apps/testing/index.js';
import { longTest } from '../support/size.js';
import { entriesOf, setUp, testKeyvContract } from './keyv-contract.js';
import { shareClock } from './proxied-node.js';
import { collectWarnings } from './warnings.js';

test('Keyv accepts it as a store', (t) => {
  const adapter: KeyvStoreAdapter = new KeyvQuorum('localhost:1');
  t.is(typeof adapter.get, 'function');
});

test('the store for Keyv takes a client with any codec, and leaves it open', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client({ codec: codecs.json<object>() });
  await cluster.until(async () => {
    const keyv = new Keyv5({ store: new KeyvQuorum(kv), namespace: 'a' });
    await keyv.set('k', 'v');
    t.deepEqual(await entriesOf(keyv), { k: 'v' });
    await keyv.disconnect();
    t.deepEqual(await kv.get('keyv/a:k'), { value: 'v' });
    await new KeyvQuorum(kv.namespace('shop/'), { prefix: 'cache/' }).set('k', '{}');
    t.deepEqual(await kv.get('shop/cache/k'), {});
  });
  // @ts-expect-error the client has its options already
  t.throws(() => new KeyvQuorum(kv, { timeoutMs: 5 }), { message: /timeoutMs/ });
});

testKeyvContract('Keyv 5', test, (options) => new Keyv5(options));

test('Keyv 5: on a shared store, clear refuses to guess the namespace', async (t) => {
  const { adapter, keys } = await setUp(t);
  const store = adapter();
  const [a, b] = ['a', 'b'].map((namespace) => new Keyv5({ store, namespace }));
  for (const keyv of [a!, b!]) await keyv.set('k', 'v');
  const warnings = collectWarnings(t, /"a", "b".*its own KeyvQuorum/);
  await b!.clear();
  t.is((await warnings()).length, 1, 'without a listener, Keyv drops the error');
  const errors: Error[] = [];
  a!.on('error', (error: Error) => errors.push(error));
  await a!.clear();
  t.is((await keys()).length, 2);
  t.regex(errors[0]?.message ?? '', /"a", "b".*its own KeyvQuorum/);
});

test('Keyv 5: a namespace may be changed before clear', async (t) => {
  const { adapter, keys } = await setUp(t);
  const keyv = new Keyv5({ store: adapter(), namespace: 'a' });
  await keyv.set('k', 'v');
  keyv.namespace = 'b';
  await keyv.set('k', 'v');
  await keyv.clear();
  t.deepEqual(await keys(), ['keyv/a:k']);
});

test('Keyv 5: deleteMany returns one answer, also from a store that was set later', async (t) => {
  const keyv = new Keyv5({ namespace: '' });
  keyv.store = (await setUp(t)).adapter();
  t.false(await keyv.deleteMany(['missing']));
});

test('Keyv 5 without key prefixes', async (t) => {
  const { adapter } = await setUp(t);
  const [a, b] = ['a', 'b'].map(
    (namespace) => new Keyv5({ store: adapter(), namespace, useKeyPrefix: false }),
  );
  await a!.set('k', 'of a');
  await b!.set('k', 'of b');
  t.deepEqual([await a!.get('k'), await b!.get('k')], ['of a', 'of b']);
  t.deepEqual(await entriesOf(a!), { k: 'of a' });
  await a!.clear();
  t.deepEqual([await a!.has('k'), await b!.has('k')], [false, true]);
  t.true(await b!.delete('k'));
});

longTest.serial('a ttl may be a date, as in Keyv 6; invalid ones are refused', async (t) => {
  const { adapter, keys, store: stored } = await setUp(t);
  await shareClock(t, stored);
  const store = adapter();
  const keyv = new Keyv5({ store });
  const errors: Error[] = [];
  keyv.on('error', (error: Error) => errors.push(error));
  t.false(await keyv.set('k', 'v', Number.NaN));
  t.regex(errors[0]?.message ?? '', /^ttl must be a number of milliseconds/);
  t.deepEqual(await keys(), []);
  t.true(await keyv.set('k', 'v', Number.POSITIVE_INFINITY));
  t.is(await keyv.get('k'), 'v');
  await adapter().set('date', 'v', Date.now() + 60_000);
  const { ttlMs = 0 } = (await stored.entries()).get('keyv/date') ?? {};
  t.true(ttlMs > 50_000 && ttlMs <= 60_000);
  t.true(await keyv.set('k', 'v', -1));
  t.is(await keyv.get('k'), undefined);
});

test('entries of version 0.1.0 are found', async (t) => {
  const { adapter, store: stored } = await setUp(t);
  // What Keyv 5 stored with that version: in a namespace, in none, and without key prefixes.
  for (const key of ['keyv/a:k', 'keyv/k', 'keyv/plain'])
    await stored.put(key, `{"value":"${key}","expires":null}`);
  t.is(await new Keyv5({ store: adapter(), namespace: 'a' }).get('k'), 'keyv/a:k');
  t.is(await new Keyv5({ store: adapter(), namespace: '' }).get('k'), 'keyv/k');
  const plain = new Keyv5({ store: adapter(), useKeyPrefix: false });
  t.is(await plain.get('plain'), 'keyv/plain');
  t.true(await plain.delete('plain'));
  t.false((await stored.entries()).has('keyv/plain'));
});

longTest('clear only deletes entries of Keyv', async (t) => {
  const { store, node } = await setUp(t);
  const adapter = new KeyvQuorum({ endpoints: node.address, prefix: 'cache/' });
  t.teardown(() => adapter.disconnect());
  await store.put('other', 'x');
  await adapter.setMany(Array.from({ length: 300 }, (_, i) => ({ key: `k${i}`, value: 'v' })));
  await adapter.clear();
  t.deepEqual([...(await store.entries()).keys()], ['other']);
});

test('wrong options throw', (t) => {
  const endpoints = 'localhost:1';
  t.throws(() => new KeyvQuorum(endpoints, { prefix: '' }), { instanceOf: InvalidArgumentError });
  t.throws(() => new KeyvQuorum({ endpoints, prefix: '' }), { instanceOf: InvalidArgumentError });
  t.throws(() => new KeyvQuorum({ endpoints, ttl: 1 } as never), { code: 'invalid-argument' });
});

test("the store's getMany finds each key's value among the keys that it may be stored under", async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const store = Object.assign(new KeyvQuorum(cluster.client()), { namespace: 'n' });
  await cluster.until(async () => {
    await store.setMany(['a', 'n:b', 'c'].map((key) => ({ key, value: key })));
    t.deepEqual(await store.getMany(['c', 'n:none', 'n:b', 'none', 'a']), [
      'c',
      undefined,
      'n:b',
      undefined,
      'a',
    ]);
  });
});

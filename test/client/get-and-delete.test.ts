import test from 'ava';
import { codecs } from 'quorumkv-client';
import { z } from 'zod';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode, VALUE_BYTES_MAX } from './proxied-node.js';
import { longTest } from '../support/size.js';

test('one of several callers gets the value, in a namespace with a schema', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const codec = codecs.schema(z.object({ user: z.string() }));
  const clients = [1, 2, 3].map(() =>
    clientOf(t, node.address, { autoPipeline: true }).namespace('t/', { codec }),
  );
  await clients[0]!.set('a', { user: 'alice' });
  const values = await Promise.all(clients.map((tokens) => tokens.getAndDelete('a')));
  t.deepEqual(values.filter(Boolean), [{ user: 'alice' }]);
  t.false(await clients[0]!.has('a'));
});

longTest('after a lost answer, the caller gets the value, and a newer one stays', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const [kv, other] = [clientOf(t, node.address), clientOf(t, (await store.serve()).address)];
  const value = 'x'.repeat(VALUE_BYTES_MAX);
  await kv.set('a', value);
  node.script(store.step, store.loseResponse, (...request) => {
    void other.set('a', 'newer', { ifAbsent: true }).then(() => store.step(...request));
  });
  t.true((await kv.getAndDelete('a')) === value);
  t.is(await other.get('a'), 'newer');
});

longTest('it keeps its place among the calls on its key, and finds no expired value', async (t) => {
  const store = await startProxiedNode(t);
  const kv = clientOf(t, (await store.serve()).address, { autoPipeline: true });
  const [, first] = await Promise.all([
    kv.set('a', ''),
    kv.getAndDelete('a'),
    kv.set('a', '2', { ttlMs: 60_000 }),
  ]);
  t.deepEqual([first, await kv.get('a')], ['', '2']);
  await store.pass(60_001);
  t.is(await kv.getAndDelete('a'), undefined);
});

test('a value that the codec refuses stays', async (t) => {
  const kv = clientOf(t, (await (await startProxiedNode(t)).serve()).address);
  const { revision } = await kv.set('n/a', '{');
  const error = await errorOf(t, kv.namespace('n/', { codec: codecs.json() }).getAndDelete('a'));
  t.like(error, { code: 'bad-response', key: 'a' });
  t.like(await kv.getEntry('n/a'), { value: '{', revision });
  t.like(await errorOf(t, kv.getAndDelete('')), { field: 'key' });
});

test('it gets the latest value of a key that is written before each of its requests', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const [kv, other] = [clientOf(t, node.address), clientOf(t, (await store.serve()).address)];
  await kv.set('n', '0');
  let count = 0;
  node.script((...request) => {
    void other.increment('n').then((counter) => {
      count = counter;
      store.step(...request);
    });
  });
  t.is(await kv.getAndDelete('n'), String(count));
  t.false(await other.has('n'));
});

test('a refused value also stays, with its expiry, if it was written after the read', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const [kv, other] = [clientOf(t, node.address), clientOf(t, (await store.serve()).address)];
  await kv.set('n/a', '1');
  node.script(
    store.step,
    (...request) =>
      void other.set('n/a', '{', { ttlMs: '1h', pauseTtl: true }).then(() => store.step(...request)),
    store.step,
  );
  await t.throwsAsync(kv.namespace('n/', { codec: codecs.json() }).getAndDelete('a'), {
    code: 'bad-response',
  });
  const entry = await other.getEntry('n/a');
  t.deepEqual([entry?.value, Math.round(entry!.ttlMs! / 60_000), entry?.pauseTtl], ['{', 60, true]);
});

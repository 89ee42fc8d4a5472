/** `getMany` reads at one revision, and is still ordered and batched like other reads. */

import test, { type ExecutionContext } from 'ava';
import { codecs } from 'quorumkv-client';
import { longTest, tableTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode, VALUE_BYTES_MAX } from './proxied-node.js';
import { raw, type Step } from './scripted-server.js';

const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => `k/${at}`);

async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const server = await store.serve();
  const connect = (address: string) => clientOf(t, address, { autoPipeline: true });
  /** Passes each request on once `change` has finished, and one request at a time. */
  const interleave = (change: () => Promise<unknown>): Step => {
    let previous: Promise<unknown> = Promise.resolve();
    return (response, seen, socket) => {
      previous = previous.then(change).then(() => {
        store.step(response, seen, socket);
        return new Promise((resolve) => response.on('close', resolve));
      });
    };
  };
  return {
    store,
    server,
    interleave,
    kv: connect(server.address),
    other: connect((await store.serve()).address),
  };
}

for (const [count, consistency] of [
  [300, 'linearizable'],
  [2100, 'linearizable'],
  [2100, 'stale'],
] as const)
  tableTest(`a ${consistency} getMany of ${count} keys never shows half of a transaction`, async (t) => {
    const { server, interleave, kv, other } = await setUp(t);
    const keys = keysUpTo(count);
    const [first = '', last = ''] = [keys[0], keys.at(-1)];
    server.script(interleave(() => other.atomic().increment(first).increment(last).commit()));
    const values = await kv.getMany(keys, { consistency });
    t.deepEqual([values.length, values[0], values.at(-1)], [count, '1', '1']);
  });

test('getMany reads a past revision, and repeats a repeated key', async (t) => {
  const { kv } = await setUp(t);
  const { revision } = await kv.set('a', 'old');
  await kv.atomic().set('a', 'new').set('b', 'new').commit();
  t.deepEqual(await kv.getMany(['a', 'b', 'a'], { revision }), ['old', undefined, 'old']);
});

test('getMany names the key whose value the codec rejects', async (t) => {
  const { kv } = await setUp(t);
  await kv.atomic().set('n/a', '1').set('n/b', '{').commit();
  const read = kv.namespace('n/', { codec: codecs.json() }).getMany(['a', 'b']);
  t.like(await t.throwsAsync(read), { code: 'bad-response', key: 'b' });
});

test('concurrent calls of getMany share a request with other calls, and add nothing to the log', async (t) => {
  const { server, kv } = await setUp(t);
  await kv.set('a', '0');
  const before = server.seen.length;
  const [{ revision }, first, second, single] = await Promise.all([
    kv.set('a', '1'),
    kv.getMany(['a', 'b']),
    kv.getMany(['b', 'a']),
    kv.get('a'),
  ]);
  t.deepEqual([first, second, single], [['1', undefined], [undefined, '1'], '1']);
  t.is(server.seen.length, before + 1);
  t.is((await kv.listPage()).revision, revision);
});

test('getMany keeps its consistency, alone and in a batch', async (t) => {
  const { store, server, kv } = await setUp(t);
  const read = () => kv.getMany(['a', 'b'], { consistency: 'stale' });
  await read();
  await Promise.all([read(), read()]);
  t.deepEqual(
    server.seen.map(({ path, query }) => `${path} ${query.get('consistency')}`),
    ['/txn stale', '/pipeline stale'],
  );
  t.is(store.service.callsOf('readTxn')[0]?.[1], 'stale');
});

longTest('getMany sees earlier writes and no later ones, even if its request has to be split', async (t) => {
  const { store, server, kv } = await setUp(t);
  await kv.set('k/1199', 'before');
  server.script((response, seen, socket) => {
    const isTooLarge = seen.bytes.length > 10_000;
    if (isTooLarge) response.removeHeader('kv-cluster');
    (isTooLarge ? raw(413, 'Request Entity Too Large') : store.step)(response, seen, socket);
  });
  const [, values] = await Promise.all([
    kv.set('k/1199', 'earlier'),
    kv.getMany(keysUpTo(1200)),
    kv.set('k/1199', 'later'),
  ]);
  t.deepEqual([values.length, values.at(-1)], [1200, 'earlier']);
});

longTest('getMany reads more values than fit into one response', async (t) => {
  const { store, kv } = await setUp(t);
  await store.put('large', 'v'.repeat(VALUE_BYTES_MAX));
  const values = await kv.getMany(Array.from({ length: 34 }, () => 'large'));
  t.is(values.filter((value) => value?.length === VALUE_BYTES_MAX).length, 34);
});

test('getMany leaves out a key that has expired, but not one that was renewed during the call', async (t) => {
  const { store, server, interleave, kv, other } = await setUp(t);
  await other.atomic().set('expired', 'v', { ttlMs: 5000 }).set('renewed', 'v', { ttlMs: 5000 }).commit();
  const expire = () => other.expire('renewed', null).then(() => store.pass(6000));
  server.script(store.step, interleave(expire), store.step);
  const values = await kv.getMany([...keysUpTo(1000), 'expired', 'renewed']);
  t.deepEqual(values.slice(-2), [undefined, 'v']);
});

/** Elections: how a candidate waits for its turn. */

import { once } from 'node:events';
import test from 'ava';
import { codecs, ConflictError, KVClient } from 'quorumkv-client';
import { longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf } from './helpers.js';
import { problem } from './scripted-server.js';

test('a candidate that loses the race for a free key watches the winner, without polling', async (t) => {
  const store = await startProxiedNode(t);
  let reads = 0;
  const node = await store.serve((response, seen, socket) => {
    if (seen.path === '/get') reads += 1;
    // The second candidate read the key before the first one had won.
    const step = seen.path === '/get' && reads === 2 ? problem('key-not-found') : store.step;
    step(response, seen, socket);
  });
  const first = await clientOf(t, node.address).election('chief').campaign('one');
  const second = clientOf(t, node.address).election('chief').campaign('two');
  // Both watch the key: the leader does so to notice if another client changes it.
  while (store.watches.length < 2 && reads < 6) await new Promise(setImmediate);
  t.is(store.watches.length, 2);
  t.is(reads, 3);
  await first.resign();
  await (await second).resign();
});

longTest('a candidate watches a leader that was elected before the history begins', async (t) => {
  const store = await startProxiedNode(t);
  const paths: string[] = [];
  const node = await store.serve((response, seen, socket) => {
    paths.push(seen.path);
    const isOld = seen.path === '/watch' && paths.filter((path) => path === '/watch').length === 2;
    const step = isOld ? problem('revision-compacted') : store.step;
    step(response, seen, socket);
  });
  const first = await clientOf(t, node.address).election('chief').campaign('one');
  while (store.watches.length === 0) await new Promise(setImmediate);
  const second = clientOf(t, node.address).election('chief').campaign('two');
  const reads = () => paths.filter((path) => path === '/get').length;
  while (store.watches.length < 2 && reads() < 8) await new Promise(setImmediate);
  t.is(store.watches.length, 2);
  await first.resign();
  await (await second).resign();
});

test('with waitMs: 0, a candidate does not wait for the leader', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const first = await clientOf(t, node.address).election('chief').campaign('one', { waitMs: 0 });
  const second = clientOf(t, node.address).election('chief').campaign('two', { waitMs: 0 });
  t.true((await errorOf(t, second)) instanceof ConflictError);
  await first.resign();
});

test('resigning a leadership that has ended does nothing', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const leadership = await clientOf(t, node.address).election('chief').campaign('one');
  await leadership.resign();
  await t.notThrowsAsync(leadership.resign());
  t.false(leadership.isLeader());
});

longTest('a leadership is lost if the key is set to a value that the codec refuses', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = new KVClient(node.address, { codec: codecs.json<{ name: string }>() });
  t.teardown(() => kv.close());
  const leadership = await kv.election('chief').campaign({ name: 'one' });
  const lost = once(leadership.signal, 'abort');
  await clientOf(t, node.address).set('chief', 'not JSON');
  t.timeout(20_000, 'it still counts as the leader');
  await lost;
  t.false(leadership.isLeader());
});

test('return() ends an observer that waits for the next leader', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const leaders = clientOf(t, node.address).election('chief').observe();
  t.deepEqual(await leaders.next(), { done: false, value: undefined });
  const next = leaders.next();
  while (store.watches.length === 0) await new Promise(setImmediate);
  t.timeout(20_000, 'it still waits');
  await leaders.return?.();
  t.deepEqual(await next, { done: true, value: undefined });
});

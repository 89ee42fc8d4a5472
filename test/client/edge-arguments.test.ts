/** Arguments that a program calculates, copies from an entry, or gets from another realm. */

import { runInNewContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { codecs } from 'quorumkv-client';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

async function connect(t: ExecutionContext) {
  return clientOf(t, (await (await startProxiedNode(t)).serve()).address);
}

test('a limit of 0 lists nothing', async (t) => {
  const kv = await connect(t);
  const { revision } = await kv.set('a/b', '1');
  const limit = 0;
  for (const listing of [kv.list({ limit }), kv.history('a/b', { limit }), kv.keptChanges('', { limit })])
    t.true((await listing.next()).done);
  t.true((await kv.transact((tx) => tx.list({ limit }).next())).done);
  t.like(await kv.listPage({ limit, delimiter: '/' }), { cursor: null, revision });
  for (const options of [{ limit }, { limit, delimiter: '/' }]) {
    const { entries, folders } = await kv.listPage(options);
    t.deepEqual([entries, folders], [[], []]);
  }
  t.deepEqual(await kv.cluster.log(limit), []);
});

test('a job with a negative delay is ready at once', async (t) => {
  const kv = await connect(t);
  const queue = kv.queue('q');
  await queue.enqueue('a', { delayMs: -1500.5 });
  await kv.atomic().enqueue(queue, 'b', { delayMs: -1 }).commit();
  t.like(await queue.stats(), { waiting: 2, delayed: 0 });
  await t.throwsAsync(queue.enqueue('c', { delayMs: NaN }), { message: /delayMs must be/ });
});

test('a range may end at the upper bound of its prefix', async (t) => {
  const kv = (await connect(t)).namespace('in/');
  for (const key of ['a/1', 'a/2', 'a0']) await kv.set(key, 'v');
  const range = { prefix: 'a/', start: 'a/2', end: 'a0' };
  t.is(await kv.count(range), 1);
  t.like(await kv.list({ ...range, reverse: true }).next(), { value: { key: 'a/2' } });
  t.is(await kv.transact((tx) => tx.count(range)), 1);
  await t.throwsAsync(kv.count({ prefix: 'a/', start: 'a0' }), { message: /whole key/ });
  await t.throwsAsync(kv.count({ prefix: 'a/', end: 'a1' }), { message: /whole key/ });
  await kv.transaction({ then: [{ op: 'delete', ...range }] });
  t.deepEqual(await kv.getMany(['a/1', 'a/2', 'a0']), ['v', undefined, 'v']);
});

test("an entry's ttlMs and expiresAt can be passed together, and the date wins", async (t) => {
  const kv = await connect(t);
  await kv.set('source', 'v', { expiresAt: new Date('2100-01-01') });
  const { expiresAt } = (await kv.getEntry('source'))!;
  const expiry = { ttlMs: 60_000, expiresAt };
  await kv.set('a', 'v', expiry);
  await kv.update('b', () => 'v', expiry);
  await kv.increment('c', 1, expiry);
  await kv.atomic().set('d', 'v', expiry).increment('e', 1, expiry).commit();
  await kv.transact((tx) => void tx.set('f', 'v', expiry));
  await kv.transaction({ then: [{ op: 'set', key: 'g', value: 'v', ...expiry }] });
  for (const key of 'abcdefg') t.like(await kv.getEntry(key), { expiresAt: Date.parse('2100-01-01') }, key);
});

test('a Date and bytes may come from another realm', async (t) => {
  const kv = await connect(t);
  const date = runInNewContext("new Date('2100-01-01')") as Date;
  await kv.set('a', 'v', { expiresAt: date });
  await kv.set('b', 'v');
  await kv.expire('b', date);
  for (const key of 'ab') t.like(await kv.getEntry(key), { expiresAt: date.getTime() });
  await kv.queue('q').enqueue('v', { runAt: date });
  t.like(await kv.queue('q').stats(), { delayed: 1 });
  const files = kv.namespace('files/', { codec: codecs.bytes });
  await files.set('a', runInNewContext('Uint8Array.of(0, 255, 1).subarray(1)') as Uint8Array);
  t.deepEqual(await files.get('a'), Uint8Array.of(255, 1));
  await t.throwsAsync(files.set('a', Uint16Array.of(1) as never), { message: /must be a Uint8Array/ });
});

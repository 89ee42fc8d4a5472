/** Arguments that a program calculates, copies from an entry, or gets from another realm. */

import { runInNewContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { type Codec, codecs } from 'quorumkv-client';
import { structured } from 'quorumkv-client/structured';
import { z } from 'zod';
import { longTest } from '../support/size.js';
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

test('ttlMs together with expiresAt is refused by every write', async (t) => {
  const kv = await connect(t);
  const expiry = { ttlMs: '30m', expiresAt: new Date('2100-01-01') };
  const writes: (() => Promise<unknown>)[] = [
    () => kv.set('a', 'v', expiry),
    () => kv.update('a', () => 'v', expiry),
    () => kv.increment('a', 1, expiry),
    async () => kv.atomic().set('a', 'v', expiry).commit(),
    async () => kv.atomic().increment('a', 1, expiry).commit(),
    () => kv.transact((tx) => void tx.set('a', 'v', expiry)),
    () => kv.transact((tx) => void tx.increment('a', 1, expiry)),
    () => kv.transaction({ then: [{ op: 'set', key: 'a', value: 'v', ...expiry }] }),
    () => kv.transaction({ then: [{ op: 'expire', key: 'a', ...expiry }] }),
  ];
  for (const write of writes)
    await t.throwsAsync(write, { code: 'invalid-argument', message: /combined with ttlMs; pass one/ });
  t.is(await kv.count(), 0);
});

test('an increment by a bigint is told to pass a number', async (t) => {
  const kv = await connect(t);
  const refusal = { code: 'invalid-argument', message: /^by must be a number, not bigint; convert/ };
  await t.throwsAsync(kv.increment('n', 5n as never), refusal);
  await t.throwsAsync(
    kv.transact((tx) => tx.increment('n', 5n as never)),
    refusal,
  );
  await t.throwsAsync(kv.increment('n', 0.5), { message: /count fractions/ });
});

longTest('a compare refuses to order the numbers of a built-in codec, and no other values', async (t) => {
  const kv = await connect(t);
  const holds = async (codec: Codec<unknown>, operator: '<' | '>' | '!=', value: unknown) =>
    (await kv.namespace('', { codec }).transaction({ compares: [{ key: 'n', operator, value }] })).succeeded;
  await kv.increment('n', 10);
  const numbers: [Codec<unknown>, unknown][] = [
    [codecs.json(), 9],
    [codecs.schema(z.coerce.number()), '9'],
    [structured(), 9],
    [structured(), 9n],
    [structured(z.bigint()), 9n],
  ];
  for (const [codec, value] of numbers) {
    for (const operator of ['<', '>'] as const)
      await t.throwsAsync(holds(codec, operator, value), {
        code: 'invalid-argument',
        message: /^compares\.0 .*as bytes.*transact.*equal width/,
      });
    t.true(await holds(codec, '!=', value));
  }
  t.true(await holds(codecs.string, '>', '09'));
  t.true(await holds(codecs.json(), '>', '09'));
  t.true(await holds({ ...codecs.json(), encode: (n) => String(n).padStart(2, '0') }, '>', 9));
  const counters = kv.namespace('', { codec: codecs.json<number>() });
  t.true((await counters.transaction({ compares: [{ key: 'n', operator: '>', version: 0 }] })).succeeded);
});

longTest('a Date and bytes may come from another realm', async (t) => {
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

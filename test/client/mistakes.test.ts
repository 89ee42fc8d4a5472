/** Mistakes that would give a wrong result, and the errors that name their remedies. */

import { runInNewContext } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { codecs } from 'quorumkv-client';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

async function connect(t: ExecutionContext) {
  return clientOf(t, (await (await startProxiedNode(t)).serve()).address);
}

longTest('an undefined prefix is rejected, and an empty or omitted one covers all keys', async (t) => {
  const kv = await connect(t);
  await kv.set('bob/secret', '1');
  const prefix = undefined as never;
  const calls: (() => unknown)[] = [
    () => kv.list({ prefix }).next(),
    () => kv.listPages({ prefix }).next(),
    () => kv.listPage({ prefix }),
    () => kv.count({ prefix }),
    () => kv.transact((tx) => tx.list({ prefix }).next()),
    () => kv.transact((tx) => tx.count({ prefix })),
    () => kv.transaction({ compares: [], then: [{ op: 'delete', prefix, start: 'a' }] }),
    () => kv.watch({ prefix }),
    () => kv.mirror(prefix),
    () => kv.subscribe({ prefix }),
  ];
  for (const call of calls)
    await t.throwsAsync(async () => await call(), { code: 'invalid-argument' }, String(call));
  t.deepEqual([await kv.count(), await kv.count({ prefix: '', start: undefined })], [1, 1]);
});

test('awaiting atomic() without commit() rejects, and the builder still commits', async (t) => {
  const kv = await connect(t);
  const atomic = kv.atomic().set('z', '1');
  for (const builder of [atomic, atomic.in(kv.namespace('a/'))])
    await t.throwsAsync(Promise.resolve(builder), { code: 'invalid-argument', message: /call commit\(\)/ });
  t.is(await kv.get('z'), undefined);
  t.like(await atomic.commit(), { ok: true });
  t.is(await kv.get('z'), '1');
});

test('a watch names the forms of its target and its position', async (t) => {
  const kv = await connect(t);
  for (const target of [['k'], 'k'])
    t.throws(() => kv.watch(target as never), { message: /as in \{ key: 'a' \}/ });
  t.throws(() => kv.watch({ key: 'k' }, { after: '7' }), { message: /fromRevision/ });
});

longTest(
  "a write over the client's own lock, leadership or registration is refused while it lasts",
  async (t) => {
    const kv = await connect(t);
    const inner = kv.namespace('in/');
    const holders = [
      [() => inner.lock('k'), /client's lock; use another key/],
      [() => inner.election('k').campaign('me'), /client's leadership; use another key/],
      [() => inner.register('k', 'me'), /call registration\.update/],
    ] as const;
    const writes: (() => unknown)[] = [
      () => kv.set('in/k', 'data'),
      () => inner.update('k', () => 'data'),
      () => inner.atomic().set('k', 'data').commit(),
      () => inner.transact((tx) => void tx.set('k', 'data')),
    ];
    for (const [acquire, message] of holders) {
      const held = await acquire();
      for (const write of writes) await t.throwsAsync(async () => await write(), { message }, String(write));
      await t.throwsAsync(inner.set('k', 'data', { ifAbsent: true }), { code: 'revision-mismatch' });
      await held[Symbol.asyncDispose]();
      await inner.set('k', 'data');
      t.true(await inner.delete('k'));
    }
    await kv.semaphore('pool', 2).acquire();
    await t.notThrowsAsync(kv.set('pool', 'the name of a semaphore is not its key'));
  },
);

test('a bound outside the prefix, and a key outside a mirror, are rejected', async (t) => {
  const kv = await connect(t);
  await kv.set('events/5', 'b');
  const prefix = 'events/';
  const calls: (() => unknown)[] = [
    () => kv.list({ prefix, start: '3' }).next(),
    () => kv.count({ prefix, end: '3' }),
    () => kv.transact((tx) => tx.count({ prefix, start: '3' })),
    () => kv.transaction({ compares: [], then: [{ op: 'delete', prefix, start: '3' }] }),
  ];
  for (const call of calls) await t.throwsAsync(async () => await call(), { message: /as in "events\/3"/ });
  t.is(await kv.count({ prefix, start: 'events/3', end: '' }), 1);
  t.is(await kv.namespace(prefix).count({ start: '3', end: '7' }), 1);
  const mirror = await kv.mirror(prefix);
  t.throws(() => mirror.get('5'), { message: /pass the whole key/ });
  t.throws(() => mirror.has('5'), { message: /pass the whole key/ });
  t.deepEqual([mirror.get('events/5'), mirror.get('events/6')], ['b', undefined]);
});

test('Array.from of an async iterable throws, and a test for an array does not', async (t) => {
  const kv = await connect(t);
  const queue = kv.queue('q');
  const iterables: unknown[] = [
    ...[kv.list(), kv.listPages(), kv.history('k'), kv.historyPages('k'), kv.keptChanges(''), kv.queues()],
    ...[queue.jobs('waiting'), queue.schedules(), queue.events(), kv.election('e').observe()],
    ...[kv.watch({ key: 'k' }), await kv.subscribe('c'), ...(await kv.transact((tx) => [tx.list()]))],
  ];
  for (const iterable of iterables as ArrayLike<unknown>[]) {
    t.throws(() => Array.from(iterable), { message: /for await/ });
    t.false(Symbol.iterator in iterable || typeof iterable.length === 'number');
  }
});

test('JSON rejects an instance that would become {}, and stores plain empty objects', async (t) => {
  const kv = (await connect(t)).namespace('', { codec: codecs.json() });
  class Money {
    readonly #cents = 5;
    get cents(): number {
      return this.#cents;
    }
  }
  class Euros extends Money {}
  class Patch {
    declare name?: string;
  }
  for (const value of [
    new Money(),
    { price: new Euros() },
    new Patch(),
    Object.assign(new Patch(), { name: undefined }),
  ])
    await t.throwsAsync(kv.set('k', value), { message: /instance without public fields.*toJSON/ });
  await kv.set('k', [
    runInNewContext('({})'),
    Object.create(null),
    Object.assign(new Money(), { toJSON: () => 5 }),
  ]);
  t.deepEqual(await kv.get('k'), [{}, {}, 5]);
});

test('common refusals name their remedies', async (t) => {
  const kv = await connect(t);
  await kv.lock('k');
  const lease = await kv.lease();
  const calls: [() => unknown, RegExp][] = [
    [() => kv.atomic().check('k', undefined as never), /\?\? null/],
    [() => kv.set('k', 'v', { ifAbsent: true }), /ignore this conflict to keep its value/],
    [() => kv.lock('k', { waitMs: 0 }), /catch this ConflictError/],
    [() => kv.increment('cost', 0.5), /smaller unit/],
    [() => kv.transact((tx) => tx.check(lease as never)), /pass \{ lease: lease\.id \}/],
  ];
  for (const [call, message] of calls) await t.throwsAsync(async () => await call(), { message });
});

longTest('deleting a prefix that ends in a letter or digit needs allowOverlap', async (t) => {
  const kv = await connect(t);
  const prefix = 'users/1';
  const deletions = [
    (options = {}) => kv.deletePrefix(prefix, options),
    (options = {}) => kv.atomic().deletePrefix(prefix, options).commit(),
    (options = {}) => kv.transaction({ then: [{ op: 'delete', prefix, ...options }] }),
  ];
  for (const deletion of deletions) {
    await Promise.all(['users/1/name', 'users/10/name'].map((key) => kv.set(key, 'v')));
    const message = /"users\/1" would include the keys of "users\/10".*"users\/1\/".*allowOverlap: true/;
    await t.throwsAsync(async () => deletion(), { code: 'invalid-argument', message });
    t.is(await kv.count(), 2);
    await deletion({ allowOverlap: true });
    t.is(await kv.count(), 0);
  }
  await kv.keepHistory(prefix);
  t.true(await kv.removeHistoryRule(prefix));
});

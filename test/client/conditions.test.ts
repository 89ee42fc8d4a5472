/** Conditions on a key that may be missing, and on a lock. */

import test, { type ExecutionContext } from 'ava';
import { checkLock, codecs, type Atomic, type KVClient } from 'quorumkv-client';
import { waitFor } from '../support/wait-for.js';
import { longTest, tableTest } from '../support/size.js';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { clientWithStoppedClock } from './stopped-clock.js';

async function setUp(t: ExecutionContext, autoPipeline = true) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  return { store, node, kv: clientOf(t, node.address, { autoPipeline }) };
}

const ABSENT = { ifRevision: null };
const LONG = { ttlMs: 600_000 };

test('the compiler infers the types of a loop that carries a revision', async (t) => {
  const { kv } = await setUp(t);
  let revision;
  for (const value of ['1', '2']) {
    const written = await kv.set('a', value, { ifRevision: revision ?? null });
    const atomic = kv.atomic().check('a', written.revision);
    const result = await atomic.set('a', `${value}!`).commit();
    if (result.ok) revision = result.revision;
  }
  t.is(await kv.get('a'), '2!');
});

test('a condition that is undefined is refused in every call, unless another applies', async (t) => {
  const { kv } = await setUp(t);
  await using lease = await kv.lease(LONG);
  const entry = await kv.getEntry('k');
  await kv.set('k', 'theirs');
  const ifRevision = entry?.revision;
  const writes: (() => unknown)[] = [
    () => kv.set('k', 'mine', { ifRevision }),
    () => kv.set('k', 'mine', { ifRevision, ifAbsent: false, ttlMs: '1h' }),
    () => kv.set('k', 'mine', { ifAbsent: undefined }),
    () => kv.set('k', 'mine', { ifExists: undefined }),
    () => lease.set('k', 'mine', { ifRevision }),
    () => kv.delete('k', { ifRevision }),
    () => kv.atomic().set('k', 'mine', { ifRevision }).commit(),
    () => kv.atomic().delete('k', { ifRevision }).commit(),
    () => kv.transaction({ then: [{ op: 'set', key: 'k', value: 'mine', ifRevision }] }),
    () => kv.transaction({ then: [{ op: 'delete', key: 'k', ifRevision: ifRevision! }] }),
    () =>
      kv.transaction({ compares: [{ key: 'k', revision: ifRevision! }], then: [{ op: 'delete', key: 'k' }] }),
    // @ts-expect-error Only JavaScript can pass options.
    () => kv.transact((tx) => tx.delete('k', { ifRevision })),
  ];
  for (const write of writes)
    await t.throwsAsync(Promise.resolve().then(write), { name: 'InvalidArgumentError' }, String(write));
  await t.throwsAsync(kv.set('k', 'mine', { ifAbsent: !entry, ifRevision }), { name: 'ConflictError' });
  t.is(await kv.get('k'), 'theirs');
  await kv.set('new', 'mine', { ifAbsent: !entry, ifRevision });
});

for (const autoPipeline of [true, false])
  tableTest(`ifRevision: null requires a missing key, with autoPipeline: ${autoPipeline}`, async (t) => {
    const { kv } = await setUp(t, autoPipeline);
    await using lease = await kv.lease(LONG);
    const writes = {
      set: (key: string, value: string) => kv.set(key, value, ABSENT),
      lease: (key: string, value: string) => lease.set(key, value, ABSENT),
      transaction: (key: string, value: string) =>
        kv.transaction({ then: [{ op: 'set', key, value, ...ABSENT }] }),
    };
    for (const [key, write] of Object.entries(writes)) {
      await write(key, 'first');
      t.is((await errorOf(t, write(key, 'second'))).name, 'ConflictError');
      t.is(await kv.get(key), 'first');
    }
    t.false(await kv.delete('k', ABSENT));
    t.like(await kv.atomic().delete('other', ABSENT).set('k', '1', ABSENT).commit(), { ok: true });
    for (const atomic of [kv.atomic().set('k', '2', ABSENT), kv.atomic().delete('k', ABSENT)])
      t.deepEqual(await atomic.commit(), { ok: false, failed: ['k'] });
    t.is((await errorOf(t, kv.delete('k', ABSENT))).name, 'ConflictError');
    t.regex(
      (await errorOf(t, kv.set('k', '2', { ifExists: true, ...ABSENT }))).message,
      /can't be combined with ifRevision/,
    );
    t.is(await kv.get('k'), '1');
  });

const HOLDS = {
  lock: (kv: KVClient) => kv.lock('lock', LONG),
  'pool/permit-1': (kv: KVClient) => kv.semaphore('pool', 1).acquire(LONG),
  leader: (kv: KVClient) => kv.election('leader').campaign('me', LONG),
};

for (const [key, acquire] of Object.entries(HOLDS))
  tableTest(`the check of ${key} holds until it is released, taken over or overwritten`, async (t) => {
    const { kv } = await setUp(t);
    const locks = kv.namespace('locks/');
    const write = (held: Awaited<ReturnType<typeof acquire>>, value: string) =>
      kv.atomic().check(held).set('data', value).commit();
    const refusal = { ok: false, failed: [`locks/${key}`] };
    const released = await acquire(locks);
    t.like(await write(released, 'first'), { ok: true });
    const waiting = acquire(locks);
    await released[Symbol.asyncDispose]();
    const deleted = await waiting;
    t.deepEqual(await write(released, 'late'), refusal);
    t.like(await write(deleted, 'second'), { ok: true });
    await locks.delete(key);
    const overwritten = await acquire(locks);
    t.deepEqual(await write(deleted, 'late'), refusal);
    // The transaction is made before the holder can notice the change.
    const overwrite = locks.transaction({ then: [{ op: 'set', key, value: 'x' }] });
    t.deepEqual((await Promise.all([overwrite, write(overwritten, 'late')]))[1], refusal);
    t.is(await kv.get('data'), 'second');
  });

longTest('the check of a lock outlasts a renewal, but no expiry that its holder has missed', async (t) => {
  const { store, node, kv: other } = await setUp(t);
  const { kv, advance } = clientWithStoppedClock(t, node.address);
  const lock = await kv.lock('lock', { ttlMs: 60_000 });
  advance(21_000);
  await waitFor('it is renewed', async () => (await other.getEntry('lock'))?.revision !== String(lock.token));
  t.like(await checkLock(kv.atomic(), lock).commit(), { ok: true });
  t.throws(() => checkLock(other.atomic(), lock), { message: /acquired by this client/ });
  await store.pass(120_000);
  await waitFor('it has expired', async () => (await other.get('lock')) === undefined);
  t.true(lock.isHeld());
  t.deepEqual(await checkLock(kv.atomic(), lock).set('k', 'v').commit(), { ok: false, failed: ['lock'] });
});

longTest(
  'a transaction has the same results with the check of a lock, also after a lost answer',
  async (t) => {
    const { store, node, kv } = await setUp(t);
    const lock = await kv.lock('lock', LONG);
    const run = async (own: KVClient, begin: (atomic: Atomic) => Atomic) => {
      const queue = own.queue('q');
      await Promise.all(['a', 'b'].map((id) => queue.enqueue('job', { id })));
      const { revision } = await own.set('old/k', 'v');
      const results = [];
      for (const atomic of [
        own.atomic().check('old/k', revision).check('x', revision).check('y', null).set('n', '7'),
        own.atomic().set('old/k', 'w', { ifAbsent: true }),
        own
          .atomic()
          .check('old/k', revision)
          .enqueue(queue, 'job', { id: 'c' })
          .increment('n', -2)
          .increment('n')
          .cancel(queue, 'a')
          .cancel(queue, 'z')
          .send(queue, 'b', 'go')
          .deletePrefix('old/'),
      ]) {
        node.script(store.loseResponse, store.step);
        results.push({ ...(await begin(atomic).commit()), revision: undefined });
      }
      return results;
    };
    const checked = await run(kv.namespace('a/'), (atomic) => checkLock(atomic, lock));
    t.like(checked, [{ failed: ['x'] }, { failed: ['old/k'] }, { counters: [-2, -1] }]);
    t.deepEqual(checked, await run(kv.namespace('b/'), (atomic) => atomic));
  },
);

test('checkLock refuses what is no transaction or no lock', async (t) => {
  const { kv } = await setUp(t);
  const acquiring = kv.lock('lock', LONG);
  const lock = await acquiring;
  t.throws(() => checkLock(kv as never, lock), { message: /returned by atomic\(\)/ });
  for (const wrong of [undefined, lock.key, acquiring])
    t.throws(() => checkLock(kv.atomic(), wrong as never), { message: /lock must be a lock/ });
});

longTest('a step and the completion of a job can check a lock', async (t) => {
  const { kv } = await setUp(t);
  const lock = await kv.lock('lock', LONG);
  const queue = kv.queue('q', { keepResultMs: '1m', maxAttempts: 1 });
  const worker = queue.work(
    async (job) => {
      await job.step('count', ({ atomic }) => void checkLock(atomic, lock).increment('n'));
      await checkLock(job.atomic({ result: 'done' }), lock)
        .increment('n')
        .commit();
    },
    { onError: () => undefined },
  );
  t.is(await queue.result((await queue.enqueue('held')).id), 'done');
  await kv.delete('lock');
  await t.throwsAsync(queue.result((await queue.enqueue('lost')).id), { message: /check on "lock"/ });
  t.is(await kv.get('n'), '2');
  await worker.close();
});

test('tx.has sees the writes of its transaction, decodes nothing, and is checked by the commit', async (t) => {
  const { kv, node } = await setUp(t);
  const other = clientOf(t, node.address);
  const seen: unknown[] = [];
  await kv.namespace('n/', { codec: codecs.json<number>() }).transact(async (tx) => {
    seen.push(await tx.has('a'));
    if (seen.length === 1) await other.set('n/a', 'not JSON');
    t.true(await tx.set('b', 1).has('b'));
    t.false(await tx.delete('b').has('b'));
    t.true(await tx.increment('b').has('b'));
  });
  t.deepEqual(seen, [false, true]);
});

/** Mistakes that would give a wrong result, and the errors that name their remedies. */

import test, { type ExecutionContext } from 'ava';
import { clientOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

async function connect(t: ExecutionContext) {
  return clientOf(t, (await (await startProxiedNode(t)).serve()).address);
}

test('an undefined prefix is rejected, and an empty or omitted one covers all keys', async (t) => {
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

test('a transaction whose callback writes through the client is told to use tx', async (t) => {
  const kv = await connect(t);
  await kv.set('a', '1');
  const copied = kv.transact(
    async (tx) => {
      tx.set('b', (await tx.get('a')) ?? '');
      await kv.set('a', '2');
    },
    { timeoutMs: 2000 },
  );
  await t.throwsAsync(copied, { code: 'check-failed', message: /"a".*write only through tx/ });
});

import test, { type ExecutionContext } from 'ava';
import { codecs, DELETE, ConflictError, KVClient, type KVClientOptions } from 'quorumkv-client';
import { kv as run } from '../apps/cli/kv.js';
import { assertProblem, postJson, startNode } from '../server/http/harness.js';
import { longTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';

async function start(t: ExecutionContext, options: Partial<KVClientOptions> = {}) {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const client = new KVClient({ endpoints: address, ...options });
  t.teardown(() => client.close());
  return { node, address, kv: client.namespace('app/') };
}

longTest('ifExists never creates a key: alone, in a batch, in a transaction and by kv set', async (t) => {
  const { kv, address } = await start(t);
  await kv.set('a', '0');
  const missing = { instanceOf: ConflictError, message: /^there is no such key .*, for the key "none"$/ };
  const error = await t.throwsAsync(kv.set('none', '1', { ifExists: true }), missing);
  t.like(error, { key: 'none', currentRevision: null });
  await Promise.all([
    kv.set('a', '1', { ifExists: true }),
    t.throwsAsync(kv.set('none', '1', { ifExists: true }), missing),
  ]);
  const setBoth = (key: string) =>
    kv.atomic().check('b', null).set('b', '2').set(key, '2', { ifExists: true });
  t.deepEqual(await setBoth('none').commit(), { ok: false, failed: ['none'] });
  t.like(await setBoth('a').commit(), { ok: true });
  t.like(await run(t, address, ['set', 'app/none', '3', '--if-exists']), { code: 2 });
  t.deepEqual(await kv.getMany(['a', 'b', 'none']), ['2', '2', undefined]);
  await t.throwsAsync(kv.set('a', '', { ifExists: true, ifAbsent: true }), { code: 'invalid-argument' });
});

test('keepTtl keeps the deadline and the lease of a key, by every way in', async (t) => {
  const { kv, node, address } = await start(t);
  const keys = ['alone', 'batch1', 'batch2', 'atomic', 'compared', 'cli', 'updated'];
  await Promise.all(keys.map((key) => kv.set(key, 'old', { ttlMs: 60_000 })));
  const lease = await kv.leases.grant(60_000);
  await kv.set('leased', 'old', { lease });
  await node.pass(40_000);
  const keep = { keepTtl: true };
  await kv.set('alone', 'new', { ...keep, ttlMs: '1h' });
  await Promise.all(['batch1', 'batch2', 'leased'].map((key) => kv.set(key, 'new', keep)));
  await kv.atomic().set('atomic', 'new', keep).commit();
  await kv.transaction({ then: [{ op: 'set', key: 'compared', value: 'new', ...keep }] });
  await run(t, address, ['set', 'app/cli', 'new', '--keep-ttl']);
  await kv.update('updated', () => 'new');
  await kv.set('created', 'new', { ...keep, ttlMs: '1h' });
  t.deepEqual(new Set(await kv.getMany([...keys, 'leased'])), new Set(['new']));
  await node.pass(21_000);
  t.deepEqual([...(await node.entries()).keys()], ['app/created']);
});

test('a set of raw bytes takes keepTtl in its query', async (t) => {
  const { url, service } = await startNode(t);
  await service.put('a', 'old', 60_000);
  const raw = { method: 'PUT', headers: { 'content-type': 'application/octet-stream' }, body: 'new' };
  await (await fetch(`${url}/kv/a?keepTtl=true`, raw)).text();
  t.like((await service.entries()).get('a'), { value: Buffer.from('new'), ttlMs: 60_000 });
});

test('a set takes one condition', async (t) => {
  const { url } = await startNode(t);
  const set = { key: 'a', value: '', ifExists: true };
  await assertProblem(
    t,
    await postJson(`${url}/set`, { ...set, ifAbsent: true }),
    400,
    'bad-request',
    'ifAbsent',
  );
  await assertProblem(t, await postJson(`${url}/set`, { ...set, ifAbsent: false }), 412, 'revision-mismatch');
});

longTest('an increment tells how long its key has left', async (t) => {
  const { kv, node, address } = await start(t);
  t.like(await kv.incrementEntry('n', 1, { ttlMs: 60_000 }), { key: 'n', value: 1, ttlMs: 60_000 });
  await node.pass(40_000);
  const [limited, endless] = await Promise.all([kv.incrementEntry('n'), kv.incrementEntry('m')]);
  t.like(limited, { value: 2, ttlMs: 20_000 });
  t.deepEqual(endless, { key: 'm', value: 1, revision: endless.revision });
  const response = await postJson(`http://${address}/txn`, { ops: [{ op: 'increment', key: 'app/n' }] });
  t.like(await response.json(), { results: [{ counter: 3, ttlMs: 20_000 }] });
});

test('concurrent updates lose nothing, and undefined stands for a missing key', async (t) => {
  const { kv } = await start(t, { retry: { backoffMaxMs: 5 }, timeoutMs: 60_000 });
  const lists = kv.namespace('lists/', { codec: codecs.json<number[]>() });
  const numbers = [0, 1, 2, 3, 4, 5, 6, 7];
  await Promise.all(numbers.map((number) => lists.update('a', (list = []) => [...list, number])));
  t.deepEqual((await lists.get('a'))?.toSorted(), numbers);
  await t.throwsAsync(
    lists.update('a', () => Promise.reject(new RangeError())),
    { instanceOf: RangeError },
  );
  t.is(await lists.update('a', () => DELETE), undefined);
  await lists.update('a', (list) => list ?? DELETE);
  t.false(await lists.has('a'));
});

longTest(
  'an update that returns undefined does not compile, and leaves an existing key as it is',
  async (t) => {
    const { kv } = await start(t);
    const orders = kv.namespace('orders/', { codec: codecs.json<{ paid: boolean }>() });
    const pay = (key: string) =>
      // @ts-expect-error The callback may return undefined.
      orders.update(key, (order) => (order?.paid === false ? { paid: true } : undefined));
    await orders.set('a', { paid: true });
    await t.throwsAsync(pay('a'), { code: 'invalid-argument', message: /undefined for "a".*DELETE/ });
    await pay('missing');
    t.deepEqual(await orders.getMany(['a', 'missing']), [{ paid: true }, undefined]);
  },
);

test('an update that conflicts until its time is over changes nothing, and names its key', async (t) => {
  const { kv } = await start(t, { retry: { backoffBaseMs: 2e9, backoffMaxMs: 2e9 } });
  const update = kv.update('a', async () => {
    await kv.set('a', 'other');
    return 'mine';
  });
  const error = await t.throwsAsync(update, {
    instanceOf: ConflictError,
    message: /^"a" was changed by another writer/,
  });
  t.like(error, { key: 'a', outcome: 'not-applied', retryable: true });
  t.is(await kv.get('a'), 'other');
});

longTest('updates of one key run once each, in their places among the other calls', async (t) => {
  const { kv } = await start(t, { timeoutMs: 600_000 });
  let runs = 0;
  const count = (value = '0'): string => {
    runs += 1;
    return String(Number(value) + 1);
  };
  const updates = Array.from({ length: 100 }, () => kv.update('n', count));
  const [value, isDeleted] = await Promise.all([kv.get('n'), kv.delete('n'), ...updates]);
  t.deepEqual([value, isDeleted, runs, await kv.has('n')], ['100', true, 100, false]);
});

longTest('the function of an update may call the client, also on keys that wait for it', async (t) => {
  const { kv } = await start(t, { timeoutMs: 600_000 });
  await Promise.all([kv.set('a', 'a'), kv.set('b', 'b')]);
  const append = (key: string, other: string) =>
    kv.update(key, async () => {
      await kv.count();
      void kv.increment('runs');
      return `${await kv.get(key)}${await kv.get(other)}`;
    });
  t.deepEqual(await Promise.all([append('a', 'b'), append('b', 'a'), kv.delete('b')]), ['ab', 'bab', true]);
  t.deepEqual(await kv.getMany(['a', 'b', 'runs']), ['ab', undefined, '2']);
});

longTest('an update that waits for its turn ends by its signal, its time limit or a close', async (t) => {
  const { kv } = await start(t, { timeoutMs: 600_000 });
  let release: (value: string) => void = () => undefined;
  const value = new Promise<string>((resolve) => (release = resolve));
  const first = kv.update('in/k', () => value);
  const [stop, inner] = [new AbortController(), kv.namespace('in/')];
  const failures = [
    t.throwsAsync(
      kv.update('in/k', () => t.fail(), { signal: stop.signal }),
      { code: 'aborted' },
    ),
    t.throwsAsync(
      kv.update('in/k', () => t.fail(), { timeoutMs: 5 }),
      { code: 'timeout' },
    ),
    t.throwsAsync(
      inner.update('k', () => t.fail()),
      { code: 'closed' },
    ),
  ];
  const last = kv.get('in/k');
  stop.abort();
  await Promise.all([inner.close(), ...failures]);
  release('first');
  t.deepEqual([await first, await last], ['first', 'first']);
});

/** Calls on the same keys take effect in the order in which they were made. */

import test, { type ExecutionContext } from 'ava';
import { type KVClient, KVError } from 'quorumkv-client';
import { longTest, tableTest, thinOut } from '../support/size.js';
import { clientOf, errorOf, held } from './helpers.js';
import { opsOf, PIPELINED } from './pipelines.js';
import { startProxiedNode } from './proxied-node.js';
import type { Step } from './scripted-server.js';

type Call = (kv: KVClient) => Promise<unknown>;

const ignore = (): void => undefined;
const valuesOf = ({ results: [first] }: Awaited<ReturnType<KVClient['transaction']>>) =>
  first?.entries.map(({ value }) => value);

/** Each concerns the key `k/n`. */
const WRITES: Record<string, Call> = {
  set: (kv) => kv.set('k/n', '10').then(ignore),
  increment: (kv) => kv.increment('k/n'),
  delete: (kv) => kv.delete('k/n'),
  deletePrefix: (kv) => kv.deletePrefix('k/'),
  atomic: async (kv) => (await kv.atomic().set('other', '').set('k/n', '20').commit()).ok,
  'transaction on a range': (kv) =>
    kv.transaction({ then: [{ op: 'delete', start: 'k/a', end: 'k/z' }] }).then(ignore),
};
const READS: Record<string, Call> = {
  get: (kv) => kv.get('k/n'),
  'verbose getEntry': async (kv) => (await kv.getEntry('k/n', { verbose: true }))?.value,
  check: async (kv) => (await kv.atomic().check('k/n', null).set('other', '').commit()).ok,
  'reading transaction': (kv) => kv.transaction({ then: [{ op: 'get', prefix: 'k/' }] }).then(valuesOf),
};
/** They see earlier writes, but later ones don't wait for them. */
const FOLLOWERS: Record<string, Call> = {
  list: (kv) =>
    kv
      .list({ prefix: 'k/' })
      .next()
      .then(({ value }) => (value as { value?: string } | undefined)?.value),
  count: (kv) => kv.count({ start: 'k/n', end: 'k/o' }),
  history: (kv) =>
    kv
      .history('k/n')
      .next()
      .then(({ value }) => (value as { value?: string }).value),
  lock: (kv) =>
    kv.lock('k/n', { waitMs: 0 }).then(
      (lock) => lock.release(),
      (error: unknown) => (error as KVError).code,
    ),
};

async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address, PIPELINED);
  /** Makes the call, and resolves when its request waits at the node's door. */
  const delay = async <T>(call: () => Promise<T>) => {
    const gate = held(store.step);
    node.script(gate.step, store.step);
    const arrived = node.arrived(node.seen.length + 1);
    const result = call();
    await arrived;
    return { result, release: gate.release };
  };
  return { store, node, kv, delay };
}

longTest('an increment follows the set before it', async (t) => {
  const { kv } = await setUp(t);
  const [, counter] = await Promise.all([kv.set('n', '10'), kv.increment('n')]);
  t.deepEqual([counter, await kv.get('n')], [11, '11']);
});

for (const [name, first] of thinOut(Object.entries({ ...WRITES, ...READS }), 3))
  tableTest(`no call overtakes a slow ${name}`, async (t) => {
    const { kv, delay } = await setUp(t);
    const others = Object.entries(name in WRITES ? { ...WRITES, ...READS, ...FOLLOWERS } : WRITES);
    for (const [other, second] of thinOut(others, 3)) {
      const [awaited, racing] = [kv.namespace(`${other} awaited/`), kv.namespace(`${other} racing/`)];
      await Promise.all([awaited.set('k/n', '1'), racing.set('k/n', '1')]);
      const expected = [await first(awaited), await second(awaited), await awaited.get('k/n')];
      const slow = await delay(() => first(racing));
      const later = second(racing);
      // Calls on other keys go on, and give the later one time to overtake.
      await kv.atomic().set('elsewhere', '').commit();
      await kv.deletePrefix('elsewhere/');
      slow.release();
      t.deepEqual([await slow.result, await later, await racing.get('k/n')], expected, `then ${other}`);
    }
  });

longTest('calls of one turn keep their order, although every other response is lost', async (t) => {
  const { store, node, kv } = await setUp(t);
  const calls = Object.values({ ...WRITES, ...READS }).flatMap((call) => [WRITES['increment']!, call]);
  const expected: unknown[] = [];
  for (const call of calls) expected.push(await call(kv.namespace('awaited/')));
  const lossy: Step = (...request) =>
    (node.seen.length % 2 === 0 ? store.loseResponse : store.step)(...request);
  node.script(lossy);
  t.deepEqual(await Promise.all(calls.map((call) => call(kv.namespace('racing/')))), expected);
});

longTest('a read that is repeated does not see a later write', async (t) => {
  const { store, node, kv } = await setUp(t);
  await kv.set('k', 'old');
  node.script(store.loseResponse, store.step);
  const [value] = await Promise.all([kv.get('k'), kv.set('k', 'new')]);
  t.deepEqual([value, await kv.get('k')], ['old', 'new']);
});

test('writes do not wait for a count, nor transactions for others that check the same key', async (t) => {
  const { kv, delay } = await setUp(t);
  const count = await delay(() => kv.count());
  await kv.set('a', '1');
  count.release();
  t.is(await count.result, 1);
  const guarded = (key: string) => kv.atomic().check('guard', null).set(key, '').commit();
  const slow = await delay(() => guarded('b'));
  t.true((await guarded('c')).ok);
  slow.release();
  t.true((await slow.result).ok);
});

test('a call that ends while it waits for its turn is not applied, and holds up nothing', async (t) => {
  const { kv, delay } = await setUp(t);
  const slow = await delay(() => kv.set('k', '1'));
  const stop = new AbortController();
  const aborted = errorOf(t, kv.atomic().set('k', '2').set('l', '2').commit({ signal: stop.signal }));
  const late = errorOf(t, kv.deletePrefix('k', { allowOverlap: true, timeoutMs: 20 }));
  const behind = kv.increment('l');
  stop.abort();
  t.like(await aborted, { code: 'aborted', outcome: 'not-applied' });
  t.like(await late, { code: 'timeout', outcome: 'not-applied' });
  t.is(await behind, 1);
  slow.release();
  await slow.result;
  t.is(await kv.get('k'), '1');
});

longTest('increments share requests, and one that is refused does not affect later calls', async (t) => {
  const { node, kv } = await setUp(t);
  const calls = Array.from({ length: 500 }, () =>
    kv.increment('n', 1, { max: 300 }).catch((error: unknown) => error instanceof KVError && error.code),
  );
  const expected = Array.from({ length: 500 }, (_, at) => (at < 300 ? at + 1 : 'out-of-bounds'));
  t.deepEqual(await Promise.all([...calls, kv.get('n')]), [...expected, '300']);
  t.is(node.seen.length, 2);
});

longTest('transactions of both forms on one counter share a request with jobs', async (t) => {
  const { node, kv } = await setUp(t);
  const queue = kv.queue('q');
  const calls = Array.from({ length: 80 }, (_, at) => [
    kv.atomic().set(`order/${at}`, '').increment('n').enqueue(queue, '').commit(),
    kv.transaction({ compares: [{ key: 'n', version: 2 * at + 1 }], then: [{ op: 'increment', key: 'n' }] }),
    queue.enqueue(''),
  ]);
  await Promise.all(calls.flat());
  t.deepEqual(
    node.seen.map((seen) => opsOf(seen).length),
    [240],
  );
  t.deepEqual([await kv.get('n'), (await queue.stats()).waiting], ['160', 160]);
});

longTest('jobs whose response is lost are added once, also if the first of them was aborted', async (t) => {
  const { store, node, kv } = await setUp(t);
  const [queue, stop, lost] = [kv.queue('q'), new AbortController(), held(store.loseResponse)];
  node.script(lost.step, store.step);
  const aborted = errorOf(t, queue.enqueue('', { id: 'a', signal: stop.signal }));
  const jobs = ['b', 'c'].map((id) => queue.enqueue('', { id }));
  const other = kv.set('other', '');
  await node.arrived(1);
  stop.abort();
  t.is((await aborted).outcome, 'unknown');
  jobs.push(queue.enqueue('', { id: 'd' }));
  lost.release();
  t.deepEqual(
    await Promise.all(jobs),
    ['b', 'c', 'd'].map((id) => ({ id, duplicate: false })),
  );
  await other;
  t.like(await queue.stats(), { waiting: 4 });
});

longTest('a lock does not wait for the end of a burst', async (t) => {
  const { node, kv } = await setUp(t);
  const burst = Array.from({ length: 2000 }, (_, at) => kv.set(`k${at}`, ''));
  await Promise.all([kv.lock('lock'), ...burst]);
  const batch = node.seen.map(opsOf).find((ops) => ops.some(({ op }) => op === 'lock'))!;
  t.true(batch.every(({ op, key }) => op === 'lock' || Number(key.slice(1)) < 1024));
});

longTest('a call that has waited for its key does not wait for the end of a later burst', async (t) => {
  const { node, kv } = await setUp(t);
  await kv.set('session', 'is open');
  const calls = [kv.get('early'), kv.set('early', '')];
  await Promise.all([...calls, ...Array.from({ length: 3000 }, (_, at) => kv.set(`k${at}`, ''))]);
  const batches = node.seen.filter(({ path }) => path === '/pipeline').map(opsOf);
  const keys = batches.flat().map(({ op, key }) => `${op} ${key}`);
  t.true(keys.slice(0, 2800).includes('set early'));
});

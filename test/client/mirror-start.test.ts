/** Mirrors that start from a cache, or from a stale read. */

import test, { type ExecutionContext } from 'ava';
import { codecs, type MirrorChange, type MirrorOptions } from 'quorumkv-client';
import { waitFor } from '../support/wait-for.js';
import { longTest, tableTest } from '../support/size.js';
import { clientOf, errorOf, QUICK } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { ok, problem, raw as page } from './scripted-server.js';
import { collectWarnings } from './warnings.js';

const OUTAGE = problem('no-leader');

/** The cache has `a` and `b`. Only `kv` is disturbed by the scripts of `node`. */
async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address, { retry: { ...QUICK, attemptsMax: 1 } });
  const writer = clientOf(t, (await store.serve()).address);
  const cache = {
    text: '',
    load: (): string => cache.text,
    save: (text: string): void => void (cache.text = text),
  };
  await writer.atomic().set('a', '1').set('b', '2').commit();
  await (await kv.mirror('', { cache })).close();
  return { store, node, kv, writer, cache };
}

test('a mirror starts from its cache in an outage, and later reports only the differences', async (t) => {
  const { store, node, kv, writer, cache } = await setUp(t);
  await writer.atomic().delete('b').set('c', '3').commit();
  node.script(OUTAGE);
  const mirror = await kv.mirror('', { cache });
  t.deepEqual(Object.fromEntries(mirror), { a: '1', b: '2' });
  t.deepEqual([mirror.isConnected, mirror.error?.code, mirror.revision], [false, 'no-leader', '0']);
  await errorOf(t, mirror.sync());
  const changes: (readonly MirrorChange[])[] = [];
  mirror.onChange((step) => changes.push(step));
  node.script(store.step);
  await mirror.sync();
  t.true(mirror.isConnected);
  t.deepEqual(changes, [
    [
      { type: 'delete', key: 'b' },
      { type: 'put', key: 'c', value: '3' },
    ],
  ]);
});

longTest("a mirror takes a proxy's answer for an outage, unless it is 401 or 403", async (t) => {
  const { store, node, kv, cache } = await setUp(t);
  for (const refusal of [page(401, 'Log in'), page(403, '{}'), problem('bad-request')]) {
    node.script(refusal);
    await errorOf(t, kv.mirror('', { cache }));
  }
  const pages = [404, 200, 302, 400, 431].map((status) => page(status, 'Maintenance'));
  for (const answer of [...pages, page(404, '{"message":"no route"}'), page(200, '{}')]) {
    node.script(answer);
    await using mirror = await kv.mirror('', { cache });
    t.deepEqual([Object.fromEntries(mirror), mirror.isConnected], [{ a: '1', b: '2' }, false]);
    node.script(store.step);
    await mirror.sync();
  }
});

longTest('sync does not take cached keys for those of a wiped cluster at revision 0', async (t) => {
  const { node, kv, cache } = await setUp(t);
  const empty = ok({ revision: '0', cursor: null, entries: [] });
  node.script((response, seen, socket) =>
    (seen.query.has('keysOnly') ? empty : OUTAGE)(response, seen, socket),
  );
  const mirror = await kv.mirror('', { cache });
  t.is((await errorOf(t, mirror.sync({ timeoutMs: 100 }))).code, 'timeout');
  node.script(empty);
  await mirror.sync();
  t.is(mirror.size, 0);
});

test('a first load without keys replaces the cache of a mirror', async (t) => {
  const { node, kv, writer, cache } = await setUp(t);
  await writer.atomic().delete('a').delete('b').commit();
  await (await kv.mirror('', { cache })).close();
  node.script(OUTAGE);
  t.is((await kv.mirror('', { cache })).size, 0);
});

test('a stale first load needs no leader, is not saved, and leaves the mirror disconnected', async (t) => {
  const { store, node, kv, writer, cache } = await setUp(t);
  const { text } = cache;
  await writer.set('a', 'new');
  store.pageSize = 1;
  node.script((response, seen, socket) =>
    (seen.query.get('consistency') === 'stale' ? store.step : OUTAGE)(response, seen, socket),
  );
  const mirror = await kv.mirror('', { consistency: 'stale', cache });
  t.deepEqual([Object.fromEntries(mirror), mirror.isConnected], [{ a: 'new', b: '2' }, false]);
  await errorOf(t, mirror.sync());
  t.is(cache.text, text);
  node.script(store.step);
  await waitFor('it is connected', () => mirror.isConnected);
  await mirror.close();
  t.not(cache.text, text);
});

longTest('a cache has the bytes of the last valid values, which each start decodes anew', async (t) => {
  const { node, kv, writer, cache } = await setUp(t);
  const invalid: string[] = [];
  const options = {
    cache,
    onDecodeError: (_: unknown, key: string) => invalid.push(key),
  };
  const decode = (bytes: Uint8Array) => (bytes.length === 1 ? bytes : codecs.json<never>().decode(bytes));
  const raw = kv.namespace('n/', { codec: { ...codecs.bytes, decode } });
  await raw.atomic().set('byte', Uint8Array.of(255)).set('digit', Uint8Array.of(49)).commit();
  const first = await raw.mirror('', options);
  await writer.atomic().set('n/digit', 'typo').set('n/new', '2').commit();
  await first.sync();
  await first.close();
  node.script(OUTAGE);
  t.deepEqual(new Map(await raw.mirror('', options)), new Map(first));
  const numbers = await kv.namespace('n/', { codec: codecs.json() }).mirror('', options);
  t.deepEqual([Object.fromEntries(numbers), invalid], [{ digit: 1, new: 2 }, ['digit', 'byte']]);
});

longTest('a start takes only the invalid keys from the cache', async (t) => {
  const { store, node, kv, cache } = await setUp(t);
  const [writer, numbers] = [kv.namespace('n/'), kv.namespace('n/', { codec: codecs.json() })];
  const start = async (options: MirrorOptions) => {
    const invalid: string[] = [];
    const onDecodeError = (_: unknown, key: string) => invalid.push(key);
    await using mirror = await numbers.mirror('', { cache, onDecodeError, ...options });
    return [Object.fromEntries(mirror), invalid, mirror.isConnected];
  };
  await writer.atomic().set('a', '1').set('b', '2').commit();
  await start({});
  await writer.atomic().set('a', 'typo').delete('b').set('c', '3').set('d', 'typo').commit();
  const kept = { a: 1, c: 3 };
  t.deepEqual(await start({ consistency: 'stale' }), [kept, ['a', 'd'], false]);
  t.deepEqual(await start({}), [kept, ['a', 'd'], true]);
  node.script(OUTAGE);
  t.deepEqual(await start({}), [kept, [], false]);
  node.script(store.step);
  t.deepEqual(await start({ cache: undefined }), [{ c: 3 }, ['a', 'd'], true]);
});

test("a key without a valid value doesn't look missing after a start from the cache", async (t) => {
  const { node, kv, writer, cache } = await setUp(t);
  collectWarnings(t, /"uncached" can't be decoded/);
  await writer.set('n/uncached', 'typo');
  const numbers = kv.namespace('n/', { codec: codecs.json() });
  await (await numbers.mirror('', { cache })).close();
  node.script(OUTAGE);
  await using mirror = await numbers.mirror('', { cache });
  t.throws(() => mirror.get('uncached'), { message: /can't be decoded/ });
});

for (const code of ['unauthenticated', 'forbidden'] as const)
  tableTest(`the refusal ${code} empties the cache of a mirror until it is admitted again`, async (t) => {
    const { store, node, kv, writer, cache } = await setUp(t);
    node.script(problem(code));
    t.is((await errorOf(t, kv.mirror('', { cache }))).code, code);
    node.script(OUTAGE);
    t.is((await errorOf(t, kv.mirror('', { cache }))).code, 'no-leader');
    node.script(store.step);
    const mirror = await kv.mirror('', { cache });
    await writer.set('c', '3');
    await waitFor('it has saved a change', () => cache.text.includes('"c"'));
    const { text } = cache;
    node.script(problem(code));
    store.breakWatches();
    await waitFor('the cache is empty', () => cache.text === '');
    node.script(OUTAGE);
    await waitFor('it meets the outage', () => mirror.error?.code === 'no-leader');
    t.is(cache.text, '');
    node.script(store.step);
    await waitFor('the cache is back', () => cache.text === text);
  });

test('a token function that fails leaves the cache of a mirror alone', async (t) => {
  const { node, cache } = await setUp(t);
  const token = () => Promise.reject(new Error('no token'));
  await errorOf(t, clientOf(t, node.address, { auth: { token } }).mirror('', { cache }));
  t.not(cache.text, '');
});

longTest('a mirror does not start from a cache that is damaged, or that another has saved', async (t) => {
  const { store, node, kv, cache } = await setUp(t);
  const warnings = collectWarnings(t, /mirror .* was not used/);
  const other = clientOf(t, (await store.serve(OUTAGE)).address, { retry: { attemptsMax: 1 } });
  node.script(OUTAGE);
  const { text } = cache;
  const damaged = [text.slice(0, -1), text.replace('"a"', '1'), 'null', 'secret'];
  const starts = [
    ...[...damaged, null].map((one) => kv.mirror('', { cache: { ...cache, load: () => one } })),
    kv.mirror('', { cache: { ...cache, load: () => Promise.reject(new Error('no file')) } }),
    kv.mirror('a', { cache }),
    kv.namespace('a/').mirror('', { cache }),
    other.mirror('', { cache }),
  ];
  await Promise.all(starts.map((start) => t.throwsAsync(start, { code: 'no-leader' })));
  t.is((await warnings()).length, starts.length - 1);
  t.notRegex((await warnings()).join(), /secret/);
  t.is(cache.text, text);
});

test('a signal ends the wait for the cache of a mirror', async (t) => {
  const { node, kv, cache } = await setUp(t);
  node.script(OUTAGE);
  const stop = new AbortController();
  const load = () => new Promise<string>(() => queueMicrotask(() => stop.abort()));
  await t.throwsAsync(kv.mirror('', { cache: { ...cache, load }, signal: stop.signal }), { code: 'aborted' });
});

test('a slow or failing save holds up no mirror, and the changes meanwhile share the next', async (t) => {
  const { kv, writer } = await setUp(t);
  const warnings = collectWarnings(t, /mirror .* was not saved: disk full/);
  const texts: string[] = [];
  let fail: (error: Error) => void = () => undefined;
  const slow = new Promise((_, reject) => (fail = reject));
  const save = (text: string) => {
    texts.push(text);
    return slow;
  };
  const mirror = await kv.mirror('', { cache: { load: () => undefined, save } });
  for (const key of ['c', 'd']) await writer.set(key, '');
  await mirror.sync();
  t.is(texts.length, 1);
  setImmediate(() => fail(new Error('disk full')));
  await mirror.close();
  t.deepEqual(
    texts.map((text) => text.includes('"d"')),
    [false, true],
  );
  t.is((await warnings()).length, 1);
});

test('an invalid cache or consistency of a mirror is refused by name', async (t) => {
  const { kv, cache } = await setUp(t);
  for (const [field, options] of [
    ['cache.load', { cache: 'flags.cache' }],
    ['cache.load', { cache: null }],
    ['cache.save', { cache: { load: cache.load } }],
    ['consistency', { cache, consistency: 'any' }],
  ] as const)
    t.like(await errorOf(t, kv.mirror('', options as never)), { field });
});

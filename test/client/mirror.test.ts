/** `watch` with `initial`, mirrors, and values that can't be decoded. */

import type { ServerResponse } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import { codecs, KVClient, type Mirror, type MirrorChange } from 'quorumkv-client';
import { OPERATIONS } from '../../api/operations/table.js';
import { PATHS } from '../../api/paths.js';
import { progressComment } from '../../api/watch-stream.js';
import { startProxiedNode } from './proxied-node.js';
import { waitFor } from '../support/wait-for.js';
import { longTest, tableTest } from '../support/size.js';
import { clientOf, errorOf } from './helpers.js';
import { collectWarnings } from './warnings.js';
import { hung, ok, problem, scripted, type Step } from './scripted-server.js';

async function setUp(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  return { store, node, kv: clientOf(t, node.address) };
}

function nextChanges<V>(mirror: Mirror<V>): Promise<readonly MirrorChange<V>[]> {
  return new Promise((resolve) => void mirror.onChange(resolve));
}

const page = (revision: string, cursor: string | null, ...keys: string[]): Step =>
  ok({ revision, cursor, entries: keys.map((key) => ({ key, value: 'v', revision: '1' })) });

const eventText = (revision: number, n: number, of: number, key: string, more = {}): string =>
  `event: put\nid: ${revision}.${n}\ndata: ${JSON.stringify({ key, value: '1', of, ...more })}\n\n`;

const stream =
  (text: string, onOpen?: (response: ServerResponse) => void): Step =>
  (response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write(text);
    onOpen?.(response);
  };

test('an initial watch begins with entries that are older than the history', async (t) => {
  const { store, kv } = await setUp(t);
  const app = kv.namespace('app/');
  const { revision } = await app.set('a', '1');
  await app.set('ab', '2');
  await store.compact();
  const all = app.watch({ prefix: '' }, { initial: true });
  const one = app.watch({ key: 'a' }, { initial: true });
  const cursor = `scripted:${Number(revision) + 3}.0.a`;
  const first = { type: 'put', key: 'a', value: '1', revision, cursor, n: 1, of: 1, initial: true };
  t.deepEqual([(await all.next()).value, (await one.next()).value], [first, first]);
  await app.delete('a');
  t.like((await all.next()).value, { key: 'ab', initial: true });
  for (const watch of [all, one]) t.like((await watch.next()).value, { type: 'delete', key: 'a' });
});

test('an initial watch of a missing key does not take a longer key for it', async (t) => {
  const node = await scripted(t, page('5', null, 'ab'), stream(eventText(6, 1, 1, 'a')));
  const watch = clientOf(t, node.address).watch({ key: 'a' }, { initial: true });
  t.like((await watch.next()).value, { key: 'a', revision: '6' });
  t.is(node.seen[1]!.lastEventId, '6.0');
});

test('a watch with onDecodeError skips a bad value, and omits a bad previous one', async (t) => {
  const previous = { key: 'c', value: '{', revision: '1' };
  const events = eventText(6, 1, 1, 'b', { value: '{' }) + eventText(7, 1, 1, 'c', { previous });
  const node = await scripted(t, page('5', null, 'a'), stream(events));
  const kv = new KVClient(node.address, { codec: codecs.json() });
  t.teardown(() => kv.close());
  const skipped: string[] = [];
  const watch = kv.watch({ prefix: '' }, { initial: true, onDecodeError: (_, key) => skipped.push(key) });
  t.deepEqual((await watch.next()).value, {
    type: 'put',
    key: 'c',
    value: 1,
    revision: '7',
    cursor: 'scripted:7.1',
    n: 1,
    of: 1,
  });
  t.deepEqual(skipped, ['a', 'b', 'c']);
  const strict = kv.watch({ prefix: '' }, { fromRevision: '6' });
  t.regex((await errorOf(t, strict.next())).message, /"b" can't be decoded/);
});

test('timeoutMs limits the start of a watch and of a mirror', async (t) => {
  const kv = clientOf(t, (await scripted(t, hung)).address, {
    timeoutMs: 600_000,
    retry: { attemptTimeoutMs: 600_000 },
  });
  const timeoutMs = 30;
  for (const options of [{}, { initial: true }, { fromRevision: '1' }])
    t.is((await errorOf(t, kv.watch({ key: 'a' }, { timeoutMs, ...options }).next())).code, 'timeout');
  t.is((await errorOf(t, kv.mirror('', { timeoutMs }))).code, 'timeout');
});

test('invalid options of watches and mirrors are refused by name', async (t) => {
  const { kv, node } = await setUp(t);
  for (const options of [
    { initial: true, fromRevision: '1' },
    { initial: 1 },
    { timeoutMs: 0 },
    { onDecodeError: 'skip' },
  ])
    t.like(
      t.throws(() => kv.watch({ key: 'a' }, options as never)),
      { field: Object.keys(options)[0] },
    );
  t.like(await errorOf(t, kv.mirror(undefined as never)), { field: 'prefix' });
  t.like(await errorOf(t, kv.mirror('', { previous: true } as never)), { field: 'previous' });
  t.is((await errorOf(t, kv.mirror('', { signal: AbortSignal.abort() }))).code, 'aborted');
  t.is(node.seen.length, 0);
});

test('a mirror shows a revision only once it has all of its events', async (t) => {
  let open: ServerResponse | undefined;
  const node = await scripted(
    t,
    page('5', null),
    stream(eventText(6, 1, 3, 'a'), (response) => response.end()),
    stream(': hello\n\n', (response) => (open = response)),
    page('6', null),
  );
  const mirror = await clientOf(t, node.address).mirror('');
  const response = await waitFor('it resumes', () => open);
  await waitFor('it is connected', () => mirror.isConnected);
  t.is(node.seen[2]!.lastEventId, '6.1');
  t.deepEqual([mirror.size, mirror.revision], [0, '5']);
  response.write(`${eventText(6, 2, 3, 'b')}: ${progressComment(7)}\n\n`);
  t.deepEqual(
    (await nextChanges(mirror)).map(({ key }) => key),
    ['a', 'b'],
  );
  t.is(mirror.revision, '6');
});

test('a mirror loads all pages at one revision, and starts again if that is compacted', async (t) => {
  const compacted = problem('revision-compacted');
  const node = await scripted(
    t,
    page('5', 'a', 'a'),
    compacted,
    page('9', 'b', 'b'),
    page('9', null, 'c'),
    hung,
  );
  const kv = clientOf(t, node.address);
  t.deepEqual([...(await kv.mirror('')).keys()], ['b', 'c']);
  await node.arrived(5);
  t.deepEqual(
    node.seen.map(({ query }) => query.get('revision')),
    [null, '5', null, '9', null],
  );
  t.is(node.seen[4]!.lastEventId, '10.0');
});

longTest('a mirror outlasts refusals, and reports only what a reload has changed', async (t) => {
  const { store, kv } = await setUp(t);
  for (const key of ['same', 'changed', 'gone']) await kv.set(key, '1');
  const other = await store.serve();
  const mirror = await clientOf(t, other.address).mirror('');
  const states: boolean[] = [];
  mirror.onConnectionChange((isConnected) => states.push(isConnected));
  await waitFor('it watches', () => store.watches.length > 0);
  other.script(problem('forbidden'));
  store.breakWatches();
  await waitFor('it is refused', () => mirror.error?.code === 'forbidden');
  await kv.set('changed', '2');
  await kv.delete('gone');
  await store.compact();
  t.is(mirror.size, 3);
  other.script(store.step);
  t.deepEqual(await nextChanges(mirror), [
    { type: 'put', key: 'changed', value: '2' },
    { type: 'delete', key: 'gone' },
  ]);
  await waitFor('it is connected', () => mirror.isConnected);
  t.deepEqual(states, [false, true]);
});

test('a mirror refuses writes, and ends with its client', async (t) => {
  const { kv } = await setUp(t);
  await kv.set('n/a', '1');
  const numbers = kv.namespace('n/', { codec: codecs.json<number>() });
  const mirror = await numbers.mirror('');
  t.deepEqual(new Map(mirror), new Map([['a', 1]]));
  await Promise.all([nextChanges(mirror), numbers.set('a', 2)]);
  for (const method of ['set', 'delete', 'clear'] as const)
    t.throws(() => (mirror as unknown as Map<string, number>)[method]('a', 3), { message: /read-only/ });
  await kv.close();
  t.deepEqual([mirror.get('a'), mirror.isConnected, mirror.error?.code], [2, false, 'closed']);
});

longTest('a mirror keeps a value until its key is valid again or deleted', async (t) => {
  const { kv } = await setUp(t);
  await kv.atomic().set('n/mended', '1').set('n/deleted', '1').set('n/never', '{').commit();
  const invalid: string[] = [];
  const numbers = kv.namespace('n/', { codec: codecs.json<number>() });
  const mirror = await numbers.mirror('', {
    onDecodeError: (_, key) => invalid.push(key),
  });
  const changes = nextChanges(mirror);
  await kv.atomic().set('n/mended', '{').set('n/deleted', '{').commit();
  await mirror.sync();
  t.deepEqual(Object.fromEntries(mirror), { mended: 1, deleted: 1 });
  t.deepEqual([mirror.get('never'), mirror.has('never')], [undefined, false]);
  t.deepEqual(invalid.sort(), ['deleted', 'mended', 'never']);
  await numbers.atomic().delete('deleted').set('mended', 2).commit();
  t.deepEqual(await changes, [
    { type: 'delete', key: 'deleted' },
    { type: 'put', key: 'mended', value: 2 },
  ]);
});

test("a mirror's get throws for a key that has had no valid value, until it is fixed or deleted", async (t) => {
  const { kv } = await setUp(t);
  const warnings = collectWarnings(t, /"typo\d" can't be decoded/);
  await kv.atomic().set('n/typo1', '{').set('n/typo2', '{').set('n/typo3', '3').commit();
  const mirror = await kv.namespace('n/', { codec: codecs.json<number>() }).mirror('');
  t.throws(() => mirror.get('typo1'), { message: /"typo1" can't be decoded/ });
  t.deepEqual([mirror.has('typo1'), mirror.get('missing'), [...mirror]], [true, undefined, [['typo3', 3]]]);
  await kv.atomic().set('n/typo1', '1').delete('n/typo2').set('n/typo3', '{').commit();
  await mirror.sync();
  t.deepEqual([mirror.get('typo1'), mirror.get('typo2'), mirror.get('typo3')], [1, undefined, 3]);
  t.is((await warnings()).length, 3);
});

test("a mirror's values are frozen, but not the objects that its codec uses elsewhere", async (t) => {
  const { kv } = await setUp(t);
  const shared = { tags: ['a'] };
  const decode = (bytes: Uint8Array) => ({
    ...codecs.json<{ limit: number }>().decode(bytes),
    shared,
    bytes,
  });
  const plans = kv.namespace('n/', { codec: { encode: JSON.stringify, decode } });
  await kv.set('n/team', '{"limit":1,"__proto__":{"isAdmin":true}}');
  const plan = (await plans.mirror('')).get('team')!;
  t.throws(() => (plan.limit = 5), { instanceOf: TypeError });
  t.throws(() => plan.shared.tags.push('b'), { instanceOf: TypeError });
  t.false('isAdmin' in plan);
  const read = (await plans.get('team'))!;
  t.deepEqual(plan, read);
  t.false([read, shared, shared.tags].some((one) => Object.isFrozen(one)));
});

test('a getter in a mirrored value computes on each access', async (t) => {
  const { kv } = await setUp(t);
  let hour = 8;
  const decode = (bytes: Uint8Array) => ({
    hours: codecs.json<number[]>().decode(bytes),
    get isOpen(): boolean {
      return this.hours.includes(hour);
    },
  });
  await kv.set('n/shop', '[9,10]');
  const shop = (await kv.namespace('n/', { codec: { encode: JSON.stringify, decode } }).mirror('')).get(
    'shop',
  )!;
  t.false(shop.isOpen);
  hour = 9;
  t.true(shop.isOpen);
});

const keysOf = async (events: AsyncIterable<{ key: string }>): Promise<string[]> => {
  const keys: string[] = [];
  for await (const { key } of events) keys.push(key);
  return keys;
};

for (const count of [0, 16])
  tableTest(`existing() ends after ${count} entries, and the watch goes on with the changes`, async (t) => {
    const { kv } = await setUp(t);
    const keys = Array.from({ length: count }, (_, at) => `a/${at.toString(16)}`);
    await Promise.all(keys.map((key) => kv.set(key, '1')));
    const watch = kv.watch({ prefix: 'a/' }, { initial: true });
    await watch.ready();
    await kv.set('a/new', '1');
    t.deepEqual(await keysOf(watch.existing()), keys);
    for await (const event of watch) {
      t.like(event, { key: 'a/new', initial: undefined });
      t.deepEqual(await keysOf(watch.existing()), []);
      break;
    }
  });

longTest('no change follows a part of the existing entries', async (t) => {
  const { kv } = await setUp(t);
  await Promise.all([kv.set('n/a', '1'), kv.set('n/b', '{')]);
  const numbers = kv.namespace('n/', { codec: codecs.json() });
  const [left, failed] = [1, 2].map(() => numbers.watch({ prefix: '' }, { initial: true }));
  for await (const { key } of left!.existing()) if (key === 'a') break;
  t.deepEqual(await keysOf(left!), []);
  t.is(await errorOf(t, keysOf(failed!.existing())), await errorOf(t, keysOf(failed!)));
  t.like(
    t.throws(() => kv.watch({ key: 'a' }).existing()),
    { field: 'initial' },
  );
});

longTest('sync lists the keys if the client may read only some of the prefix', async (t) => {
  const { store, node, kv } = await setUp(t);
  await Promise.all(Array.from({ length: 9 }, (_, at) => kv.set(`a/${at}`, '1')));
  const mirror = await kv.mirror('a/');
  node.script((response, seen, socket) => {
    if (seen.path === PATHS.txn) problem('forbidden')(response, seen, socket);
    else if (seen.path !== PATHS.watch) store.step(response, seen, socket);
  });
  store.breakWatches();
  const { revision } = await kv.set('other', '1');
  await mirror.sync();
  t.is(mirror.revision, revision);
  for (const write of [() => kv.delete('a/8'), () => kv.set('a/8', '2')]) {
    await write();
    t.is((await errorOf(t, mirror.sync({ timeoutMs: 200 }))).code, 'timeout');
  }
});

test('events that sync has passed do not take the mirror back', async (t) => {
  let open: ServerResponse | undefined;
  const node = await scripted(
    t,
    page('5', null),
    stream(eventText(6, 1, 2, 'a'), (response) => (open = response)),
    page('8', null),
    ok({ succeeded: true, revision: '8', results: [{ count: 0, entries: [] }] }),
  );
  const mirror = await clientOf(t, node.address).mirror('');
  const response = await waitFor('it watches', () => open);
  await mirror.sync();
  t.is(mirror.revision, '8');
  response.write(eventText(6, 2, 2, 'b') + eventText(7, 1, 2, 'c') + eventText(9, 1, 1, 'd'));
  t.deepEqual(await nextChanges(mirror), [{ type: 'put', key: 'd', value: '1' }]);
});

/** The answers of a node that refuses a request for progress, and of one without the stream. */
const REFUSALS = {
  'a refusal': problem('bad-request'),
  'a proxy that spreads requests': ok({ accepted: false, refused: [] }),
};

for (const [name, refusal] of Object.entries(REFUSALS))
  test(`with ${name}, sync asks for progress once, and then scans`, async (t) => {
    const store = await startProxiedNode(t);
    const node = await store.serve((response, seen, socket) =>
      (seen.path === OPERATIONS.changeStream.path ? refusal : store.step)(response, seen, socket),
    );
    const mirror = await clientOf(t, node.address).mirror('m/');
    await Promise.all([nextChanges(mirror), store.put('m/a', '1')]);
    for (const value of ['1', '2']) {
      const revision = await store.put('other', value);
      await mirror.sync();
      t.is(mirror.revision, String(revision));
    }
    const count = (path: string) => node.seen.filter((seen) => seen.path === path).length;
    t.deepEqual([count(OPERATIONS.changeStream.path), count(OPERATIONS.txn.path)], [1, 2]);
  });

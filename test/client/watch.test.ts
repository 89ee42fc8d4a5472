/** Watches, on a server that streams events. */

import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import {
  AbortedError,
  ClosedError,
  codecs,
  CompactedError,
  KVClient,
  type WatchEvent,
} from 'quorumkv-client';
import { longTest, tableTest } from '../support/size.js';
import { startProxiedNode } from './proxied-node.js';
import { clientOf, errorOf, QUICK } from './helpers.js';
import { clientWithClock } from './manual-clock.js';
import { broken, hung, ok, problem, raw, scripted, switched, type Scripted } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

async function take<V>(events: AsyncIterator<WatchEvent<V>>, count: number): Promise<WatchEvent<V>[]> {
  const taken: WatchEvent<V>[] = [];
  while (taken.length < count) {
    const next = await events.next();
    if (next.done === true) throw new Error('the watch has ended');
    taken.push(next.value);
  }
  return taken;
}

/** How long a connection may go without data. */
const KEEPALIVE_MS = 45_000;

/** A watch whose consumer is processing its first event. */
async function busyWatch(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const { kv, clock } = clientWithClock(t, node.address);
  await kv.set('k', '1');
  const events = kv.watch({ key: 'k' }, { fromRevision: '1' });
  await take(events, 1);
  return { store, clock, kv, events };
}

test.serial('the connection is kept however long an event is processed', async (t) => {
  const { store, clock, kv, events } = await busyWatch(t);
  clock.tick(10 * KEEPALIVE_MS);
  // If the connection had been dropped, a new one would follow shortly.
  await kv.set('k', '2');
  t.like((await take(events, 1))[0], { value: '2' });
  t.is(store.watches.length, 1);
  await events.return?.();
});

test.serial('a connection that becomes silent during such processing is replaced', async (t) => {
  const { store, clock, kv, events } = await busyWatch(t);
  const next = take(events, 1);
  clock.tick(KEEPALIVE_MS);
  t.timeout(20_000, 'it did not connect again');
  while (store.watches.length < 2) await new Promise(setImmediate);
  await kv.set('k', '2');
  t.like((await next)[0], { value: '2' });
  await events.return?.();
});

/** The time without data after which a node is probed. */
const PROBE_INTERVAL_MS = 10_000;

/** Two nodes with the same data; the first one serves a watch that receives nothing more. */
async function silentWatch(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const nodes = [await store.serve(), await store.serve()];
  const { kv, clock } = clientWithClock(
    t,
    nodes.map(({ address }) => address),
  );
  await kv.set('k', '1');
  const events = kv.watch({ key: 'k' }, { fromRevision: '1' });
  await take(events, 1);
  const isWatched = ({ seen }: Scripted) => seen.some(({ path }) => path === '/watch');
  const [node, other] = isWatched(nodes[0]!) ? [nodes[0]!, nodes[1]!] : [nodes[1]!, nodes[0]!];
  return { store, clock, kv, events, node, other, next: take(events, 1) };
}

test.serial('a watch leaves a node that hangs long before its connection counts as dead', async (t) => {
  const { store, clock, events, node, other, next } = await silentWatch(t);
  node.script(hung);
  const arrived = node.arrived(node.seen.length + 1);
  clock.tick(PROBE_INTERVAL_MS);
  await arrived;
  clock.tick(QUICK.attemptTimeoutMs);
  t.timeout(20_000, 'it did not connect again');
  while (store.watches.length < 2) await new Promise(setImmediate);
  await clientOf(t, other.address).set('k', '2');
  t.like((await next)[0], { value: '2' });
  t.is(other.seen.filter(({ path }) => path === '/watch').length, 1);
  await events.return?.();
});

for (const [name, answer] of Object.entries({
  'that it lives': ok({}),
  'too many requests': problem('rate-limited'),
  'what a proxy says': raw(502, ''),
  nothing: broken,
})) {
  tableTest.serial(`a watch without changes stays with a node that answers: ${name}`, async (t) => {
    const { store, clock, kv, events, node, next } = await silentWatch(t);
    node.script(answer, store.step);
    const arrived = node.arrived(node.seen.length + 1);
    clock.tick(PROBE_INTERVAL_MS);
    await arrived;
    t.is(node.seen.at(-1)!.path, '/livez');
    await kv.set('k', '2');
    t.like((await next)[0], { value: '2' });
    t.is(store.watches.length, 1);
    await events.return?.();
  });
}

test('a watch returns later changes', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  await kv.set('k', 'before');
  const events = kv.watch({ key: 'k' });
  const first = events.next();
  await node.arrived(3);
  const { revision } = await kv.set('k', 'v');
  const later = (writes: number) => String(Number(revision) + writes);
  await kv.set('other', 'v');
  await kv.delete('k');
  const at = (writes: number) => ({
    revision: later(writes),
    cursor: `scripted:${later(writes)}.1`,
    n: 1,
    of: 1,
  });
  t.deepEqual((await first).value, { type: 'put', key: 'k', value: 'v', ...at(0) });
  await kv.set('k', 'w', { ttlMs: 100 });
  await store.pass(500);
  const [deleted, put, expired] = await take(events, 3);
  t.deepEqual(deleted, { type: 'delete', key: 'k', ...at(2) });
  t.is(put!.type, 'put');
  t.deepEqual(expired, { type: 'delete', key: 'k', ...at(4), reason: 'expired' });
  await events.return?.();
});

test('a broken watch resumes after its last event, without gaps or duplicates', async (t) => {
  const store = await startProxiedNode(t);
  const nodes = await Promise.all([store.serve(), store.serve()]);
  const kv = clientOf(
    t,
    nodes.map(({ address }) => address),
  );
  const events = kv.watch({ prefix: 'k' }, { fromRevision: '1' });
  const written: string[] = [];
  const revisions: string[] = [];
  for (let i = 1; i <= 30; i += 1) {
    written.push((await kv.set(`k${i}`, 'v')).revision);
    if (i % 7 === 0) store.breakWatches();
    const [event] = await take(events, 1);
    revisions.push(event!.revision);
    if (i % 5 === 0) store.breakWatches();
  }
  t.deepEqual(revisions, written);
  t.true(store.watches.length > 5);
  t.true(store.watches.slice(1).every(({ lastEventId }) => lastEventId !== undefined));
  await events.return?.();
});

test('a watch that breaks before its first event restarts from its beginning', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  await kv.set('k', '1');
  const events = kv.watch({ key: 'k' });
  const first = events.next();
  await node.arrived(3);
  store.breakWatches();
  const { revision } = await kv.set('k', '2');
  t.like((await first).value, { revision });
  await events.return?.();
});

test('fromRevision: history first; a compacted one rejects, with the oldest available revision', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  const written: string[] = [];
  for (const value of ['1', '2', '3']) written.push((await kv.set('k', value)).revision);
  const fromRevision = written[1]!;
  const events = kv.watch({ key: 'k' }, { fromRevision });
  t.deepEqual(
    (await take(events, 2)).map(({ revision }) => revision),
    written.slice(1),
  );
  await events.return?.();
  await store.compact();
  const error = await errorOf(t, kv.watch({ key: 'k' }, { fromRevision }).next());
  t.true(error instanceof CompactedError && error.oldestRevision === written[2]);
});

/** The time without events after which a node reports progress. */
const PROGRESS_INTERVAL_MS = 15_000;

longTest('a watch without events keeps up with the history', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  const events = kv.watch({ key: 'quiet' }, { fromRevision: '1' });
  const first = events.next();
  while (store.watches.length === 0) await new Promise(setImmediate);
  for (let i = 0; i < 5; i += 1) await kv.set('busy', String(i));
  const next = store.service.revision() + 1;
  await store.pass(PROGRESS_INTERVAL_MS);
  await store.compact();
  // A round trip, after which the report of progress has been passed on.
  await kv.get('busy');
  store.endWatches();
  while (store.watches.length < 2) await new Promise(setImmediate);
  t.is(store.watches[1]!.lastEventId, `${next}.0`);
  const { revision } = await kv.set('quiet', 'v');
  t.like((await first).value, { revision });
  await events.return?.();
});

test('a signal ends a watch while it waits; so does close()', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const kv = clientOf(t, node.address);
  const stop = new AbortController();
  const reason = new Error('enough');
  const next = errorOf(t, kv.watch({ prefix: '' }, { signal: stop.signal }).next());
  await node.arrived(2);
  stop.abort(reason);
  const error = await next;
  t.true(error instanceof AbortedError);
  t.is(error.cause, reason);
  const other = errorOf(t, kv.watch({ prefix: '' }).next());
  await node.arrived(4);
  await kv.close();
  t.true((await other) instanceof ClosedError);
});

test('return() ends a watch that waits for an event', async (t) => {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const events = clientOf(t, node.address).watch({ key: 'k' }, { fromRevision: '1' });
  const next = events.next();
  while (store.watches.length === 0) await new Promise(setImmediate);
  t.timeout(20_000, 'it still waits');
  t.deepEqual(await events.return?.(), { done: true, value: undefined });
  t.deepEqual(await next, { done: true, value: undefined });
});

test('in a namespace, with a codec', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = new KVClient({ endpoints: node.address, codec: codecs.json<{ n: number }>() });
  t.teardown(() => kv.close());
  const users = kv.namespace('users/');
  const events = users.watch({ prefix: '' }, { fromRevision: '1' });
  await kv.set('other', { n: 0 });
  await users.set('ada', { n: 1 });
  const [event] = await take(events, 1);
  t.is(event!.key, 'ada');
  t.deepEqual(event!.type === 'put' ? event!.value : undefined, { n: 1 });
  await events.return?.();
});

test('a refused watch rejects; one that finds no node times out', async (t) => {
  const node = await scripted(t, problem('forbidden'));
  const { kv } = clientWithStoppedClock(t, node.address, { timeoutMs: 50 });
  t.is((await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next())).code, 'forbidden');
  node.script(problem('no-leader'));
  t.is((await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next())).code, 'no-leader');
});

test('a response that is not a stream: the watch rejects', async (t) => {
  const node = await scripted(t, raw(200, '<html></html>'));
  const { kv } = clientWithStoppedClock(t, node.address, { timeoutMs: 50 });
  t.is((await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next())).code, 'bad-response');
});

longTest('a watch leaves no connection behind that switched to another protocol', async (t) => {
  const ends: Promise<unknown>[] = [];
  const node = await scripted(t, (response, seen, socket) => {
    ends.push(once(socket, 'close'));
    switched(response, seen, socket);
  });
  const { kv } = clientWithStoppedClock(t, node.address, { timeoutMs: 50 });
  t.is((await errorOf(t, kv.watch({ key: 'k' }, { fromRevision: '1' }).next())).code, 'unavailable');
  await Promise.all(ends);
  t.true(ends.length > 0);
});

longTest('a watch that gets a Retry-After tries another node at once, or gives up in time', async (t) => {
  const store = await startProxiedNode(t);
  const busy = await store.serve(problem('shutting-down', { retryAfter: 3600 }));
  const node = await store.serve();
  await clientOf(t, node.address).set('k', 'v');
  // Either node may be tried first.
  for (const addresses of [
    [busy.address, node.address],
    [node.address, busy.address],
  ]) {
    const kv = clientOf(t, addresses);
    for (let i = 0; i < 2; i += 1) {
      const events = kv.watch({ key: 'k' }, { fromRevision: '1' });
      t.is((await take(events, 1))[0]!.key, 'k');
      await events.return?.();
    }
  }
  t.true(busy.seen.length > 0);
  const alone = clientOf(t, busy.address).watch({ key: 'k' }, { fromRevision: '1' });
  t.is((await errorOf(t, alone.next())).code, 'shutting-down');
});

test('arguments of a watch', (t) => {
  const kv = clientOf(t, 'localhost:1');
  for (const what of [{}, { key: 'a', prefix: 'b' }, { key: '' }, { keys: 'a' }]) {
    t.throws(() => kv.watch(what as { key: string }), { code: 'invalid-argument' });
  }
  t.throws(() => kv.watch({ key: 'k' }, { fromRevision: 'x' }), { code: 'invalid-argument' });
});

longTest.serial('an event may contain the largest value in its longest encoding', async (t) => {
  const value = '\u0001'.repeat(12 << 20);
  const event = `event: put\nid: 7.1\ndata: ${JSON.stringify({ key: 'k', value, revision: '7' })}\n\n`;
  const node = await scripted(t, (response) => {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.write(event);
  });
  const kv = clientOf(t, node.address);
  for await (const change of kv.watch({ key: 'k' }, { fromRevision: '7' })) {
    t.true(change.type === 'put' && change.value === value);
    break;
  }
});

/** The watches of a client on one connection. */

import { createHash } from 'node:crypto';
import { request } from 'node:http';
import test, { type ExecutionContext } from 'ava';
import type { KVClient, WatchEvent } from 'quorumkv-client';
import { STREAM_CHANGES_MAX } from '../../api/watch-stream.js';
import { UNREAD_CHARS_MAX } from '../../client/calls/streams/subscription.js';
import { Random } from '../../apps/testing/random.js';
import { gatewayFor } from '../apps/gateway/fake-node.js';
import { waitFor } from '../support/wait-for.js';
import { startNode, userAdmin } from '../server/http/harness.js';
import { bySize, longTest } from '../support/size.js';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';
import { ok, problem, scripted, type Step } from './scripted-server.js';
import { clientWithStoppedClock } from './stopped-clock.js';

const FROM_START = { fromRevision: '1' };

async function nextValue(events: AsyncIterator<WatchEvent>): Promise<string | undefined> {
  const next = await events.next();
  return next.done !== true && next.value.type === 'put' ? next.value.value : undefined;
}

/** Watches of the keys k0, k1, …, which have all delivered their first event. */
async function openWatches(t: ExecutionContext, kv: KVClient, count: number) {
  const keys = Array.from({ length: count }, (_, at) => `k${at}`);
  await Promise.all(keys.map((key) => kv.set(key, key)));
  const watches = keys.map((key) => kv.watch({ key }, FROM_START));
  t.deepEqual(await Promise.all(watches.map(nextValue)), keys);
  return watches;
}

async function connect(t: ExecutionContext) {
  const store = await startProxiedNode(t);
  const node = await store.serve();
  const watchCount = (count: number) =>
    waitFor(`${count} watches`, () => [...store.service.openWatches()].length === count);
  return { store, node, watchCount, kv: clientOf(t, node.address, { autoPipeline: true }) };
}

test('watches share a connection, leave it one by one, and the last one closes it', async (t) => {
  const { store, node, kv, watchCount } = await connect(t);
  const [first, second, ...others] = await openWatches(t, kv, STREAM_CHANGES_MAX + 10);
  t.is(store.watches.length, 1);
  t.is(node.seen.filter(({ path }) => path === '/watch/stream').length, 2);
  await Promise.all([first!, ...others].map(async (events) => events.return?.()));
  await watchCount(1);
  await kv.set('k1', 'still');
  t.is(await nextValue(second!), 'still');
  await second!.return?.();
  await watchCount(0);
  t.is(store.watches.length, 1);
});

test('a refused watch does not concern the others, whether it is the first or joins', async (t) => {
  const { store, kv } = await connect(t);
  await kv.set('k', 'old');
  const { revision } = await kv.set('k', 'new');
  await store.compact();
  const refused = () => errorOf(t, kv.watch({ key: 'k' }, FROM_START).next());
  const errors = [refused()];
  const events = kv.watch({ key: 'k' }, { fromRevision: revision });
  t.is(await nextValue(events), 'new');
  errors.push(refused());
  for (const error of errors) t.like(await error, { code: 'revision-compacted', oldestRevision: revision });
  await kv.set('k', 'later');
  t.is(await nextValue(events), 'later');
});

test('a quiet watch survives a compaction, although others come and go', async (t) => {
  const { store, kv } = await connect(t);
  const [quiet] = await openWatches(t, kv, 1);
  await kv.set('busy', '1');
  const { revision } = await kv.set('busy', '2');
  await store.compact();
  const other = kv.watch({ key: 'busy' }, { fromRevision: revision });
  t.is(await nextValue(other), '2');
  await other.return?.();
  await kv.set('k0', 'woken');
  t.is(await nextValue(quiet!), 'woken');
});

longTest('a slow consumer leaves the stream, holds up nobody, and misses nothing', async (t) => {
  const { store, kv, watchCount } = await connect(t);
  const [slow, quick] = await openWatches(t, kv, 2);
  const values = Array.from({ length: 12 }, (_, at) => String(at).padEnd(UNREAD_CHARS_MAX / 4, '.'));
  for (const value of values) {
    await kv.set('k0', value);
    await kv.set('k1', 'tick');
    t.is(await nextValue(quick!), 'tick');
  }
  await watchCount(1);
  for (const value of values) t.true((await nextValue(slow!)) === value);
  t.is(store.watches.length, 1);
});

longTest('watches that come and go on a breaking connection neither skip nor repeat', async (t) => {
  const { store, kv } = await connect(t);
  const random = new Random(1);
  const written: string[] = [];
  const readers: Promise<void>[] = [];
  const read = async (from: number, count: number): Promise<void> => {
    const seen: string[] = [];
    for await (const { revision } of kv.watch({ prefix: 'k' }, { fromRevision: written[from]! }))
      if (seen.push(revision) === count) break;
    await allWritten;
    t.deepEqual(seen, written.slice(from, from + count));
  };
  const WRITES = bySize({ short: 25, long: 80 });
  const allWritten = (async () => {
    while (written.length < WRITES) {
      written.push((await kv.set(`k${written.length % 3}`, 'v')).revision);
      const from = random.integer(0, written.length - 1);
      readers.push(read(from, random.integer(1, WRITES - from)));
      if (random.chance(0.1)) store.breakWatches();
    }
  })();
  await allWritten;
  await Promise.all(readers);
});

test('without the id of a stream, each watch has its own connection', async (t) => {
  const { port } = await startNode(t, { limits: { requestTimeoutMs: 60_000 } });
  const withoutStreamId: Step = (response, { method, path, query, headers, bytes }) => {
    request({ port, host: '127.0.0.1', method, path: `${path}?${query.toString()}`, headers }, (answer) => {
      const { 'kv-stream': _id, 'kv-leader': _leader, 'kv-members': _members, ...rest } = answer.headers;
      answer.pipe(response.writeHead(answer.statusCode!, rest));
      response.on('close', () => answer.destroy());
    }).end(bytes);
  };
  const node = await scripted(t, withoutStreamId);
  node.scriptSessions(withoutStreamId);
  await openWatches(t, clientOf(t, node.address), 5);
  t.deepEqual(
    node.seen.map(({ path }) => path).filter((path) => path.startsWith('/watch')),
    Array.from({ length: 5 }, () => '/watch'),
  );
});

for (const [name, answer] of Object.entries({
  'reaches another node': ok({ accepted: false, refused: [] }),
  'is refused once': problem('rate-limited'),
}))
  test(`a watch starts although its request to join ${name}`, async (t) => {
    const { store, node, kv } = await connect(t);
    let failuresLeft = name === 'is refused once' ? 1 : Infinity;
    node.script((response, seen, socket) => {
      const fails = seen.path === '/watch/stream' && (failuresLeft -= 1) >= 0;
      (fails ? answer : store.step)(response, seen, socket);
    });
    await openWatches(t, kv, 5);
    t.is(store.watches.length, failuresLeft === Infinity ? 5 : 1);
  });

test('a watch joins a stream whose last change was refused, without waiting for its pause', async (t) => {
  const { store, node } = await connect(t);
  const { kv } = clientWithStoppedClock(t, node.address);
  await openWatches(t, kv, 1);
  let failuresLeft = 1;
  node.script((response, seen, socket) => {
    const fails = seen.path === '/watch/stream' && (failuresLeft -= 1) >= 0;
    (fails ? problem('rate-limited') : store.step)(response, seen, socket);
  });
  t.is(await nextValue(kv.watch({ key: 'k0' }, FROM_START)), 'k0');
  t.is(store.watches.length, 1);
});

test('a gateway passes the changes of a stream to the node that has it', async (t) => {
  const stores = [await startProxiedNode(t), await startProxiedNode(t)];
  for (const store of stores) await store.put('k', 'v');
  const addresses = await Promise.all(stores.map(async (store) => (await store.serve()).address));
  const kv = clientOf(t, await gatewayFor(t, addresses));
  for (let count = 0; count < 5; count += 1) t.is(await nextValue(kv.watch({ key: 'k' }, FROM_START)), 'v');
  t.is(stores.flatMap(({ watches }) => watches).length, 1);
});

longTest('each watch of a stream needs its rights, and only its owner can change the stream', async (t) => {
  const { url, service } = await startNode(t, { auth: { peerSecret: 'peers-0123456789' } });
  const [admin, requester] = [userAdmin(service), { service, by: {} }];
  const tokenOf = (name: string): string => `${name}-0123456789`;
  const digestOf = (name: string): string => createHash('sha256').update(tokenOf(name)).digest('hex');
  await admin.addAdmin(requester, 'root', digestOf('root'));
  await admin.changeRole(requester, 'app', { rules: [{ prefix: 'app/', right: 'read' }] });
  for (const name of ['ann', 'bob']) {
    await admin.changeUser(requester, name, { roles: ['app'] });
    await admin.addToken(requester, name, digestOf(name));
  }
  await admin.require(requester, true);
  for (const key of ['secret', 'app/a']) await service.put(key, key);

  const kv = clientOf(t, url, { auth: { token: tokenOf('ann') } });
  const first = kv.watch({ key: 'app/a' }, FROM_START);
  t.is(await nextValue(first), 'app/a');
  t.is((await errorOf(t, kv.watch({ key: 'secret' }, FROM_START).next())).code, 'forbidden');
  const joined = kv.watch({ prefix: '' }, FROM_START);
  t.is(await nextValue(joined), 'app/a');

  const as = (name: string) => ({ authorization: `Bearer ${tokenOf(name)}` });
  const stream = await fetch(`${url}/watch?key=app/a`, { headers: as('ann') });
  t.teardown(() => stream.body?.cancel().catch(() => undefined));
  const body = JSON.stringify({ add: [{ id: 1, key: 'app/b' }] });
  for (const name of ['bob', 'root', 'ann']) {
    const path = `/watch/stream?id=${stream.headers.get('kv-stream')}`;
    const answer = await fetch(url + path, { method: 'POST', headers: as(name), body });
    t.deepEqual(await answer.json(), { accepted: name === 'ann', refused: [] }, name);
  }

  await admin.changeUser(requester, 'ann', { roles: [] });
  await service.put('app/a', 'too late');
  for (const events of [first, joined]) t.is((await errorOf(t, events.next())).code, 'forbidden');

  const ofBob = await fetch(`${url}/watch?key=app/a`, { headers: as('bob') });
  t.teardown(() => ofBob.body?.cancel().catch(() => undefined));
  // The node lags, and learns of the deletion only if it catches up.
  const catchUp = service.catchUp.bind(service);
  service.catchUp = async (timeoutMs) => {
    service.catchUp = catchUp;
    await admin.deleteUser(requester, 'bob');
    return catchUp(timeoutMs);
  };
  const path = `/watch/stream?id=${ofBob.headers.get('kv-stream')}`;
  t.is((await fetch(url + path, { method: 'POST', headers: as('bob'), body })).status, 401);
});

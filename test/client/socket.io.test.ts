/** The adapter, between real servers and clients of Socket.IO. */

import { once, type EventEmitter } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Writable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { codecs, type KVClient } from 'quorumkv-client';
import { createAdapter, type SocketIoAdapterOptions } from 'quorumkv-client/socket.io';
import { Server } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { PATHS } from '../../api/paths.js';
import { ServiceError } from '../../api/service-error.js';
import { encodeMessage } from '../../client/adapters/socket.io/codec.js';
import { TYPES } from '../../client/adapters/socket.io/messages.js';
import { Requests } from '../../client/adapters/socket.io/requests.js';
import { waitFor } from '../support/wait-for.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { startProxiedNode, VALUE_BYTES_MAX, type ProxiedNode } from './proxied-node.js';
import { refusing } from './scripted-server.js';

const receive = (socket: Socket, event: string) =>
  new Promise<unknown>((resolve) => socket.once(event, resolve));

/** Its browser has begun to connect. */
async function listen(
  t: ExecutionContext,
  kv: KVClient,
  options: SocketIoAdapterOptions = { heartbeatMs: '1m' },
) {
  const errors: unknown[] = [];
  const http = createServer().listen(0, '127.0.0.1');
  const io = new Server(http, {
    adapter: createAdapter(kv, { ...options, onError: (error) => errors.push(error) }),
  });
  await once(http, 'listening');
  const browser = connect(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
    transports: ['websocket'],
  });
  t.teardown(() => (browser.close(), io.close()));
  return { io, kv, browser, errors };
}

async function startInstance(t: ExecutionContext, address: string, options?: SocketIoAdapterOptions) {
  const instance = await listen(t, clientOf(t, address, { autoPipeline: true }), options);
  await receive(instance.browser, 'connect');
  return { address, ...instance };
}

/** The requests of this client reach the node only after `release`. */
async function createHeldClient(t: ExecutionContext, node: ProxiedNode) {
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const { address } = await node.serve((...request) => void released.then(() => node.step(...request)));
  return { kv: clientOf(t, address), release };
}

const whenServers = (io: Server, count: number) =>
  waitFor(`${count} servers`, async () => (await io.sockets.adapter.serverCount()) === count);

async function setUp(t: ExecutionContext, options?: SocketIoAdapterOptions) {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const [a, b] = await Promise.all([startInstance(t, address, options), startInstance(t, address, options)]);
  await Promise.all([whenServers(a.io, 2), whenServers(b.io, 2)]);
  return { node, a, b };
}

test('rooms, bytes, acknowledgements and requests reach the other server', async (t) => {
  const { node, a, b } = await setUp(t);
  const seen: unknown[] = [];
  b.browser.onAny((event) => seen.push(event));
  a.io.of('/other').emit('other namespace');
  a.io.in(b.browser.id!).socketsJoin('room');
  a.io.except('room').emit('other room');
  const user = { secret: 1, toJSON: () => 'Ada' };
  a.io.to('room').emit('data', [Buffer.of(255), Uint8Array.of(1, 2).subarray(1), '\0bAA==', user]);
  t.deepEqual(await receive(b.browser, 'data'), [Buffer.of(255), Buffer.of(2), '\0bAA==', 'Ada']);
  t.deepEqual(seen, ['data']);

  const ids = [a.browser.id, b.browser.id];
  for (const { browser } of [a, b]) browser.on('who', (answer: (id: unknown) => void) => answer(browser.id));
  t.deepEqual(new Set((await a.io.timeout(60_000).emitWithAck('who')) as unknown[]), new Set(ids));
  t.deepEqual(
    (await a.io.timeout(60_000).fetchSockets()).map(({ id }) => id),
    ids,
  );
  t.deepEqual(
    await (a.io.sockets.adapter as unknown as { allRooms(): Promise<unknown> }).allRooms(),
    new Set([...ids, 'room']),
  );
  a.io.serverSideEmit('hello', 1);
  t.is(await new Promise((resolve) => b.io.on('hello', resolve)), 1);

  await b.io.close();
  await whenServers(a.io, 1);
  await a.io.close();
  t.deepEqual([...a.errors, ...b.errors, ...(await node.entries())], []);
});

longTest('broadcasts keep their order through broken connections', async (t) => {
  const { node, a, b } = await setUp(t);
  const numbers = Array.from({ length: 60 }, (_, at) => at);
  const got = [a, b].map(({ browser }) => {
    const seen: number[] = [];
    browser.on('n', (n: number) => seen.push(n));
    return receive(browser, 'end').then(() => seen);
  });
  for (const n of numbers) {
    a.io.emit('n', n);
    if (n % 20 === 0) await receive(b.browser, 'n').then(() => node.breakWatches());
  }
  a.io.emit('end');
  t.deepEqual(await Promise.all(got), [numbers, numbers]);
  t.deepEqual(a.errors, []);
});

longTest('broadcasts as large as a value, and larger ones, arrive whole and in order', async (t) => {
  const { a, b } = await setUp(t);
  const file = Buffer.alloc(Math.floor(VALUE_BYTES_MAX * 0.8), 200);
  a.io.emit('file', file);
  t.deepEqual(await receive(b.browser, 'file'), file);
  const large = [Buffer.alloc(3 * VALUE_BYTES_MAX, 7), 'é'.repeat(VALUE_BYTES_MAX)];
  const events: unknown[] = [];
  b.browser.onAny((event) => events.push(event));
  a.io.emit('large', large);
  a.io.emit('small');
  const [received] = await Promise.all([receive(b.browser, 'large'), receive(b.browser, 'small')]);
  t.true(isDeepStrictEqual(received, large));
  t.deepEqual([events, a.errors], [['large', 'small'], []]);
});

longTest('a message that the cluster refuses is reported, and the local sockets get it', async (t) => {
  const { a } = await setUp(t);
  await a.kv.close();
  a.io.emit('x');
  await receive(a.browser, 'x');
  await waitFor('the error', () => a.errors.length > 0);
  t.like(a.errors[0], { code: 'closed' });
});

longTest('local sockets are served at the call, by the rooms that they have then', async (t) => {
  const { a } = await setUp(t);
  const socket = a.io.sockets.sockets.get(a.browser.id!)!;
  const seen: unknown[] = [];
  a.browser.onAny((event) => seen.push(event));
  void socket.join('old');
  a.io.to('old').emit('before leaving');
  void socket.leave('old');
  a.io.to('new').emit('before joining');
  a.io.socketsJoin('new');
  a.io.to('new').emit('after joining');
  socket.emit('direct');
  a.io.emit('end');
  await receive(a.browser, 'end');
  t.deepEqual(seen, ['before leaving', 'after joining', 'direct', 'end']);
});

longTest(
  'a request in a new namespace reaches the servers that have it, and waits for no other',
  async (t) => {
    const { a, b } = await setUp(t);
    b.io.of('/new').on('name', (answer: (name: string) => void) => answer('b'));
    const browser = b.browser.io.socket('/new');
    t.teardown(() => void browser.close());
    await receive(browser, 'connect');
    t.like(await a.io.of('/new').timeout(60_000).fetchSockets(), [{ id: browser.id }]);
    t.deepEqual(await a.io.of('/new').serverSideEmitWithAck('name'), ['b']);
    t.deepEqual(await a.io.of('/only-a').timeout(60_000).fetchSockets(), []);
    t.deepEqual(await a.io.of('/only-a').timeout(60_000).emitWithAck('anybody'), []);
    t.deepEqual(await a.io.of('/only-a').serverSideEmitWithAck('name'), []);
  },
);

longTest('a local broadcast with acknowledgements waits for no other server', async (t) => {
  const { a } = await setUp(t);
  a.browser.on('who', (answer: (name: string) => void) => answer('a'));
  t.deepEqual(await a.io.local.timeout(60_000).emitWithAck('who'), ['a']);
});

longTest('requests to a crashed server succeed without it within their default timeout', async (t) => {
  const { node, a, b } = await setUp(t, {});
  a.browser.on('who', (answer: (name: string) => void) => answer('a'));
  await b.kv.close();
  const requests = Promise.all([
    a.io.timeout(60_000).fetchSockets(),
    a.io.timeout(60_000).emitWithAck('who'),
  ]);
  // The timeout of 5 s passes on the clock of the node, so that a busy machine does not matter.
  await node.pass(4900);
  t.like(await requests, [[{ id: a.browser.id }], ['a']]);
});

longTest('fetchSockets returns sockets whose data exceed the size of a value', async (t) => {
  const { a, b } = await setUp(t);
  const data = 'x'.repeat(3 * VALUE_BYTES_MAX);
  b.io.sockets.sockets.get(b.browser.id!)!.data = data;
  const sockets = await a.io.timeout(60_000).fetchSockets();
  t.true(sockets.length === 2 && sockets[1]!.data === data);
});

longTest('a server has one lease and one key, and its idle namespaces write nothing', async (t) => {
  const { node, a, b } = await setUp(t);
  // Its response comes behind the greetings of both servers.
  await a.io.timeout(60_000).fetchSockets();
  const before = await a.kv.set('mark', '');
  for (const { io } of [a, b]) for (let at = 0; at < 1000; at += 1) io.of(`/${at}`);
  const writes = a.kv.watch({ prefix: '' }, { fromRevision: before.revision });
  a.io.of('/999').serverSideEmit('last');
  const keys: string[] = [];
  for await (const { key } of writes) if (keys.push(key) === 2) break;
  t.deepEqual(keys, ['mark', 'socket.io/pubsub/all/999']);
  t.deepEqual([(await a.kv.leases.list()).length, (await node.entries()).size], [2, 3]);
});

longTest('the end of a lease does not drop a large message that is under way', async (t) => {
  const { a, b } = await setUp(t);
  const seen: unknown[] = [];
  for (const event of ['large', 'small']) b.io.on(event, () => seen.push(event));
  const channels = a.kv.namespace('socket.io/', { codec: codecs.bytes });
  const publish = (value: Uint8Array) => channels.publish('all/', value);
  const encode = (...packet: unknown[]) =>
    encodeMessage({ uid: 'c', nsp: '/', type: TYPES.serverEvent, data: { packet } });
  const [first, ...rest] = encode('large', Buffer.alloc(VALUE_BYTES_MAX));
  await channels.set('pubsub/servers/c', new Uint8Array());
  await whenServers(b.io, 3);
  for (const value of [first!, ...encode('small')]) await publish(value);
  await waitFor('the small message', () => seen.length === 1);
  await channels.delete('pubsub/servers/c');
  await whenServers(b.io, 2);
  for (const value of [...rest, ...encode('small')]) await publish(value);
  await waitFor('the second small message', () => seen.length > 1 && seen.at(-1) === 'small');
  t.deepEqual(seen, ['small', 'large', 'small']);
});

longTest('a server that closes lets its listeners ask who is left, and tell the others', async (t) => {
  const { a, b } = await setUp(t);
  const outcomes: unknown[] = [];
  const announce = async () =>
    a.io.emit(
      'left',
      (await a.io.fetchSockets()).map(({ id }) => id),
    );
  a.io.sockets.sockets.get(a.browser.id!)!.on('disconnect', () => {
    announce().then(
      () => outcomes.push('announced'),
      (error: unknown) => outcomes.push(error),
    );
  });
  const left = receive(b.browser, 'left');
  await a.io.close();
  await a.kv.close();
  t.deepEqual(outcomes, ['announced']);
  t.deepEqual(await left, [b.browser.id]);
});

longTest('a message that is lost while its server closes is reported', async (t) => {
  const { node, a, b } = await setUp(t);
  await b.io.close();
  node.service.failure = new ServiceError('forbidden', 'no longer');
  a.io.emit('last');
  await a.io.close();
  t.like(a.errors, [{ code: 'forbidden' }]);
});

longTest('a server whose key was deleted shows its presence again', async (t) => {
  const { node, a, b } = await setUp(t);
  await a.kv.deletePrefix('socket.io/');
  await waitFor('both keys are back', async () => (await node.entries()).size === 2);
  await whenServers(a.io, 2);
  t.like(await a.io.timeout(60_000).fetchSockets(), [{ id: a.browser.id }, { id: b.browser.id }]);
});

longTest(
  'a server that starts admits a socket only when it hears the others, and they can count it',
  async (t) => {
    const node = await startProxiedNode(t);
    const a = await startInstance(t, (await node.serve()).address);
    const { kv, release } = await createHeldClient(t, node);
    const b = await listen(t, kv);
    // The first packet of a browser asks for its namespace.
    b.io.engine.once('connection', (connection: EventEmitter) => connection.once('data', release));
    const welcome = receive(b.browser, 'welcome');
    await once(b.io, 'connection');
    a.io.emit('welcome', 'Ada');
    if (t.is((await node.entries()).size, 2)) t.is(await welcome, 'Ada');
  },
);

longTest('a server that starts shows its presence before its first message', async (t) => {
  const node = await startProxiedNode(t);
  const kv = clientOf(t, (await node.serve()).address);
  const writes = kv.watch({ prefix: 'socket.io/' });
  const io = new Server(createServer(), { adapter: createAdapter(kv) });
  t.teardown(() => io.close());
  io.serverSideEmit('hello');
  const { key } = (await writes.next()).value as { key: string };
  t.regex(key, /^socket.io\/pubsub\/servers\//);
});

test('a server that starts without a cluster serves its own sockets', async (t) => {
  const { io, browser, errors } = await listen(t, clientOf(t, await refusing(), { timeoutMs: 50 }));
  await receive(browser, 'connect');
  io.emit('local', 1);
  t.is(await receive(browser, 'local'), 1);
  t.not(errors.length, 0);
});

longTest('a request reaches a new server although the watch of the asker has not shown it', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const streams: Writable[] = [];
  const lagging = await node.serve((response, seen, socket) => {
    if (seen.path === PATHS.watch && seen.method === 'GET') streams.push(socket);
    node.step(response, seen, socket);
  });
  const first = await startInstance(t, address);
  const asker = await startInstance(t, lagging.address);
  for (const stream of streams) stream.cork();
  const last = await startInstance(t, address);
  for (const { browser } of [first, asker, last]) browser.on('who', (answer: (n: 1) => void) => answer(1));
  t.is(await asker.io.sockets.adapter.serverCount(), 2);
  const all = asker.io.timeout(60_000);
  const requests = Promise.all([all.fetchSockets(), all.emitWithAck('who')]);
  for (const stream of streams) stream.uncork();
  const [sockets, answers] = (await requests) as unknown[][];
  t.deepEqual([sockets!.length, answers], [3, [1, 1, 1]]);
});

longTest('a request keeps its place among the other calls', async (t) => {
  const { a, b } = await setUp(t);
  a.io.socketsJoin('room');
  const sockets = a.io.in('room').timeout(60_000).fetchSockets();
  a.io.socketsLeave('room');
  t.like(await sockets, [{ id: a.browser.id }, { id: b.browser.id }]);
});

test('a server that is alone finds its sockets without the cluster', async (t) => {
  const node = await startProxiedNode(t);
  const { io, kv } = await startInstance(t, (await node.serve()).address);
  await kv.close();
  t.is((await io.fetchSockets()).length, 1);
});

test('a request does not wait for a server that left while the servers were listed', (t) => {
  const requests = new Requests();
  const ends: unknown[] = [];
  const id = requests.add({ timeoutMs: 1, onResponse: () => undefined, onEnd: (error) => ends.push(error) });
  requests.forget('gone');
  requests.expect(id, ['gone']);
  t.deepEqual(ends, [undefined]);
});

test('init resolves when the other servers can count this one', async (t) => {
  const node = await startProxiedNode(t);
  const io = new Server(createServer(), {
    adapter: createAdapter(clientOf(t, (await node.serve()).address)),
  });
  t.teardown(() => io.close());
  await io.of('/').adapter.init();
  t.is((await node.entries()).size, 1);
});

longTest(
  'what a server emits before it acknowledges arrives first, and only the asker gets the answer',
  async (t) => {
    const { a, b } = await setUp(t);
    const c = await startInstance(t, a.address);
    await Promise.all([a, c].map(({ io }) => whenServers(io, 3)));
    for (const { io } of [a, b, c])
      io.on('report', (asker: string, answer: (asker: string) => void) => {
        for (let n = 0; n < 20; n += 1) io.serverSideEmit(`for ${asker}`);
        answer(asker);
      });
    const ask = async (io: Server, name: string) => {
      let heard = 0;
      io.on(`for ${name}`, () => (heard += 1));
      return [await io.serverSideEmitWithAck('report', name), heard];
    };
    t.deepEqual(await Promise.all([ask(a.io, 'a'), ask(c.io, 'c')]), [
      [['a', 'a'], 40],
      [['c', 'c'], 40],
    ]);
  },
);

test('a server that was counted as gone adds no acknowledgement to those of the others', (t) => {
  const requests = new Requests();
  const types: number[] = [];
  const id = requests.add({ timeoutMs: 1, onResponse: ({ type }) => types.push(type) });
  requests.expect(id, ['counted', 'late']);
  const count = { type: TYPES.clientCount, data: { clientCount: 1 } };
  requests.receive(id, 'counted', count);
  for (const uid of ['counted', 'late']) requests.forget(uid);
  requests.receive(id, 'late', count);
  for (const uid of ['counted', 'late'])
    requests.receive(id, uid, { type: TYPES.clientAck, data: { packet: 1 } });
  t.deepEqual(types, [TYPES.clientCount, TYPES.noNamespace, TYPES.clientAck]);
});

longTest('a server whose subscription has failed subscribes again', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  node.service.failure = new ServiceError('forbidden', 'not yet');
  const a = await startInstance(t, address);
  await waitFor('the error', () => a.errors.length > 0);
  await startInstance(t, address);
  await whenServers(a.io, 2);
  t.like(a.errors, [{ code: 'forbidden' }]);
});

test('connectionStateRecovery is refused', async (t) => {
  const adapter = createAdapter(clientOf(t, 'localhost:1'));
  t.throws(() => new Server({ adapter, connectionStateRecovery: {} }), { message: /remove that option/ });
  const off = { adapter, connectionStateRecovery: false as unknown as object };
  await t.notThrowsAsync(async () => new Server(createServer(), off).close());
});

test('a release of Socket.IO without the private members that the adapter uses is refused', (t) => {
  const adapter = createAdapter(clientOf(t, 'localhost:1'));
  const refusal = { code: 'invalid-argument', message: /does not support this version of Socket\.IO/ };
  const recovering = new Server({ connectionStateRecovery: {} });
  Object.defineProperty(recovering, '_opts', { value: undefined });
  t.throws(() => recovering.adapter(adapter), refusal);
  const other = new Server();
  Object.defineProperty(other.sockets, '_onServerSideEmit', { value: undefined });
  t.throws(() => other.adapter(adapter), refusal);
});

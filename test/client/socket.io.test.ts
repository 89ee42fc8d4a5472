/** The adapter, between real servers and clients of Socket.IO. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { createAdapter } from 'quorumkv-client/socket.io';
import { Server } from 'socket.io';
import { io as connect, type Socket } from 'socket.io-client';
import { ServiceError } from '../../api/service-error.js';
import { waitFor } from '../integration/wait-for.js';
import { clientOf } from './helpers.js';
import { startProxiedNode, VALUE_BYTES_MAX } from './proxied-node.js';

const receive = (socket: Socket, event: string) =>
  new Promise<unknown>((resolve) => socket.once(event, resolve));

async function startInstance(t: ExecutionContext, address: string) {
  const errors: unknown[] = [];
  const kv = clientOf(t, address, { autoPipeline: true });
  const http = createServer().listen(0, '127.0.0.1');
  const io = new Server(http, {
    adapter: createAdapter(kv, { heartbeatMs: '1h', onError: (error) => errors.push(error) }),
  });
  await once(http, 'listening');
  const browser = connect(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
    transports: ['websocket'],
  });
  t.teardown(() => (browser.close(), io.close()));
  await receive(browser, 'connect');
  return { io, browser, errors };
}

const whenServers = (io: Server, count: number) =>
  waitFor(`${count} servers`, async () => (await io.sockets.adapter.serverCount()) === count);

async function setUp(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  const [a, b] = await Promise.all([startInstance(t, address), startInstance(t, address)]);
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
  a.io.serverSideEmit('hello', 1);
  t.is(await new Promise((resolve) => b.io.on('hello', resolve)), 1);

  await b.io.close();
  await whenServers(a.io, 1);
  t.deepEqual([...a.errors, ...b.errors, ...(await node.entries())], []);
});

test('broadcasts keep their order through broken connections, and a refused one is reported', async (t) => {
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
  const file = Buffer.alloc(Math.floor(VALUE_BYTES_MAX * 0.8), 200);
  a.io.emit('file', file);
  t.deepEqual(await receive(b.browser, 'file'), file);
  a.io.emit('large', 'x'.repeat(VALUE_BYTES_MAX));
  await receive(a.browser, 'large');
  t.like(a.errors, [{ code: 'too-large' }]);
});

test('a server whose subscription has failed subscribes again', async (t) => {
  const node = await startProxiedNode(t);
  const { address } = await node.serve();
  node.service.failure = new ServiceError('forbidden', 'not yet');
  const a = await startInstance(t, address);
  await waitFor('the error', () => a.errors.length > 0);
  await startInstance(t, address);
  await whenServers(a.io, 2);
  t.like(a.errors, [{ code: 'forbidden' }]);
});

test('connectionStateRecovery is refused', (t) => {
  const adapter = createAdapter(clientOf(t, 'localhost:1'));
  t.throws(() => new Server({ adapter, connectionStateRecovery: {} }), { message: /remove that option/ });
});

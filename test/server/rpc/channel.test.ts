import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { LOOPBACK_HOST, freePort } from '../../../scripts/launcher/loopback.js';
import type { Channel } from '../../../server/rpc/connection/channel.js';
import { createRpcServer, withAttachment } from '../../../server/rpc/connection/rpc-server.js';
import type { Methods } from '../../../server/rpc/connection/rpc-server.js';
import { ChannelError, outcomeOf, RpcError } from '../../../server/rpc/connection/errors.js';
import { RPC_PROTOCOL } from '../../../server/rpc/connection/upgrade.js';
import { type Credentials, NO_CREDENTIALS } from '../../../server/common/credentials.js';
import { connectChannel } from '../../../server/rpc/connection/upgrade.js';
import type { ConnectOptions } from '../../../server/rpc/connection/upgrade.js';
import { WAIT_MS } from '../../support/wait-for.js';
import { type Served, frameOf, recorder, rejection, serve, silent, until } from './fixtures.js';
import { longTest } from '../../support/size.js';

function open(
  address: string,
  options: Partial<ConnectOptions> = {},
  methods: Methods = {},
): Promise<Channel> {
  return connectChannel(address, {
    server: createRpcServer(methods, silent),
    ...{ logger: silent, credentials: NO_CREDENTIALS, connectTimeoutMs: WAIT_MS },
    ...options,
  });
}

/** A connection that speaks the protocol by hand. */
function upgraded(t: ExecutionContext, { port }: Served): Socket {
  const socket = connect(port, LOOPBACK_HOST);
  t.teardown(() => socket.destroy());
  socket.write(`GET /rpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${RPC_PROTOCOL}\r\n\r\n`);
  return socket;
}

/** The address of a server that accepts connections, and neither reads nor writes anything then. */
async function muteServer(t: ExecutionContext): Promise<string> {
  const accepted: Duplex[] = [];
  const server = createServer();
  server.on('upgrade', (_request, socket) => {
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${RPC_PROTOCOL}\r\n\r\n`,
    );
    socket.on('error', () => undefined);
    socket.pause();
    accepted.push(socket);
  });
  await once(server.listen(await freePort(), LOOPBACK_HOST), 'listening');
  t.teardown(() => {
    for (const socket of accepted) socket.destroy();
    server.close();
  });
  return `${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}`;
}

test('both sides call each other on one connection', async (t) => {
  const served = await serve({
    back: async (params, { channel }) => channel?.request('own', { asked: params }, WAIT_MS),
  });
  t.teardown(served.close);
  const channel = await open(served.address, {}, { own: (params) => ({ got: params }) });
  t.deepEqual(await channel.request('back', { a: 'é€😀' }, WAIT_MS), { got: { asked: { a: 'é€😀' } } });
  channel.close('done');
});

test('64 pending calls are each answered, in one write and in order', async (t) => {
  const order: number[] = [];
  const served = await serve({
    echo: (params) => {
      order.push((params as { n: number }).n);
      return params;
    },
  });
  t.teardown(served.close);
  const channel = await open(served.address);
  const numbers = Array.from({ length: 64 }, (_, n) => n);
  const answered: number[] = [];
  const results = await Promise.all(
    numbers.map(async (n) => {
      const result = await channel.request('echo', { n }, WAIT_MS);
      answered.push(n);
      return result;
    }),
  );
  t.deepEqual(
    results,
    numbers.map((n) => ({ n })),
  );
  t.deepEqual(order, numbers);
  t.deepEqual(answered, numbers);
  channel.close('done');
});

test('a slow call does not delay later ones', async (t) => {
  let finish: (value: string) => void = () => undefined;
  const slow = new Promise<string>((resolve) => (finish = resolve));
  const served = await serve({ slow: () => slow, fast: () => 'fast' });
  t.teardown(served.close);
  const channel = await open(served.address);
  const waiting = channel.request('slow', {}, WAIT_MS);
  t.is(await channel.request('fast', {}, WAIT_MS), 'fast');
  finish('slow');
  t.is(await waiting, 'slow');
  channel.close('done');
});

test('errors of the other side have their code and data', async (t) => {
  const served = await serve({
    refuse: () => {
      throw new RpcError('no', -32003, { field: 'from' });
    },
  });
  t.teardown(served.close);
  const channel = await open(served.address);
  const refused = (await rejection(t, channel.request('refuse', {}, WAIT_MS))) as RpcError;
  t.true(refused instanceof RpcError);
  t.deepEqual([refused.code, refused.message, refused.data], [-32003, 'no', { field: 'from' }]);
  t.is(outcomeOf(refused), 'not-applied');
  const unknown = (await rejection(t, channel.request('unknown', {}, WAIT_MS))) as RpcError;
  t.is(unknown.code, -32601);
  channel.close('done');
});

test('pending calls of a broken connection are lost, later ones are never sent', async (t) => {
  const served = await serve({ never: () => new Promise(() => undefined) });
  t.teardown(served.close);
  const channel = await open(served.address);
  const calls = [1, 2, 3].map((n) => rejection(t, channel.request('never', { n }, WAIT_MS)));
  await until(() => served.sockets.some((socket) => socket.bytesRead > 150), 'the calls arrive');
  for (const socket of served.sockets) socket.destroy();
  for (const error of await Promise.all(calls)) {
    t.true(error instanceof ChannelError && error.fault === 'lost');
    t.is(outcomeOf(error), 'unknown');
  }
  t.is(typeof (await channel.closed), 'string');
  t.false(channel.isOpen());
  const later = await rejection(t, channel.request('never', {}, WAIT_MS));
  t.true(later instanceof ChannelError && later.fault === 'never-sent');
  t.is(outcomeOf(later), 'not-applied');
});

test('a call without an answer times out, and its late answer is ignored', async (t) => {
  let finish: () => void = () => undefined;
  const slow = new Promise<void>((resolve) => (finish = resolve));
  const served = await serve({ slow: () => slow, fast: () => 1 });
  t.teardown(served.close);
  const channel = await open(served.address);
  const error = await rejection(t, channel.request('slow', {}, 20));
  t.true(error instanceof ChannelError && error.fault === 'timed-out');
  t.is(outcomeOf(error), 'unknown');
  finish();
  t.is(await channel.request('fast', {}, WAIT_MS), 1);
  channel.close('done');
});

test('a frame above the limit is not sent; a received one closes the connection', async (t) => {
  const { logger, lines } = recorder();
  const served = await serve({ echo: (params) => params }, { frameBytesMax: 1000, logger });
  t.teardown(served.close);
  const careful = await open(served.address, { frameBytesMax: 1000 });
  const error = await rejection(t, careful.request('echo', { x: 'x'.repeat(1000) }, WAIT_MS));
  t.true(error instanceof ChannelError && error.fault === 'never-sent');
  t.deepEqual(await careful.request('echo', { x: 1 }, WAIT_MS), { x: 1 });
  careful.close('done');

  const careless = await open(served.address);
  const lost = await rejection(t, careless.request('echo', { x: 'x'.repeat(1000) }, WAIT_MS));
  t.true(lost instanceof ChannelError && lost.fault === 'lost');
  t.is(lines.filter(({ level }) => level === 'warn').length, 1);
});

longTest('the queue for a peer that does not read is limited', async (t) => {
  const channel = await open(await muteServer(t), {
    queueBytesMax: 1024 * 1024,
    keepaliveTimeoutMs: WAIT_MS,
  });
  const faults: string[] = [];
  const text = 'x'.repeat(64 * 1024);
  const calls: Promise<void>[] = [];
  // The kernel takes some megabytes; far less than these 64.
  for (let n = 0; n < 1024; n += 1) {
    calls.push(
      channel.request('echo', { text }, WAIT_MS).then(
        () => undefined,
        (error: unknown) => void faults.push(error instanceof ChannelError ? error.fault : 'other'),
      ),
    );
    await new Promise((resolve) => setImmediate(resolve));
  }
  t.true(faults.length > 512, `${faults.length} dropped`);
  t.true(faults.every((fault) => fault === 'never-sent'));
  channel.close('done');
  await Promise.all(calls);
  t.is(faults.length, 1024);
});

test('pending calls are limited on both sides', async (t) => {
  const served = await serve({ never: () => new Promise(() => undefined) }, { inboundCallsMax: 2 });
  t.teardown(served.close);
  const channel = await open(served.address, { pendingCallsMax: 3 });
  const first = [1, 2].map((n) => rejection(t, channel.request('never', { n }, WAIT_MS)));
  const third = (await rejection(t, channel.request('never', {}, WAIT_MS))) as RpcError;
  t.deepEqual([third.code, third.data], [-32010, { code: 'overloaded', outcome: 'not-applied' }]);
  const more = [3, 4].map((n) => rejection(t, channel.request('never', { n }, WAIT_MS)));
  const fourth = await more[1];
  t.true(fourth instanceof ChannelError && fourth.fault === 'never-sent');
  channel.close('done');
  await Promise.all([...first, ...more]);
});

test('the connection to a silent peer is closed', async (t) => {
  const channel = await open(await muteServer(t), { keepaliveTimeoutMs: 60 });
  const error = await rejection(t, channel.request('x', {}, WAIT_MS));
  t.true(error instanceof ChannelError && error.fault === 'lost');
  t.regex(await channel.closed, /nothing received for 60 ms/);
});

test('an idle connection to a working peer is kept by its pings', async (t) => {
  const served = await serve({ echo: (params) => params });
  t.teardown(served.close);
  let pings = 0;
  const channel = await open(served.address, { keepaliveTimeoutMs: 150 });
  served.sockets[0]?.on('data', () => (pings += 1));
  await until(() => pings > 5, 'more than the keepalive timeout passes');
  t.true(channel.isOpen());
  t.deepEqual(await channel.request('echo', { a: 1 }, WAIT_MS), { a: 1 });
  channel.close('done');
});

test('a peer that is sending a large frame hears that this side is alive', async (t) => {
  const served = await serve({}, { keepaliveTimeoutMs: 60 });
  t.teardown(served.close);
  const socket = upgraded(t, served);
  let heard = '';
  socket.on('data', (chunk) => (heard += chunk.toString('latin1')));
  const frame = frameOf('x'.repeat(1_000_000));
  let sent = 0;
  const sending = setInterval(() => {
    socket.write(frame.subarray(sent, sent + 100));
    sent += 100;
  }, 5);
  t.teardown(() => clearInterval(sending));
  await until(() => heard.split('rpc.ping').length > 5, 'pings arrive');
  t.true(sent < frame.length);
});

test('invalid JSON-RPC is answered with an error, and the connection continues', async (t) => {
  const served = await serve({ echo: (params) => params });
  t.teardown(served.close);
  const socket = upgraded(t, served);
  const frame = (text: string | Buffer): void => void socket.write(frameOf(text));
  let heard = '';
  socket.on('data', (chunk) => (heard += chunk.toString('latin1')));
  frame('nonsense');
  frame(Buffer.from([0xff]));
  frame('null');
  frame('{"jsonrpc":"2.0","id":99,"result":1}');
  frame('{"error":null}');
  frame('[{"jsonrpc":"2.0","id":6,"method":"echo","params":[1]}]');
  frame('{"jsonrpc":"2.0","id":7,"method":"echo","params":[1]}');
  await until(() => heard.includes('"id":7'), 'the last one is answered');
  t.is(heard.split('-32700').length - 1, 2);
  t.is(heard.split('-32600').length - 1, 2);
});

test('an error whose message is not text fails only its call', async (t) => {
  const odd = () => {
    throw Object.assign(new RpcError('', 1), { message: { toString: 0 } });
  };
  const served = await serve({ odd, echo: (params) => params });
  t.teardown(served.close);
  const channel = await open(served.address);
  t.is(outcomeOf(await rejection(t, channel.request('odd', {}, WAIT_MS))), 'unknown');
  t.deepEqual(await channel.request('echo', { x: 1 }, WAIT_MS), { x: 1 });
  channel.close('done');
});

test('30,000 attached parts, most of them empty, arrive in order', async (t) => {
  const served = await serve({ taking: withAttachment((_, { attached }) => String(attached)) });
  t.teardown(served.close);
  const channel = await open(served.address);
  t.teardown(() => channel.close('done'));
  const texts = Array.from({ length: 30_000 }, (_, at) => (at % 1000 === 0 ? `${at},` : ''));
  const parts = texts.map((text) => Buffer.from(text));
  t.is(await channel.request('taking', {}, WAIT_MS, parts), texts.join(''));
});

test('attached bytes for a method without any are refused, and nothing is executed', async (t) => {
  const calls: unknown[] = [];
  const served = await serve({
    plain: (params) => calls.push(params),
    taking: withAttachment((params, { attached }) => [params, String(attached)]),
  });
  t.teardown(served.close);
  const socket = upgraded(t, served);
  let heard = '';
  socket.on('data', (chunk) => (heard += chunk.toString('latin1')));
  const bytes = Buffer.from('bytes');
  const call = (method: string): string => `{"jsonrpc":"2.0","method":"${method}","params":[1]`;
  socket.write(frameOf(`${call('plain')},"id":1}`, bytes));
  socket.write(frameOf(`${call('plain')}}`, bytes));
  socket.write(frameOf(`[${call('plain')},"id":2},${call('taking')},"id":3}]`, bytes));
  socket.write(frameOf(`${call('unknown')},"id":4}`, bytes));
  socket.write(frameOf(`${call('taking')},"id":5}`, bytes));
  await until(() => heard.split('"id":').length > 4, 'all but the notification are answered');
  const errors = [...heard.matchAll(/"id":(\w+),"error":\{"code":(-\d+)/g)];
  t.deepEqual(errors.map(([, id, code]) => `${id} ${code}`).sort(), ['1 -32602', '4 -32601', 'null -32600']);
  t.true(heard.includes('{"jsonrpc":"2.0","id":5,"result":[[1],"bytes"]}'));
  t.deepEqual(calls, []);

  // Answers never have attached bytes, so the other side violates the protocol.
  socket.write(frameOf('{"jsonrpc":"2.0","id":1,"result":1}', bytes));
  await once(socket, 'close');
});

test('an upgrade to another protocol or path is refused', async (t) => {
  const served = await serve({});
  t.teardown(served.close);
  for (const [path, protocol, status] of [
    ['/rpc', 'websocket', '426'],
    ['/rpc', 'quorumkv-rpc', '426'],
    ['/other', RPC_PROTOCOL, '404'],
  ]) {
    const socket = connect(served.port, LOOPBACK_HOST);
    socket.write(
      `GET ${path ?? ''} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${protocol ?? ''}\r\n\r\n`,
    );
    const [data] = (await once(socket, 'data')) as [Buffer];
    t.is(data.toString().split(' ')[1], status);
    socket.destroy();
  }
});

test('connections beyond the limit are refused', async (t) => {
  const served = await serve({ echo: (params) => params }, { channelsMax: 1 });
  t.teardown(served.close);
  const channel = await open(served.address);
  const error = await rejection(t, open(served.address));
  t.regex(String(error), /returned 503/);
  channel.close('done');
});

test('the reason for a failed connection is reported', async (t) => {
  const server = createTcpServer(() => undefined);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  t.teardown(() => server.close());
  const mute = await rejection(t, open(`127.0.0.1:${port}`, { connectTimeoutMs: 30 }));
  t.true(mute instanceof ChannelError && mute.fault === 'never-sent');
  t.regex(String(mute), /connection timed out after 30 ms/);
  const nobody = await serve({});
  await nobody.close();
  t.regex(String(await rejection(t, open(`localhost:${nobody.port}`))), /ECONNREFUSED/);
  t.regex(String(await rejection(t, open('nowhere'))), /is not host:port/);
  t.regex(String(await rejection(t, open('127.0.0.1:99999'))), /is not host:port/);
  const http = createServer((_request, response) => response.writeHead(404).end());
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  t.teardown(() => http.close());
  const plain = `127.0.0.1:${(http.address() as AddressInfo).port}`;
  t.regex(String(await rejection(t, open(plain))), /did not upgrade the connection to quorumkv-rpc/);
  const credentials = { tls: {}, peerSecret: undefined } as unknown as Credentials;
  t.regex(String(await rejection(t, open(plain, { credentials }))), /does not use TLS, but this node does/);
});

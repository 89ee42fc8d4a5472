/** gRPC as its clients use it. Every test runs on the fast path and on node:http2. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect as connectHttp2, constants } from 'node:http2';
import { connect } from 'node:net';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { Client, credentials } from '@grpc/grpc-js';
import test, { type ExecutionContext } from 'ava';
import { ServiceError } from '../../../../api/service-error.js';
import { decode, encode } from '../../../../api/etcd/codec.js';
import { frame } from '../../../../server/etcd/protocol/frames.js';
import { grpcHealthHandlers } from '../../../../server/etcd/protocol/grpc/health.js';
import { parseTimeout } from '../../../../server/etcd/protocol/grpc/metadata.js';
import { CALL_BYTES } from '../../../../server/etcd/protocol/grpc/server.js';
import { serveWithFastPath } from '../../../../server/etcd/protocol/http2/fast/connection.js';
import { PREFACE, TYPE, encodeFrameHeader } from '../../../../server/etcd/protocol/http2/fast/frames.js';
import { STREAM_WINDOW_BYTES } from '../../../../server/etcd/protocol/http2/http2.js';
import { serveWithNodeHttp2 } from '../../../../server/etcd/protocol/http2/node-http2.js';
import type { Received } from '../../../../api/etcd/messages.js';
import type { Handlers } from '../../../../server/etcd/protocol/methods.js';
import { EtcdError } from '../../../../server/etcd/protocol/status.js';
import { waitFor } from '../../../support/wait-for.js';
import { BYTES_MAX, framed, readOutcome, serveGrpc, type ServeOptions } from './serve.js';
import { destroySession } from '../../../support/destroy-session.js';
import type { Test } from '../../../support/needs.js';
import { bySize, longTest } from '../../../support/size.js';

const PUT = 'etcdserverpb.KV/Put';
const RANGE = 'etcdserverpb.KV/Range';
const KEEP_ALIVE = 'etcdserverpb.Lease/LeaseKeepAlive';
const KIB = 1024;
const MIB = 1024 * KIB;
const EMPTY = frame(Buffer.alloc(0));
const LEASE = framed('LeaseRequest', { ID: 7 });
const PAGE = encode('RangeResponse', { kvs: [{ value: randomBytes(MIB) }] });

const HANDLERS: Handlers = {
  ...grpcHealthHandlers,
  [PUT]: ({ value }) => ({ prev_kv: { value } }),
  [RANGE]: ({ limit }) => ({ count: limit, pieces: Array.from({ length: limit }, () => PAGE) }),
  async [KEEP_ALIVE](requests, send) {
    for await (const { ID } of requests) await send({ ID });
  },
};

type Serve = (handlers?: Handlers, options?: ServeOptions) => ReturnType<typeof serveGrpc>;

type Run = (t: ExecutionContext, serve: Serve) => Promise<void>;

function declareBoth(declare: Test, title: string, run: Run): void {
  for (const [name, serveHttp2] of Object.entries({
    'fast path': serveWithFastPath,
    'node:http2': serveWithNodeHttp2,
  }))
    declare(`gRPC on ${name}: ${title}`, (t) =>
      run(t, (handlers, options) => serveGrpc(t, { ...HANDLERS, ...handlers }, { ...options, serveHttp2 })),
    );
}

const testBoth = (title: string, run: Run) => declareBoth(test, title, run);
const longTestBoth = (title: string, run: Run) => declareBoth(longTest, title, run);

function gate() {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { open, opened };
}

testBoth('requests and responses of many frames and windows arrive whole', async (t, serve) => {
  const { call, pool } = await serve();
  const values = [1, 16_379, 65_536, 3 * MIB].map((length) => randomBytes(length));
  const outcomes = await Promise.all(values.map((value) => call(PUT, framed('PutRequest', { value }))));
  for (const [at, { code, messages }] of outcomes.entries()) {
    const { prev_kv: echoed } = decode('PutResponse', messages[0]!) as Received<'PutResponse'>;
    t.is(code, 0);
    t.true(values[at]!.equals(echoed!.value));
  }
  await waitFor('only the connection is left', () => pool.heldBytes < 100 * KIB);
});

longTestBoth('puts are answered while a range of 24 MB is unread on their connection', async (t, serve) => {
  const { open, call } = await serve();
  const range = open(RANGE).end(framed('RangeRequest', { limit: 24 }));
  await once(range, 'response');
  const puts = await Promise.all(Array.from({ length: 72 }, () => call(PUT, EMPTY)));
  t.true(puts.every(({ code }) => code === 0));
  const { code, messages } = await readOutcome(range);
  t.is(code, 0);
  t.true(messages[0]!.subarray(-24 * PAGE.length).equals(Buffer.alloc(24 * PAGE.length, PAGE)));
});

testBoth('a stream outlasts any number of cancelled ones', async (t, serve) => {
  const { port } = await serve();
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  t.teardown(() => client.close());
  const same = (bytes: Buffer): Buffer => bytes;
  const open = () => client.makeBidiStreamRequest(`/${KEEP_ALIVE}`, same, same).on('error', () => undefined);
  const keepAlive = async (stream: ReturnType<typeof open>): Promise<void> => {
    stream.write(Buffer.alloc(0));
    await once(stream, 'data');
  };
  const lasting = open();
  await keepAlive(lasting);
  // Like `KeepAliveOnce` of etcd's client.
  const keepAliveOnce = async (): Promise<void> => {
    const stream = open();
    await keepAlive(stream);
    stream.cancel();
  };
  // Only the long size passes nghttp2's limit on cancelled streams.
  for (let round = 0; round < bySize({ short: 3, long: 30 }); round += 1)
    await Promise.all(Array.from({ length: 50 }, keepAliveOnce));
  await t.notThrowsAsync(keepAlive(lasting));
  lasting.cancel();
});

longTestBoth('a call is answered beside 2,000 open streams', async (t, serve) => {
  const { open, call, codes, session } = await serve();
  const streams = Array.from({ length: 2000 }, () => open(KEEP_ALIVE));
  t.like(await call(PUT, EMPTY), { code: 0 });
  t.false(streams.some(({ closed }) => closed));
  await destroySession(session);
  await waitFor('all calls have ended', () => codes.length === 2001);
});

testBoth('a cancelled call is charged until its handler is done', async (t, serve) => {
  const [started, finish] = [gate(), gate()];
  const slow: Handlers = { [RANGE]: () => (started.open(), finish.opened.then(() => ({}))) };
  const { open, session, pool, codes } = await serve(slow);
  const range = open(RANGE).end(EMPTY);
  await started.opened;
  range.close(constants.NGHTTP2_CANCEL);
  await once(range, 'close');
  await new Promise((resolve) => void session.ping(resolve));
  const { heldBytes } = pool;
  finish.open();
  await waitFor('the range is released', () => pool.heldBytes < heldBytes - CALL_BYTES);
  t.deepEqual(codes, [1]);
});

testBoth('a connection that leaks streams leaves room for others', async (t, serve) => {
  const { open, call, port } = await serve({}, { poolBytes: MIB });
  for (let count = 0; count < 80; count += 1) open(KEEP_ALIVE);
  t.like(await call(KEEP_ALIVE, EMPTY), { code: 8 });
  const other = connectHttp2(`http://127.0.0.1:${port}`);
  const put = other.request({ ':method': 'POST', ':path': `/${PUT}`, 'content-type': 'application/grpc' });
  t.like(await readOutcome(put.end(EMPTY)), { code: 0 });
  other.destroy();
});

testBoth('unread responses are bounded by refusing large reads, never writes', async (t, serve) => {
  const { open, call } = await serve({}, { poolBytes: 5 * MIB });
  const page = framed('RangeRequest', { limit: 1 });
  const unread = [1, 2, 3].map(() => open(RANGE).end(page));
  await Promise.all(unread.map((stream) => once(stream, 'response')));
  t.like(await call(RANGE, page), { code: 8 });
  t.like(await call(RANGE, EMPTY), { code: 0 });
  t.like(await call(PUT, framed('PutRequest', { value: Buffer.alloc(300 * KIB) })), { code: 0 });
  await Promise.all(unread.map(readOutcome));
  await waitFor('there is room again', async () => (await call(RANGE, page)).code === 0);
});

testBoth('a handler waits for a client that does not read', async (t, serve) => {
  let sentCount = 0;
  const { open, call } = await serve({
    async 'etcdserverpb.Watch/Watch'(_requests, send) {
      for (; sentCount < 100; sentCount += 1) await send({ cancel_reason: 'x'.repeat(50_000) });
    },
  });
  const stream = open('etcdserverpb.Watch/Watch').end();
  await once(stream, 'response');
  for (let round = 0; round < 20; round += 1) await call(PUT, EMPTY);
  t.true(sentCount < 10, `${sentCount} responses`);
  const { code, messages } = await readOutcome(stream);
  t.deepEqual([code, messages.length], [0, 100]);
});

testBoth('a client waits for a handler that does not read', async (t, serve) => {
  const read = gate();
  const { open, call, pool } = await serve({
    async [KEEP_ALIVE](requests, send) {
      await read.opened;
      for await (const { ID } of requests) await send({ ID });
    },
  });
  const request = framed('PutRequest', { value: Buffer.alloc(50_000) });
  const outcome = call(KEEP_ALIVE, Buffer.alloc(100 * request.length, request));
  for (let round = 0; round < 40; round += 1) await readOutcome(open(PUT).end(EMPTY));
  t.true(
    pool.heldBytes > STREAM_WINDOW_BYTES / 2 && pool.heldBytes < 3 * STREAM_WINDOW_BYTES,
    `${pool.heldBytes} bytes`,
  );
  read.open();
  t.is((await outcome).messages.length, 100);
});

testBoth('an incomplete message is charged until its stream is closed', async (t, serve) => {
  const { open, pool } = await serve({}, { poolBytes: 4 * MIB });
  const part = frame(Buffer.alloc(MIB)).subarray(0, 900 * KIB);
  const streams = [1, 2, 3, 4].map(() => open(PUT));
  for (const stream of streams) stream.write(part);
  t.like(await Promise.race(streams.map(readOutcome)), { code: 8 });
  for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
  await waitFor('only the connection is left', () => pool.heldBytes < 100 * KIB);
});

testBoth('an incomplete request has a time limit, a silent stream has none', async (t, serve) => {
  const { open } = await serve({}, { requestTimeoutMs: 50 });
  const [silent, empty, unary, streamed] = [open(KEEP_ALIVE), open(PUT), open(PUT), open(KEEP_ALIVE)];
  silent.write(LEASE);
  for (const stream of [unary, streamed]) stream.write(LEASE.subarray(0, -1));
  for (const outcome of await Promise.all([empty, unary, streamed].map(readOutcome)))
    t.like(outcome, {
      code: 4,
      details: 'quorumkv: timed out waiting for the complete request (http.requestTimeout)',
    });
  t.like(await readOutcome(silent.end(LEASE)), { code: 0 });
});

testBoth('a call ends at its deadline, and its handler is told', async (t, serve) => {
  const { call, codes } = await serve({
    [RANGE]: (_request, { signal }) => once(signal, 'abort').then(() => ({})),
  });
  t.like(await call(RANGE, EMPTY, { 'grpc-timeout': '20m' }), { code: 4 });
  await waitFor('the handler has ended', () => codes.length === 1);
  t.like(await call(PUT, EMPTY, { 'grpc-timeout': '99999999H' }), { code: 0 });
  t.like(await call(PUT, EMPTY, { 'grpc-timeout': 'soon' }), {
    code: 13,
    details: 'malformed grpc-timeout: soon',
  });
});

test('grpc-timeout has six units, and is rounded up', (t) => {
  const timeouts = ['1H', '2M', '3S', '4m', '4999873u', '1n', '', 'S', '-1S', '1s', '1.5S'];
  const malformed = Array.from({ length: 5 }, () => undefined);
  t.deepEqual(timeouts.map(parseTimeout), [3_600_000, 120_000, 3000, 4, 5000, 1, ...malformed]);
});

testBoth('calls with hasleader fail without a leader, open streams too', async (t, serve) => {
  const { open, call, node } = await serve();
  const hasleader = { hasleader: 'true' };
  const noLeader = { code: 14, details: 'etcdserver: no leader' };
  const [strict, patient] = [open(KEEP_ALIVE, hasleader), open(KEEP_ALIVE)];
  const outcome = readOutcome(strict);
  strict.write(LEASE);
  await once(strict, 'data');
  t.like(await call(PUT, EMPTY, hasleader), { code: 0 });
  node.hasLeader = false;
  t.like(await call(PUT, EMPTY, hasleader), noLeader);
  t.like(await call(KEEP_ALIVE, LEASE, hasleader), noLeader);
  t.like(await outcome, noLeader);
  t.like(await readOutcome(patient.end(LEASE)), { code: 0 });
});

testBoth(
  'a leaderless node sends GOAWAY after a failed call, and open streams continue',
  async (t, serve) => {
    const { open, call, node, session } = await serve({}, { isLeaderless: () => true });
    const stream = open(KEEP_ALIVE);
    const outcome = readOutcome(stream);
    stream.write(LEASE);
    await once(stream, 'data');
    for (let calls = 0; calls < 2; calls += 1) t.like(await call(PUT, EMPTY), { code: 0 });
    const goaway = once(session, 'goaway');
    node.hasLeader = false;
    t.like(await call(PUT, EMPTY, { hasleader: 'true' }), { code: 14 });
    t.is((await goaway)[0], constants.NGHTTP2_NO_ERROR);
    stream.end(LEASE);
    t.like(await outcome, { code: 0, messages: { length: 2 } });
  },
);

testBoth(
  'a watch with hasleader begins during an election, and fails only if that lasts',
  async (t, serve) => {
    const { open, node } = await serve({
      async 'etcdserverpb.Watch/Watch'(_requests, send, { signal }) {
        await send({ created: true });
        await once(signal, 'abort');
      },
    });
    node.hasLeader = false;
    const outcome = await readOutcome(open('etcdserverpb.Watch/Watch', { hasleader: 'true' }));
    t.like(outcome, { code: 14, details: 'etcdserver: no leader' });
    t.is(outcome.messages.length, 1);
  },
);

testBoth(
  "a watch that can't start without a leader fails so that Go's client resumes it",
  async (t, serve) => {
    const { open } = await serve({
      'etcdserverpb.Watch/Watch': () => Promise.reject(new ServiceError('no-leader', 'no leader is known')),
    });
    const outcome = await readOutcome(open('etcdserverpb.Watch/Watch'));
    t.like(outcome, { code: 14, details: 'etcdserver: unhealthy cluster' });
  },
);

testBoth('a request may be compressed with gzip, up to the size of any other', async (t, serve) => {
  const { call } = await serve();
  const gzip = { 'grpc-encoding': 'gzip' };
  const compressed = (bytes: Buffer): Buffer => frame(bytes).fill(1, 0, 1);
  const put = (value: Buffer): Buffer => compressed(gzipSync(encode('PutRequest', { value })));
  const { messages } = await call(PUT, put(Buffer.from('text')), gzip);
  t.like(decode('PutResponse', messages[0]!), { prev_kv: { value: Buffer.from('text') } });
  t.like(await call(PUT, EMPTY, gzip), { code: 0 }, 'each message may also be plain');
  const tooLarge = compressed(gzipSync(encode('PutRequest', { key: Buffer.alloc(BYTES_MAX) })));
  t.like(await call(PUT, tooLarge, gzip), { code: 3, details: 'etcdserver: request is too large' });
  t.like(await call(PUT, compressed(Buffer.from('text')), gzip), { code: 13 });
  t.like(await call(PUT, put(Buffer.alloc(1)), { 'grpc-encoding': 'snappy' }), { code: 12 });
});

testBoth('bad calls get a status, and leave the connection open', async (t, serve) => {
  const details = `100 % größer\n${'x'.repeat(20_000)}`;
  const { open, call } = await serve({
    [RANGE]: () => Promise.reject(new EtcdError('OUT_OF_RANGE', details)),
  });
  t.like(await call(RANGE, EMPTY), { code: 11, details: details.slice(0, 2046) });
  t.like(await call('etcdserverpb.KV/None', EMPTY), { code: 12 });
  t.like(await call(PUT, LEASE.subarray(0, -1)), { code: 13, details: 'the call ended without a message' });
  t.like(await call(PUT, frame(Buffer.of(0x0a, 5))), { code: 13 });
  t.like(await call(PUT, frame(Buffer.alloc(BYTES_MAX + 1))), { code: 3 });
  t.like(await call(KEEP_ALIVE, Buffer.concat([LEASE, frame(Buffer.alloc(65_537))])), { code: 3 });
  t.like(await call(PUT, EMPTY, { token: 'x'.repeat(17_000) }), { code: NaN });
  t.like(await once(open(PUT, { 'content-type': 'text/plain' }).end(), 'response'), [{ ':status': 415 }]);
  t.like(await call(PUT, EMPTY, { token: 'x'.repeat(15_000) }), { code: 0 });
});

testBoth('the health service knows the server as a whole', async (t, serve) => {
  const { open, call } = await serve();
  const { messages } = await call('grpc.health.v1.Health/Check', EMPTY);
  t.deepEqual(messages, [Buffer.of(8, 1)]);
  t.like(await call('grpc.health.v1.Health/Check', framed('HealthCheckRequest', { service: 'x' })), {
    code: 5,
  });
  t.deepEqual(await once(open('grpc.health.v1.Health/Watch').end(EMPTY), 'data'), [frame(Buffer.of(8, 1))]);
});

testBoth('pings are answered, and a client that answers none is disconnected', async (t, serve) => {
  const { session, port, call } = await serve({}, { keepAliveTimeoutMs: 1, pingMsMax: 1000 });
  await once(session, 'ping');
  const ping = promisify((done: (error: Error | null) => void) => void session.ping(done));
  for (let round = 0; round < 100; round += 1) await ping();
  const silent = connect(port, '127.0.0.1').on('error', () => undefined);
  silent.resume().write(Buffer.concat([PREFACE, encodeFrameHeader(TYPE.SETTINGS, 0, 0, 0)]));
  await new Promise((resolve) => silent.once('close', resolve));
  t.like(await call(PUT, EMPTY), { code: 0 });
});

testBoth(
  'a client stays connected if the server stalls before it reads the answer to a ping',
  async (t, serve) => {
    const pingMsMax = 100;
    const { session, call } = await serve({}, { keepAliveTimeoutMs: 1, pingMsMax });
    // From here on, the client sends nothing but answers.
    await call(PUT, EMPTY);
    await once(session, 'ping');
    await once(session, 'ping');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pingMsMax + 10);
    await Promise.race([once(session, 'ping'), once(session, 'close')]);
    t.like(await call(PUT, EMPTY), { code: 0 });
  },
);

testBoth('a client that keeps sending a field block without end is disconnected', async (t, serve) => {
  const { port } = await serve({}, { keepAliveTimeoutMs: 1, pingMsMax: 50 });
  const slow = connect(port, '127.0.0.1')
    .on('error', () => undefined)
    .setNoDelay()
    .resume();
  slow.write(Buffer.concat([PREFACE, encodeFrameHeader(TYPE.SETTINGS, 0, 0, 0)]));
  slow.write(encodeFrameHeader(TYPE.HEADERS, 0, 1, 16_000));
  const trickle = setInterval(() => slow.write(Buffer.of(0x20)), 10);
  t.teardown(() => clearInterval(trickle));
  await new Promise((resolve) => slow.once('close', resolve));
  t.true(slow.bytesWritten < 16_000);
});

testBoth('a stopping server completes its calls, and then closes the connection', async (t, serve) => {
  const [started, finish] = [gate(), gate()];
  const { grpc, session, call } = await serve({
    [RANGE]: () => (started.open(), finish.opened.then(() => ({}))),
  });
  const pending = call(RANGE, EMPTY);
  await started.opened;
  const stopped = grpc.stop(600_000);
  await once(session, 'goaway');
  finish.open();
  t.like(await pending, { code: 0 });
  await stopped;
});

/** The fast path gives the same answers as Koa, and leaves unusual requests to node:http. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import fc from 'fast-check';
import { KVClient } from 'quorumkv-client';
import type { HttpApp } from '../../../server/http/app.js';
import { parseRequest } from '../../../server/http/fast/parse-request.js';
import { WAIT_MS, waitFor } from '../../integration/wait-for.js';
import { bySize } from '../../size.js';
import {
  MIB,
  type Node,
  type RawConnection,
  exchange,
  exchangeInTime,
  largeValueApp,
  rawConnection,
  startNode,
} from './harness.js';

interface TestRequest {
  readonly method: string;
  readonly target: string;
  readonly headers: string;
  readonly body: string;
}

function textOf({ method, target, headers, body }: TestRequest): Buffer {
  const bytes = Buffer.from(body);
  const length = method === 'POST' ? `Content-Length: ${bytes.length}\r\n` : '';
  return Buffer.concat([
    Buffer.from(`${method} ${target} HTTP/1.1\r\nHost: x\r\n${headers}${length}\r\n`),
    bytes,
  ]);
}

const TOKEN = 'reader-0123456789';
const key = fc.constantFrom('a', 'b', 'k%C3%A9', '%zz', '', 'a&key=b', 'a&consistency=stale', 'a&no=1');
const header = fc.constantFrom(
  '',
  'X-Request-Id: mine\r\n',
  'If-None-Match: *\r\n',
  'If-Match: "3"\r\n',
  'if-none-match: "2"\r\n',
  'KV-Session: 1/2/3\r\n',
  'Content-Type: application/octet-stream\r\n',
  'Content-Type: text/plain\r\nAccept: */*\r\nUser-Agent: it (me)\r\n',
  'Origin: http://elsewhere\r\n',
  'Sec-Fetch-Site: cross-site\r\n',
  'Content-Encoding: gzip\r\n',
  'Connection: keep-alive\r\n',
  'If-Match: "2", "3"\r\n',
  'Content-Range: bytes 0-1/2\r\n',
  `Authorization: Bearer ${TOKEN}\r\n`,
  'Authorization: Bearer nobody-0123456789\r\n',
);
const body = fc.oneof(
  fc
    .record({ key: fc.constantFrom('a', 'b', 'é'), value: fc.constantFrom('v', 'ü\u{1f600}', '') })
    .map((set) => JSON.stringify(set)),
  fc.constantFrom('', '{', '[]', '{"key":"a"}', '{"key":"a","key":"b","value":"v"}', '{"key":1,"value":"v"}'),
  fc.constantFrom('{"key":"a","value":"v","ifRevision":"2"}', '{"key":"a","value":"v","ttlMs":0}'),
  fc.constant(JSON.stringify({ key: 'a', value: 'x'.repeat(2000) })),
);
const anyRequest: fc.Arbitrary<TestRequest> = fc.oneof(
  fc.record({
    method: fc.constant('GET'),
    target: key.map((one) => `/get?key=${one}`),
    headers: header,
    body: fc.constant(''),
  }),
  fc.record({
    method: fc.constant('POST'),
    target: fc.constantFrom('/set', '/set?redirect=true', '/set?a=b'),
    headers: header,
    body,
  }),
  fc.record({
    method: fc.constant('POST'),
    target: fc.constantFrom('/pipeline', '/pipeline?consistency=stale'),
    headers: header,
    body: fc.array(body, { maxLength: 3 }).map((sets) => {
      const ops = sets.map((set) => set.replace('{', '{"op":"set",'));
      return `{"ops":[${ops.join(',')},{"op":"get","key":"a"}]}`;
    }),
  }),
);

/** The answer without what differs each time. */
async function answerTo(
  { port }: Node,
  t: Parameters<typeof rawConnection>[0],
  sent: Buffer,
): Promise<string> {
  const connection = await rawConnection(t, port);
  connection.socket.write(sent);
  const whole = /^(?<head>[^]*?\r\n)\r\n(?<body>[^]*)$/;
  const text = await connection.until(/\r\n\r\n(?:[^]*[}\]])?$/);
  connection.socket.destroy();
  const { head = '', body: received = '' } = whole.exec(text)?.groups ?? {};
  const lines = head
    .split('\r\n')
    .filter((line) => !/^(?:Date|KV-Request-Id|Content-Length): /i.test(line))
    .map((line) => line.replace(/^[^:]*/, (name) => name.toLowerCase()))
    .toSorted();
  return [...lines, received.replaceAll(/"requestId":"[^"]*"/g, '')].join('\n');
}

test('a request has the same answer with and without the fast path', async (t) => {
  const clients = [
    { name: 'reader', sha256: createHash('sha256').update(TOKEN).digest('hex'), rights: 'read' },
  ] as const;
  for (const auth of [{}, { clients }]) {
    const fast = await startNode(t, { auth });
    const plain = await startNode(t, { auth, http: { fastPath: false } });
    let taken = 0;
    /** How many of those reached node:http nevertheless. */
    let passedOn = 0;
    fast.server.on('request', () => (passedOn += 1));
    await fc.assert(
      fc.asyncProperty(fc.array(anyRequest, { minLength: 1, maxLength: 4 }), async (requests) => {
        for (const request of requests) {
          if (parseRequest(textOf(request), {}) !== undefined) taken += 1;
          else passedOn -= 1;
          const answers = await Promise.all([
            answerTo(fast, t, textOf(request)),
            answerTo(plain, t, textOf(request)),
          ]);
          t.is(answers[0], answers[1], textOf(request).toString());
        }
      }),
      { numRuns: bySize({ short: 30, long: 150 }) },
    );
    t.deepEqual(await fast.service.entries(), await plain.service.entries());
    t.is(passedOn, 0, `of ${taken} plain requests`);
  }
});

test('the calls of the SDK stay on the fast path after a listing and a large value', async (t) => {
  const { url, server } = await startNode(t);
  const kv = new KVClient(url, { timeoutMs: WAIT_MS, retry: { attemptTimeoutMs: WAIT_MS } });
  t.teardown(() => kv.close());
  await kv.set('k', 'v');
  await kv.count();
  await t.throwsAsync(kv.set('large', 'v'.repeat(100_000)), { code: 'too-large' });
  let passedOn = 0;
  server.on('request', () => (passedOn += 1));
  await kv.set('k', 'w');
  t.is(await kv.get('k'), 'w');
  t.is(passedOn, 0);
});

const SET = textOf({
  method: 'POST',
  target: '/set',
  headers: '',
  body: '{"key":"k","value":"v"}',
}).toString();
const GET = 'GET /get?key=k HTTP/1.1\r\nHost: x\r\n\r\n';
const CLOSE = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';

test('a connection continues after each answer, with other requests as well, in order', async (t) => {
  const { port } = await startNode(t);
  const connection = await rawConnection(t, port);
  const { socket, all } = connection;
  socket.write(SET);
  await connection.until(/"success":true/);
  socket.write(GET);
  await connection.until(/"value":"v"/);
  socket.write(GET.slice(0, 20));
  socket.write(GET.slice(20) + SET + CLOSE);
  const answers = (await all).match(/"success":true|"value":"v"|"alive"/g);
  t.deepEqual(answers, ['"success":true', '"value":"v"', '"value":"v"', '"success":true', '"alive"']);
});

test('pipelined requests are answered in order', async (t) => {
  const { port, service } = await startNode(t);
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const { socket, all } = await rawConnection(t, port);
  socket.write(SET);
  await waitFor('the first has arrived', () => service.proposed.length === 1);
  socket.write(GET);
  socket.write(CLOSE);
  open();
  t.deepEqual((await all).match(/"success":true|"value":"v"|"alive"/g), [
    '"success":true',
    '"value":"v"',
    '"alive"',
  ]);
});

test('a client that has closed its sending side still gets its answer', async (t) => {
  const { port } = await startNode(t);
  const { socket, all } = await rawConnection(t, port);
  socket.end(SET);
  t.regex(await all, /"success":true/);
});

test('a silent connection is closed in time', async (t) => {
  const { port, server } = await startNode(t, { limits: { headersTimeoutMs: 100, keepAliveTimeoutMs: 100 } });
  t.regex(await exchangeInTime(t, port, SET), /"success":true/);
  t.regex(await exchange(t, port, ''), /^HTTP\/1\.1 408 /);
  const count = (): Promise<number> =>
    new Promise((resolve) => void server.getConnections((_, connections) => resolve(connections)));
  await waitFor('no connection is left', async () => (await count()) === 0);
});

test('a request may take longer than its connection may be silent', async (t) => {
  const limits = { headersTimeoutMs: 100, keepAliveTimeoutMs: 100 };
  const { port, service } = await startNode(t, { limits });
  service.gate = waitFor('the request', () => service.proposed.length > 0).then(() => delay(400));
  t.regex(await exchangeInTime(t, port, SET), /"success":true/);
  t.is(service.proposed.length, 1);
});

test('a client may be silent for the time of a whole request at most', async (t) => {
  const { port } = await startNode(t, { limits: { headersTimeoutMs: 60_000, requestTimeoutMs: 100 } });
  t.regex(await exchange(t, port, ''), /^HTTP\/1\.1 408 /);
});

/** A connection, and the server's end of it. */
async function bothEnds(
  t: Parameters<typeof rawConnection>[0],
  { port, server }: Node,
): Promise<RawConnection & { readonly accepted: Socket }> {
  const accepting = once(server, 'connection') as Promise<[Socket]>;
  const connection = await rawConnection(t, port);
  const [accepted] = await accepting;
  return { ...connection, accepted };
}

test('a client that resets its connection after a timeout does no harm', async (t) => {
  const node = await startNode(t, { limits: { headersTimeoutMs: 50 } });
  const connection = await bothEnds(t, node);
  t.regex(await connection.until(/\r\n\r\n/), /^HTTP\/1\.1 408 /);
  connection.socket.resetAndDestroy();
  await waitFor('the server has seen it', () => connection.accepted.closed);
  // An error event without a listener would have ended this process. On a busy machine, the
  // short timeout may hit this request too.
  t.true(await waitFor('a later answer', async () => (await fetch(`${node.url}/livez`)).ok));
});

test('a client that sends requests without reading answers is not answered endlessly', async (t) => {
  const { socket, accepted } = await bothEnds(t, await startNode(t, { app: largeValueApp(MIB) }));
  socket.pause();
  // One at a time: several at once are left to node:http anyway.
  for (let sent = GET.length; sent <= 30 * GET.length && !accepted.isPaused(); sent += GET.length) {
    socket.write(GET);
    await waitFor('it was read', () => accepted.bytesRead === sent || accepted.isPaused());
  }
  t.true(accepted.writableLength < 3 * MIB);
});

test('a slow reader gets its whole answer, and then time for the next request', async (t) => {
  const limits = { requestTimeoutMs: 1000, keepAliveTimeoutMs: 2000 };
  const { port } = await startNode(t, { app: largeValueApp(32 * MIB), limits });
  const readTwice = async (): Promise<boolean> => {
    const { socket } = await rawConnection(t, port);
    let received = 0;
    const startMs = performance.now();
    socket.on('data', (piece: string) => {
      received += piece.length;
      // Reads slowly, for longer than either idle timeout.
      if (performance.now() - startMs > 3 * limits.requestTimeoutMs) return;
      socket.pause();
      setTimeout(() => socket.resume(), 5);
    });
    for (const bytes of [32 * MIB, 64 * MIB]) {
      socket.write(GET);
      await waitFor('the whole answer', () => received > bytes || socket.destroyed);
    }
    return !socket.destroyed;
  };
  // If a busy machine stops the reader for seconds, the server is right to hang up.
  t.true(await waitFor('two answers on one connection', readTwice));
});

test('a client that does not read its answer is disconnected', async (t) => {
  const node = await startNode(t, { app: largeValueApp(32 * MIB), limits: { requestTimeoutMs: 50 } });
  const { socket, accepted } = await bothEnds(t, node);
  socket.pause();
  socket.write(GET);
  await waitFor('the server has given up', () => accepted.closed);
  t.true(accepted.bytesWritten > 0);
});

test('after the last answer of a connection, nothing is executed', async (t) => {
  const { listener, fast } = largeValueApp(32 * MIB);
  let executed = 0;
  const counted: HttpApp = {
    listener,
    fast(request) {
      executed += 1;
      return fast?.(request);
    },
  };
  const node = await startNode(t, { app: counted });
  const { socket, accepted } = await bothEnds(t, node);
  socket.pause();
  void node.stop(60_000);
  socket.write(GET);
  await waitFor('the first has arrived', () => executed === 1);
  socket.write(GET);
  await waitFor('the second has arrived', () => accepted.bytesRead === 2 * GET.length);
  t.is(executed, 1);
});

const unusual: readonly (readonly [name: string, text: string])[] = [
  ['an incomplete request', SET.slice(0, -1)],
  ['more than one', SET + GET],
  ['another method', SET.replace('POST', 'PUT')],
  ['a version that closes', SET.replace('1.1', '1.0')],
  ['the absolute form', SET.replace('/set', 'http://x/set')],
  ['a target that is not ASCII', GET.replace('=k', '=\u00e9')],
  ['a GET with a body', GET.replace('\r\n\r\n', '\r\nContent-Length: 1\r\n\r\nx')],
  ['an invalid length', SET.replace('Content-Length: ', 'Content-Length: +')],
  ['a length twice', SET.replace('Host: x', 'Host: x\r\nContent-Length: 23')],
  ['a transfer coding', SET.replace('Host: x', 'Host: x\r\nTransfer-Encoding: chunked')],
  ['an expectation', SET.replace('Host: x', 'Host: x\r\nExpect: 100-continue')],
  ['a connection to be closed', SET.replace('Host: x', 'Host: x\r\nConnection: close')],
  ['an upgrade', SET.replace('Host: x', 'Host: x\r\nUpgrade: h2c')],
  ['a folded header', SET.replace('Host: x', 'Host: x\r\n y')],
  ['a space before the colon', SET.replace('Host: x', 'Host: x\r\nAccept : x')],
  ['a lone line feed', SET.replace('Host: x\r\n', 'Host: x\n')],
  ['a control character', SET.replace('Host: x', 'Host: x\u0001')],
  ['no name', SET.replace('Host: x', 'Host: x\r\n: x')],
  ['a head that is too long', SET.replace('Host: x', `Host: ${'x'.repeat(16 * 1024)}`)],
  ['a header named __proto__', SET.replace('Host: x', 'Host: x\r\n__proto__: x')],
  ['no Host', SET.replace('Host: x', 'Accept: x')],
];
for (const [name, text] of unusual) {
  test(`left to node:http: ${name}`, (t) => {
    t.is(parseRequest(Buffer.from(text, 'latin1'), {}), undefined);
  });
}

test('requests in chunks are left to node:http, and others are read as sent', (t) => {
  const bytes = Buffer.from(SET);
  for (let end = 0; end < bytes.length; end += 1) t.is(parseRequest(bytes.subarray(0, end), {}), undefined);
  const taken = parseRequest(bytes, { remoteAddress: 'there' });
  t.like(taken, { method: 'POST', url: '/set', socket: { remoteAddress: 'there' } });
  t.deepEqual({ ...taken?.headers }, { host: 'x', 'content-length': '23' });
  t.is(taken?.body.toString(), '{"key":"k","value":"v"}');
});

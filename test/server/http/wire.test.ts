/** Requests that only raw sockets can send, and the limits of the server. */

import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import test from 'ava';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { exchange, exchangeInTime, MIB, rawConnection, startNode } from './harness.js';

const SET_BODY = '{"key":"k","value":"v"}';
const SET = `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: ${SET_BODY.length}\r\n\r\n${SET_BODY}`;
const CLOSE = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';

const refusals: [name: string, sent: string, status: number, code: string][] = [
  ['no HTTP at all', 'hello\r\n\r\n', 400, 'bad-request'],
  ['an unknown method', 'BREW /get HTTP/1.1\r\nHost: x\r\n\r\n', 400, 'bad-request'],
  ['a header without end', `GET / HTTP/1.1\r\nX: ${'x'.repeat(20_000)}`, 431, 'headers-too-large'],
  ['headers without end', `GET / HTTP/1.1\r\n${'X-Y: zzzzzzzz\r\n'.repeat(2000)}`, 431, 'headers-too-large'],
  [
    'too many headers',
    `GET /get?key=a HTTP/1.1\r\nHost: x\r\n${Array.from({ length: 256 }, (_, at) => `x${at}: y\r\n`).join('')}\r\n`,
    431,
    'headers-too-large',
  ],
  ['a path without end', `GET /kv/${'x'.repeat(20_000)} HTTP/1.1\r\n`, 431, 'headers-too-large'],
  [
    'conflicting Content-Length and Transfer-Encoding',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
    400,
    'bad-request',
  ],
  [
    'two different Content-Lengths',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nabcdef',
    400,
    'bad-request',
  ],
  [
    'a negative Content-Length',
    'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n',
    400,
    'bad-request',
  ],
  [
    'a malformed chunk',
    'POST /set HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n',
    400,
    'bad-request',
  ],
];

for (const [name, sent, status, code] of refusals) {
  test(`${name} is answered ${status}`, async (t) => {
    const { port, service } = await startNode(t);
    const answer = await exchange(t, port, sent);
    t.regex(answer, new RegExp(`^HTTP/1\\.1 ${status} `));
    t.regex(answer, /\r\nContent-Type: application\/problem\+json\r\n/);
    t.regex(answer, /\r\nConnection: close\r\n/);
    t.regex(answer, /\r\nKV-Request-Id: \S+\r\n/);
    t.regex(answer, /\r\nKV-Leader: n1 127\.0\.0\.1:8080\r\n/);
    const body = answer.slice(answer.indexOf('\r\n\r\n') + 4);
    t.like(JSON.parse(body), { code, status, outcome: 'not-applied' });
    t.deepEqual(service.proposed, []);
  });
}

test('HTTP/1.1 without a Host is refused, HTTP/1.0 is not', async (t) => {
  const { port } = await startNode(t);
  const without = await exchange(t, port, 'GET /livez HTTP/1.1\r\nConnection: close\r\n\r\n');
  t.regex(without, /^HTTP\/1\.1 400 /);
  t.regex(without, /"field":"Host"/);
  // The same on a connection that stays open.
  const connection = await rawConnection(t, port);
  connection.socket.write('GET /get?key=k HTTP/1.1\r\nAccept: */*\r\n\r\n');
  t.regex(await connection.until(/\}$/), /^HTTP\/1\.1 400 [^]*"field":"Host"/);
  t.regex(await exchange(t, port, 'GET /livez HTTP/1.0\r\n\r\n'), /^HTTP\/1\.1 200 /);
});

test('a duplicate or invalid Host is refused (RFC 9112 §3.2)', async (t) => {
  const { port } = await startNode(t, { auth: { open: true } });
  const status = async (lines: string, version = '1.1'): Promise<string | undefined> => {
    const head = `GET /get?key=k HTTP/${version}\r\n${lines}Connection: close\r\n\r\n`;
    return /^HTTP\/1\.1 (\d+)/.exec(await exchange(t, port, head))?.[1];
  };
  for (const good of ['x', 'x:1', '[::1]:80', 'a-b.example.', '127.0.0.1:8080', '%C3%A9'])
    t.is(await status(`Host: ${good}\r\n`), '404', good);
  for (const bad of ['a b', 'x:y', 'http://x', 'x/y', 'a@b', '[::1', 'x, y', 'x?'])
    t.is(await status(`Host: ${bad}\r\n`), '400', bad);
  t.is(await status('Host: x\r\nHost: x\r\n'), '400');
  t.is(await status('Host: x\r\nhost: y\r\n', '1.0'), '400');
  t.is(await status('Host: x\r\nAuthorization: Bearer a\r\nAuthorization: Bearer b\r\n'), '400');
});

test('keys are read from the URL as it was sent', async (t) => {
  const { port, service } = await startNode(t);
  const rest = 'HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 13\r\n\r\n{"value":"v"}';
  const put = (target: string): Promise<string> => exchange(t, port, `PUT ${target} ${rest}`);
  t.regex(await put('/kv/../a'), /"key":"\.\.\/a"/);
  t.regex(await put('/kv/a//b/'), /"key":"a\/\/b\/"/);
  t.regex(await put('http://other.host:1/kv/abs'), /"key":"abs"/);
  t.regex(await put('/kv/a#b'), /^HTTP\/1\.1 400 [^]*"field":"path"/);
  t.regex(await put('/kv/é'), /^HTTP\/1\.1 400 [^]*percent-encode/);
  t.is((await service.entries()).size, 3);
});

test('a body that is too long is refused before it is sent completely', async (t) => {
  const { port, service } = await startNode(t);
  const announced = await rawConnection(t, port);
  announced.socket.write('POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 100000000000\r\n\r\n{');
  t.regex(await announced.until(/\}$/), /^HTTP\/1\.1 413 [^]*"code":"too-large"/);

  const chunked = await rawConnection(t, port);
  chunked.socket.write('POST /set HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n');
  for (let sent = 0; sent < 100; sent++) chunked.socket.write(`1000\r\n${'x'.repeat(4096)}\r\n`);
  t.regex(await chunked.until(/\}$/), /^HTTP\/1\.1 413 [^]*"code":"too-large"/);
  // The rest of the body is dropped, and the connection is good for another request.
  chunked.socket.write(`0\r\n\r\n${CLOSE}`);
  t.regex(await chunked.all, /"status":"alive"/);
  t.deepEqual(service.proposed, []);
});

longTest('an endless body is cut off', async (t) => {
  const { port } = await startNode(t);
  const { socket, all } = await rawConnection(t, port);
  socket.write('POST /set HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n');
  const chunk = `10000\r\n${'x'.repeat(65_536)}\r\n`;
  let sentBytes = 0;
  const pump = (): void => {
    while (!socket.destroyed && socket.write(chunk)) sentBytes += chunk.length;
  };
  socket.on('drain', pump);
  pump();
  t.regex(await all, /^HTTP\/1\.1 413 /);
  t.true(sentBytes < 100 * 1024 * 1024);
});

longTest('a body that keeps arriving may take longer than one that has stalled', async (t) => {
  const { port, server } = await startNode(t, { valueBytes: MIB, limits: { requestTimeoutMs: 2000 } });
  const head = 'POST /set HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 300022\r\n\r\n';
  // If a busy machine stops the sender for seconds, its body has stalled too.
  const stalled = await waitFor('the slow body is accepted', async () => {
    const slow = await rawConnection(t, port);
    slow.socket.write(`${head}{"key":"k","value":"`);
    await Promise.race([once(server, 'request'), slow.all]);
    slow.socket.write('x'.repeat(300_000));
    const answer = await exchange(t, port, head);
    slow.socket.write('"}');
    return (await slow.all).startsWith('HTTP/1.1 200 ') && answer;
  });
  t.regex(stalled, /^HTTP\/1\.1 408 /);
});

test('an incomplete body is answered 408 in time, one of a closed connection not at all', async (t) => {
  const { port, service, logged } = await startNode(t, { limits: { requestTimeoutMs: 150 } });
  const half = 'POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: 50\r\n\r\n{"key":';
  const answer = await exchange(t, port, half);
  t.regex(answer, /^HTTP\/1\.1 408 [^]*"code":"request-timeout"/);

  const broken = await rawConnection(t, port);
  broken.socket.end(half);
  await broken.all;
  t.deepEqual(service.proposed, []);
  t.deepEqual(
    logged.filter((line) => line.includes('"level":50')),
    [],
  );
});

test('a connection stays open for an answer that takes long, until its client leaves', async (t) => {
  const app = { listener: () => undefined };
  const { port, server } = await startNode(t, { app });
  const client = await rawConnection(t, port);
  const count = async (): Promise<[IncomingMessage, ServerResponse]> => {
    const arriving = once(server, 'request') as Promise<[IncomingMessage, ServerResponse]>;
    client.socket.write('GET /kv?countOnly HTTP/1.1\r\nHost: x\r\n\r\n');
    return arriving;
  };
  const [{ socket }, response] = await count();
  socket.setTimeout(100);
  for (let timeouts = 0; timeouts < 2; timeouts += 1) {
    await once(socket, 'timeout');
    t.false(socket.destroyed);
  }
  socket.setTimeout(WAIT_MS);
  response.end('counted');
  await client.until(/counted$/);

  await count();
  socket.setTimeout(100);
  client.socket.end();
  t.regex(await client.all, /counted$/);
});

longTest('slow headers and idle connections are closed', async (t) => {
  const { port } = await startNode(t, { limits: { headersTimeoutMs: 100, keepAliveTimeoutMs: 100 } });
  t.regex(await exchange(t, port, 'GET /livez HTTP/1.1\r\nHos'), /^HTTP\/1\.1 408 /);
  t.regex(await exchange(t, port, ''), /^HTTP\/1\.1 408 /);
  t.regex(await exchangeInTime(t, port, 'GET /livez HTTP/1.1\r\nHost: x\r\n\r\n'), /^HTTP\/1\.1 200 /);
});

test('a probe beyond the limit of connections takes the place of the last one; the others are served', async (t) => {
  const { port } = await startNode(t, { limits: { connectionsMax: 3, keepAliveTimeoutMs: WAIT_MS } });
  const held = [];
  for (let count = 0; count < 3; count++) {
    const connection = await rawConnection(t, port);
    connection.socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    await connection.until(/"alive"/);
    held.push(connection);
  }
  t.regex(await exchange(t, port, CLOSE), /"alive"/);
  t.is((await held[2]?.all)?.match(/"alive"/g)?.length, 1);
  held[0]?.socket.write(CLOSE);
  t.is((await held[0]?.all)?.match(/"alive"/g)?.length, 2);
});

test('invalid data after a pending request does not replace its answer', async (t) => {
  const { port, service } = await startNode(t);
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const { socket, all } = await rawConnection(t, port);
  socket.write(`${SET}garbage\r\n\r\n`);
  // The write is executed if it started before the rest was read, so an answer with `not-applied`
  // would be wrong.
  t.is(await all, '');
  t.true(service.proposed.length <= 1);
  open();
});

test('pipelined writes and reads are answered in order', async (t) => {
  const { port } = await startNode(t);
  const answer = await exchange(t, port, SET + 'GET /get?key=k HTTP/1.1\r\nHost: x\r\n\r\n' + CLOSE);
  t.deepEqual(answer.match(/"success":true|"code":"key-not-found"|"value":"v"|"alive"/g)?.length, 3);
  t.true(answer.indexOf('"success":true') < answer.indexOf('"alive"'));
});

test('an empty chunked body counts as no body', async (t) => {
  const { port, url } = await startNode(t);
  const send = (line: string, framing: string) =>
    exchange(t, port, `${line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n${framing}`);
  const chunked = (chunks = '') => `Transfer-Encoding: chunked\r\n\r\n${chunks}0\r\n\r\n`;
  await fetch(`${url}/kv/a`, { method: 'PUT', body: '{"value":"1"}' });
  t.regex(
    await send('DELETE /kv/a', chunked('2\r\n{}\r\n')),
    /^HTTP\/1\.1 400 [^]*is not read by this route/,
  );
  t.is((await fetch(`${url}/kv/a`)).status, 200);
  t.regex(await send('DELETE /kv/a', chunked()), /^HTTP\/1\.1 200 /);
  t.is((await fetch(`${url}/kv/a`)).status, 404);
  const deletes = ['DELETE /history?key=a', 'DELETE /history/rules?prefix=a'];
  for (const line of [...deletes, 'GET /kv', 'POST /sessions', 'POST /cluster/transfer']) {
    const [status] = (await send(line, 'Content-Length: 0\r\n\r\n')).split('\r\n');
    t.is((await send(line, chunked())).split('\r\n')[0], status, line);
  }
});

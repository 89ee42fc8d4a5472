/** What connections of HTTP/1.1 are charged, and what happens when there is no room. */

import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { readFileSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { MemoryBudget } from '../../../server/common/memory-budget.js';
import { certificates } from '../../support/certificates.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { MIB, assertProblem, startNode } from './harness.js';

/** More than the kernel takes for a client that does not read. */
const LARGE = Buffer.alloc(24 * MIB, 'v');
const LIMITS = { requestTimeoutMs: 600_000, headersTimeoutMs: 600_000 };

/** The socket reads nothing until it is resumed. */
function send(t: ExecutionContext, port: number, ...parts: readonly (string | Buffer)[]): Socket {
  const socket = connect(port, '127.0.0.1')
    .on('error', () => undefined)
    .pause();
  t.teardown(() => socket.destroy());
  for (const part of parts) socket.write(part);
  return socket;
}

test('incomplete bodies are charged, and refuse only further large ones', async (t) => {
  const memory = new MemoryBudget({ poolBytes: 4 * MIB });
  const pool = memory.pools.client;
  const { port, url } = await startNode(t, { memory, valueBytes: MIB, limits: LIMITS });
  const head = `PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: ${MIB}\r\n\r\n`;
  const slow = [1, 2, 3].map(() => send(t, port, head, LARGE.subarray(0, 900_000)));
  await waitFor('the bodies are counted', () => pool.heldBytes > 2_700_000);
  const headers = { 'content-type': 'application/octet-stream' };
  const put = (length: number) =>
    fetch(`${url}/kv/b`, { method: 'PUT', headers, body: LARGE.subarray(0, length) });
  await assertProblem(t, await put(900_000), 429, 'overloaded');
  t.true((await put(10_000)).ok);
  for (const socket of slow) socket.destroy();
  await waitFor('the bodies are released', () => pool.heldBytes < 100_000);
  t.true((await put(900_000)).ok);
});

longTest('unread answers are charged, and refuse only large reads', async (t) => {
  const memory = new MemoryBudget({ poolBytes: 100 * MIB });
  const pool = memory.pools.client;
  const { port, url, service } = await startNode(t, { memory, limits: LIMITS });
  await service.update({ op: 'set', key: 'large', value: LARGE });
  const unread = [1, 2, 3].map(() => send(t, port, 'GET /get?key=large HTTP/1.1\r\nHost: x\r\n\r\n'));
  await waitFor('the answers are counted', () => pool.heldBytes > 3 * LARGE.length);
  await assertProblem(t, await fetch(`${url}/get?key=large`), 429, 'overloaded');
  await assertProblem(t, await fetch(`${url}/get?key=none`), 404, 'key-not-found');
  for (const socket of unread) socket.resume();
  await waitFor('the answers are released', () => pool.heldBytes < MIB);
});

longTest('a buffer that many streams send is charged once, for as long as one of them does', async (t) => {
  const memory = new MemoryBudget({ poolBytes: 100 * MIB });
  const pool = memory.pools.client;
  let sendingCount = 0;
  const listener: RequestListener = (_request, response) => {
    sendingCount += 1;
    response.once('drain', () => (sendingCount -= 1)).write(LARGE);
  };
  const { port } = await startNode(t, { memory, app: { listener }, limits: LIMITS });
  const [last, ...others] = Array.from({ length: 5 }, () =>
    send(t, port, 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'),
  ).toReversed();
  const countCopies = (): number => Math.floor(pool.heldBytes / LARGE.length);
  await waitFor('all are sending', () => sendingCount === 5);
  t.is(countCopies(), 1);
  for (const socket of others) socket.resume();
  await waitFor('one is sending', () => sendingCount === 1);
  t.is(countCopies(), 1);
  last!.resume();
  await waitFor('none is sending', () => sendingCount === 0);
  t.is(countCopies(), 0);
});

longTest('strangers that never complete a handshake give their places to a client', async (t) => {
  const { caFile, certFile, keyFile } = await certificates(t);
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: undefined };
  const memory = new MemoryBudget();
  const { anonymous, client } = memory.pools;
  const isClient = ({ headers }: { headers: object }): boolean => 'authorization' in headers;
  const { port } = await startNode(t, { memory, isClient, tls, limits: { ...LIMITS, connectionsMax: 4 } });
  const crowd = async (): Promise<void> => {
    let closedCount = 0;
    for (let count = 0; count < 8; count += 1)
      send(t, port)
        .resume()
        .once('close', () => (closedCount += 1));
    await waitFor('the port is full', () => closedCount >= 4);
  };
  await crowd();
  const socket = connectTls({
    port,
    host: '127.0.0.1',
    ca: readFileSync(caFile),
    checkServerIdentity: () => undefined,
  });
  t.teardown(() => socket.destroy());
  const ask = async (): Promise<string> => {
    socket.write('GET /livez HTTP/1.1\r\nHost: localhost\r\nAuthorization: yes\r\n\r\n');
    return String(await once(socket, 'data'));
  };
  t.regex(await ask(), /^HTTP\/1.1 200/);
  await crowd();
  t.regex(await ask(), /^HTTP\/1.1 200/);
  t.is(client.accounts.size, 1);
  t.true(anonymous.accounts.size < 4);
});

import { once } from 'node:events';
import { Agent, get } from 'node:http';
import type { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { createRpcApp } from '../../../server/http/app.js';
import { createRpcHost } from '../../../server/rpc/connection/host.js';
import { RPC_PROTOCOL } from '../../../server/rpc/connection/upgrade.js';
import { waitFor } from '../../support/wait-for.js';
import {
  CONFIG,
  MIB,
  type Node,
  type RawConnection,
  assertProblem,
  largeValueApp,
  rawConnection,
  startNode,
} from './harness.js';
import { startMemoryNode } from '../memory-node.js';
import { longTest } from '../../support/size.js';

test('an address for JSON-RPC serves nothing else', async (t) => {
  const { url } = await startNode(t, {
    app: createRpcApp({
      service: await startMemoryNode(),
      config: CONFIG,
      logger: pino({ level: 'silent' }),
      rpc: { endpoint: (body) => Promise.resolve(body.toString()) },
    }),
  });
  t.is(await (await fetch(`${url}/rpc`, { method: 'POST', body: '{}' })).text(), '{}');
  const { detail } = await assertProblem(t, await fetch(`${url}/get?key=k`), 404, 'no-such-route');
  t.true(detail.includes(`clients use ${CONFIG.advertisedHttpAddr}`), detail);
});

const BODY = '{"key":"k","value":"v"}';

/** A write that is not answered before `service.gate` opens. */
async function sendSet(t: ExecutionContext, { service, port }: Node): Promise<RawConnection> {
  const busy = await rawConnection(t, port);
  const head = `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: ${BODY.length}\r\n\r\n`;
  busy.socket.write(head + BODY);
  await waitFor('the write has arrived', () => service.proposed.length === 1);
  return busy;
}

test('stopping answers pending requests, then closes', async (t) => {
  const node = await startNode(t);
  let open = (): void => undefined;
  node.service.gate = new Promise((resolve) => (open = resolve));
  const idle = await rawConnection(t, node.port);
  idle.socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
  await idle.until(/"alive"/);
  const idleToo = await rawConnection(t, node.port);
  idleToo.socket.write('GET /get?key=a HTTP/1.1\r\nHost: x\r\n\r\n');
  await idleToo.until(/key-not-found/);
  const busy = await sendSet(t, node);

  const stopped = node.stop(60_000);
  await Promise.all([idle.all, idleToo.all]);
  open();
  t.regex(await busy.all, /\r\nConnection: close\r\n[^]*"success":true/);
  await stopped;
});

test('a server without connections stops at once', async (t) => {
  const { stop } = await startNode(t);
  t.is(await Promise.race([stop(60_000), setImmediate('still waiting')]), undefined);
});

test('a stopping server answers the first request of a connection that it has accepted', async (t) => {
  const { server, port, stop } = await startNode(t);
  const [{ socket, all }] = await Promise.all([rawConnection(t, port), once(server, 'connection')]);
  const stopped = stop(60_000);
  socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
  t.regex(await all, /\r\nConnection: close\r\n[^]*"alive"/);
  await stopped;
});

test('a stopping server gives other nodes time for their last calls', async (t) => {
  const host = createRpcHost({ methods: {}, logger: pino({ level: 'silent' }) });
  t.teardown(() => host.close());
  const { port, stop } = await startNode(t, { upgrade: host });
  const peer = await rawConnection(t, port);
  peer.socket.write(
    `GET /rpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${RPC_PROTOCOL}\r\n\r\n`,
  );
  await peer.until(/101 Switching Protocols/);
  const startMs = performance.now();
  await stop(60_000);
  t.true(performance.now() - startMs >= 300);
});

test('a client that has closed its sending side still gets its answer, however late', async (t) => {
  const node = await startNode(t);
  let open = (): void => undefined;
  node.service.gate = new Promise((resolve) => (open = resolve));
  const accepting = once(node.server, 'connection') as Promise<[Socket]>;
  const { socket, all } = await sendSet(t, node);
  const [accepted] = await accepting;
  socket.end();
  await waitFor('the server knows it', () => accepted.readableEnded);
  open();
  t.regex(await all, /"success":true/);
});

longTest('stopping gives a slow reader time to read its answer', async (t) => {
  const { port, stop } = await startNode(t, { app: largeValueApp(32 * MIB) });
  const idle = await rawConnection(t, port);
  const { socket, all } = await rawConnection(t, port);
  socket.write(`GET /get?key=a HTTP/1.1\r\nHost: x\r\n\r\n`);
  await once(socket, 'data');
  socket.pause();
  const stopped = stop(60_000);
  await idle.all;
  socket.resume();
  t.true((await all).length > 32 * MIB);
  await stopped;
});

test('requests that exceed the grace period are aborted', async (t) => {
  const node = await startNode(t);
  node.service.gate = new Promise(() => undefined);
  const busy = await sendSet(t, node);
  await node.stop(20);
  t.is(await busy.all, '');
});

longTest('pipelined writes are executed separately and in order', async (t) => {
  const { service, port } = await startNode(t);
  let open = (): void => undefined;
  service.gate = new Promise((resolve) => (open = resolve));
  const client = await rawConnection(t, port);
  const set = (value: number): string => {
    const body = JSON.stringify({ key: 'k', value: String(value) });
    return `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  };
  const get = 'GET /get?key=k HTTP/1.1\r\nHost: x\r\n\r\n';
  const last = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';
  const values = Array.from({ length: 100 }, (_, at) => at);
  client.socket.write(values.map((value) => set(value) + get).join('') + last);
  await waitFor('the first has arrived', () => service.proposed.length > 0);
  const other = await rawConnection(t, port);
  other.socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
  await other.until(/"alive"/);
  t.is(service.proposed.length, 1);
  open();
  const read = [...(await client.all).matchAll(/"value":"(\d+)"/g)].map(([, value]) => Number(value));
  t.deepEqual(read, values);
});

longTest('pipelined reads are executed a few at a time', async (t) => {
  const { service, port } = await startNode(t);
  let open = (): void => undefined;
  const gate = new Promise<void>((resolve) => (open = resolve));
  const read = service.read.bind(service);
  let started = 0;
  service.read = async (keys, consistency) => {
    started += 1;
    await gate;
    return read(keys, consistency);
  };
  const client = await rawConnection(t, port);
  const get = 'GET /kv/k HTTP/1.1\r\nHost: x\r\n\r\n';
  const last = 'GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n';
  client.socket.write(get.repeat(100) + last);
  await waitFor('the first have arrived', () => started >= 32);
  const other = await rawConnection(t, port);
  other.socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
  await other.until(/"alive"/);
  t.is(started, 32);
  open();
  t.is((await client.all).split('HTTP/1.1 404').length - 1, 100);
});

test('clients that never pause get no errors while the server stops', async (t) => {
  const { stop, port } = await startNode(t);
  const agent = new Agent({ keepAlive: true, maxSockets: 8 });
  t.teardown(() => agent.destroy());
  let answered = 0;
  const ask = (): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const request = get({ port, host: '127.0.0.1', path: '/livez', agent }, (response) => {
        answered += 1;
        response.resume().on('end', () => resolve(response.statusCode));
      });
      request.on('error', reject);
    });
  const askUntilRefused = async (): Promise<string | undefined> => {
    for (;;) {
      try {
        t.is(await ask(), 200);
      } catch (error) {
        return (error as NodeJS.ErrnoException).code;
      }
    }
  };
  const clients = Promise.all(Array.from({ length: 8 }, askUntilRefused));
  while (answered < 50) await ask();
  await stop(60_000);
  t.deepEqual(new Set(await clients), new Set(['ECONNREFUSED']));
});

test('a backup that takes long to create does not count as an idle connection', async (t) => {
  const node = await startNode(t);
  const sockets: Socket[] = [];
  node.server.on('connection', (socket: Socket) => sockets.push(socket));
  const backup = node.service.backup.bind(node.service);
  let timeoutMs: number | undefined;
  node.service.backup = (consistency) => {
    timeoutMs = sockets.at(-1)?.timeout;
    return backup(consistency);
  };
  const response = await fetch(`${node.url}/snapshot`);
  t.is(response.status, 200);
  t.true((await response.arrayBuffer()).byteLength > 0);
  t.is(timeoutMs, 600_000);
});

test('connections that pipeline at the same time keep their bodies and their order', async (t) => {
  const { port } = await startNode(t);
  const clients = await Promise.all(Array.from({ length: 6 }, () => rawConnection(t, port)));
  const values = clients.map((_, key) => [1, 2, 3].map((count) => `${key}-${count}`));
  for (const [key, { socket }] of clients.entries()) {
    const requests = values[key]!.map((value) => {
      const body = JSON.stringify({ key: `k${key}`, value });
      const set = `POST /set HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
      return `${set}GET /get?key=k${key} HTTP/1.1\r\nHost: x\r\n\r\n`;
    });
    socket.end(requests.join(''));
  }
  const answers = await Promise.all(clients.map(({ all }) => all));
  t.deepEqual(
    answers.map((text) => [...text.matchAll(/"value":"([^"]+)"/g)].map(([, value]) => value)),
    values,
  );
});

/** `node.handler` in the servers of applications. An uncaught exception fails this file. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import express from 'express';
import fc from 'fast-check';
import { fastify } from 'fastify';
import Koa from 'koa';
import mount from 'koa-mount';
import type * as Embedded from '../../../../server/embedded/index.js';
import { measureGrowth } from '../../memory/measure.js';
import { bySize, longTest, tableTest } from '../../../support/size.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

const node = await startNode({ raft: { nodeID: 'a' } }, { temporary: true });
test.after.always(() => node.stop());
const store = node.handler('/admin/store');

async function listen(t: ExecutionContext, server: Server): Promise<number> {
  t.teardown(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Resolves with the final status. */
async function send(port: number, line: string, headers: readonly string[], body = ''): Promise<number> {
  const socket = connect(port, '127.0.0.1');
  socket.write([line, 'Host: 127.0.0.1', ...headers, '', body].join('\r\n'), 'latin1');
  let received = '';
  for await (const chunk of socket) {
    received += String(chunk);
    const status = /HTTP\/1\.1 ([2-5]\d\d)/.exec(received)?.[1];
    if (status !== undefined) return Number(status);
  }
  throw new Error(`no answer to ${line}`);
}

longTest.serial('`ready()` as the probe of a server leaves nothing on the heap', async (t) => {
  const bytes = await measureGrowth(10_000, () => node.ready());
  t.true(bytes < 200, `${bytes} bytes for each call`);
});

test('a header for one connection does not reach the node', async (t) => {
  const port = await listen(t, createServer(store));
  t.is(await send(port, 'GET /admin/store/readyz HTTP/1.1', ['Trailer: x']), 200);
});

const HEADER = fc.tuple(
  fc.constantFrom(
    ...['Trailer', 'TE', 'Connection', 'Upgrade', 'Expect', 'Keep-Alive', 'Proxy-Connection', 'Host'],
    ...['Origin', 'Content-Type', 'Content-Encoding', 'Set-Cookie', 'X-Request-Id', '__proto__'],
  ),
  fc.constantFrom(
    '',
    'x',
    'close',
    'upgrade',
    'content-length, host',
    '100-continue',
    'gzip',
    '\xff',
    'a\x01',
  ),
);

const REQUEST = fc.record({
  method: fc.constantFrom('GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'OPTIONS', 'TRACE'),
  path: fc.constantFrom('', '?', '/', '//', '/readyz', '/ui/', '/kv/a', '/txn', '/%', '/\xe9', '/a\tb', 'x'),
  version: fc.constantFrom('1.0', '1.1'),
  headers: fc.array(
    HEADER.map((pair) => pair.join(': ')),
    { maxLength: 4 },
  ),
  framing: fc.constantFrom(
    ['Accept: */*', ''],
    ['Content-Length: 2', '{}'],
    ['Transfer-Encoding: chunked', '2\r\n{}\r\n0\r\nX: y\r\n\r\n'],
  ),
});

for (const insecureHTTPParser of [false, true])
  test(`every request is answered, behind a ${insecureHTTPParser ? 'lenient' : 'strict'} parser`, async (t) => {
    const port = await listen(t, createServer({ insecureHTTPParser }, store));
    const property = fc.asyncProperty(REQUEST, async ({ method, path, version, headers, framing }) => {
      const line = `${method} /admin/store${path} HTTP/${version}`;
      return ![500, 502].includes(await send(port, line, [...headers, framing[0]], framing[1]));
    });
    await t.notThrowsAsync(fc.assert(property, { numRuns: bySize({ short: 30, long: 150 }) }));
  });

test('the application may answer before the node does', async (t) => {
  const server = createServer((request, response) => {
    store(request, response);
    response.writeHead(503).write('too late');
    void node.kv.set('later', 'than the answer of the node').then(() => response.end());
  });
  const answer = await fetch(`http://127.0.0.1:${await listen(t, server)}/admin/store/readyz`);
  t.is(await answer.text(), 'too late');
});

const LOGIN = 'login=admin';

function serveKoa(app: Koa): Server {
  const handle = app.callback();
  return createServer((request, response) => void handle(request, response));
}

function createKoaAdmin(): Koa {
  return new Koa().use((ctx, next) => (ctx.get('cookie') === LOGIN ? next() : ctx.throw(401))).use(store.koa);
}

async function serveFastify(prefix: string): Promise<Server> {
  const app = fastify().addHook('preHandler', ({ headers }, reply, done) => {
    if (headers.cookie === LOGIN) done();
    else void reply.code(401).send();
  });
  await app.register(store.fastify, { prefix }).ready();
  return app.server;
}

const FRAMEWORKS: Record<string, () => Server | Promise<Server>> = {
  Express: () =>
    createServer(
      express()
        .use(({ headers }, response, next) => (headers.cookie === LOGIN ? next() : response.sendStatus(401)))
        .use('/admin/store', store),
    ),
  Koa: () => serveKoa(createKoaAdmin()),
  'koa-mount': () => serveKoa(new Koa().use(mount('/admin/store', createKoaAdmin()))),
  Fastify: () => serveFastify(''),
  'Fastify with a prefix': () => serveFastify('/admin/store'),
};

for (const [name, create] of Object.entries(FRAMEWORKS))
  tableTest(`the console loads and writes behind the login of ${name}`, async (t) => {
    const base = `http://127.0.0.1:${await listen(t, await create())}/admin/store`;
    const page = await fetch(base, { headers: { cookie: LOGIN } });
    t.is(page.url, `${base}/ui/`);
    t.regex(await page.text(), /<html/);
    for (const type of ['application/vnd.quorumkv+json', 'application/json']) {
      const body = JSON.stringify({ ops: [{ op: 'set', key: name, value: type }] });
      const write = (cookie: string) =>
        fetch(`${base}/txn`, { method: 'POST', headers: { cookie, 'content-type': type }, body });
      t.is((await write('')).status, 401);
      t.is((await write(LOGIN)).status, 200);
      t.is(await node.kv.get(name), type);
    }
  });

test('below a router of Express, the handler asks for the whole path', async (t) => {
  const app = express().use('/outer', express.Router().use('/admin/store', store));
  const answer = await fetch(`http://127.0.0.1:${await listen(t, createServer(app))}/outer/admin/store/ui/`);
  t.is(answer.status, 404);
  t.regex(await answer.text(), /node\.handler the full path/);
});

test('the plain handler tells Koa and Fastify which form to use', async (t) => {
  const koa = new Koa().use(mount('/admin/store', store));
  const failed = once(koa, 'error');
  await fetch(`http://127.0.0.1:${await listen(t, serveKoa(koa))}/admin/store/ui/`);
  t.regex(String(await failed), /app\.use\(handler\.koa\)/);
  const { body } = await fastify().all('/admin/store/*', store).inject('/admin/store/ui/');
  t.regex(body, /app\.register\(handler\.fastify\)/);
});

test('the handler requires the credentials of the node, unless it is given full access', async (t) => {
  const token = 'reader-0123456789';
  const clients = [
    { name: 'reader', sha256: createHash('sha256').update(token).digest('hex'), rights: 'read' },
  ];
  const settings = { raft: { nodeID: 'b' }, auth: { clients, peerSecret: 'peers-0123456789' } } as never;
  const guarded = await startNode(settings, { temporary: true });
  t.teardown(() => guarded.stop());
  await guarded.kv.set('k', 'v');
  const port = await listen(t, createServer(guarded.handler('/')));
  const bearer = [`Authorization: Bearer ${token}`];
  t.is(await send(port, 'GET /readyz HTTP/1.1', []), 200);
  t.is(await send(port, 'GET /kv/k HTTP/1.1', []), 401);
  t.regex(await (await fetch(`http://127.0.0.1:${port}/kv/k`)).text(), /fullAccess/);
  t.is(await send(port, 'GET /kv/k HTTP/1.1', bearer), 200);
  t.is(await send(port, 'DELETE /kv/k HTTP/1.1', bearer), 403);
  const open = await listen(t, createServer(guarded.handler('/', { fullAccess: true })));
  t.is(await send(open, 'DELETE /kv/k HTTP/1.1', bearer), 200);
  t.throws(() => guarded.handler('/', { fullaccess: true } as never), {
    message: /only option is fullAccess/,
  });
});

/** The console behind the middleware of an application, and behind a proxy. */

import { once } from 'node:events';
import { createServer, request, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import express from 'express';
import { fastify } from 'fastify';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import type * as Embedded from '../../../server/embedded/index.js';
import { needs } from '../../support/needs.js';
import { BROWSER, launch } from '../../real/console/browser.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;
const test = needs(BROWSER).serial;

async function listen(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  t.teardown(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Like `proxy_pass` of nginx, it takes its path off, and replaces `Host`. */
function proxyTo(origin: string): RequestListener {
  return (incoming, response) => {
    const { host: _host, ...headers } = incoming.headers;
    const upstream = request(origin + incoming.url!, { method: incoming.method, headers }, (answer) => {
      answer.once('error', () => response.destroy());
      // Under Node.js 24, `pipeline` would throw if the browser has left the page meanwhile.
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    });
    response.once('close', () => upstream.destroy());
    incoming.pipe(upstream.on('error', () => response.destroy()));
  };
}

async function start(t: ExecutionContext, ...middleware: express.RequestHandler[]) {
  const [httpAddr = ''] = await freeAddresses(1);
  const node = await startNode({ raft: { nodeID: 'a' }, httpAddr }, { temporary: true });
  t.teardown(() => node.stop());
  await node.kv.set('colour', 'blue');
  const app = await listen(
    t,
    express().use('/admin/store', ...middleware, node.handler('/admin/store', { fullAccess: true })),
  );
  const browser = await launch();
  t.teardown(() => browser.close());
  const page = await browser.newPage({ httpCredentials: { username: 'me', password: 'of the proxy' } });
  const edit = async (url: string, value: string): Promise<void> => {
    await page.goto(`${url}#/keys?key=colour`);
    await page.getByRole('button', { name: 'Change' }).click();
    await page.getByLabel('Value').fill(value);
  };
  const save = () => page.getByRole('button', { name: 'Save' }).click();
  const checkSaved = async (value: string): Promise<void> => {
    await page.locator('pre', { hasText: value }).waitFor();
    t.is(await node.kv.get('colour'), value);
  };
  return { node, app, httpAddr, page, edit, save, checkSaved };
}

test('the console writes below the path of a proxy, and behind body parsers', async (t) => {
  const { app, httpAddr, edit, save, checkSaved } = await start(t, express.json(), express.text());
  const proxy = await listen(
    t,
    express()
      .use('/app', proxyTo(app))
      .use('/kv', proxyTo(`http://${httpAddr}`)),
  );
  for (const path of ['/kv/', '/kv/ui', '/app/admin/store', '/app/admin/store/', '/app/admin/store/ui']) {
    await edit(proxy + path, path);
    await save();
    await checkSaved(path);
  }
});

test('the console says why it cannot write through a route of Fastify', async (t) => {
  const { node, page, edit, save } = await start(t);
  const store = node.handler('/store', { fullAccess: true });
  const app = fastify().all('/store/*', ({ raw }, reply) => store(raw, reply.hijack().raw));
  await app.ready();
  await edit(`${await listen(t, (...args) => app.routing(...args))}/store/ui/`, 'red');
  await save();
  await page.getByText('register handler.fastify').waitFor();
  t.is(await node.kv.get('colour'), 'blue');
});

test('the console says when the login in front of it has expired, and keeps the input', async (t) => {
  let refusal: number | undefined;
  const { app, page, edit, save, checkSaved } = await start(t, (_request, response, next) => {
    if (refusal === undefined) next();
    else response.status(refusal).location('/login').json({ message: 'log in' });
  });
  for (const status of [302, 401]) {
    await edit(`${app}/admin/store`, `after ${status}`);
    refusal = status;
    await save();
    await page.getByText(/sign in again.*out of date/).waitFor();
    t.notRegex(await page.innerText('main'), /is not responding|may have been applied/);
    refusal = undefined;
    await save();
    await checkSaved(`after ${status}`);
  }
});

test('the console explains why its token fails behind Basic authentication', async (t) => {
  const { app, page } = await start(t, ({ headers }, response, next) => {
    if (headers.authorization === undefined) next();
    else response.set('WWW-Authenticate', 'Basic realm="proxy"').sendStatus(401);
  });
  await page.addInitScript("sessionStorage.setItem('kv-token', 'a-token')");
  await page.goto(`${app}/admin/store`);
  t.regex(await page.getByRole('alert').first().innerText(), /Basic authentication.*token/);
});

test('the console writes on a follower that redirects to its leader', async (t) => {
  const addresses = await freeAddresses(2);
  const nodes = addresses.map((address, at) => ({ id: `n${at}`, rpcAddr: address, httpAddr: address }));
  const http = { onFollower: 'redirect' } as const;
  const running = await Promise.all(
    nodes.map(({ id }) => startNode({ raft: { nodeID: id }, nodes, http }, { temporary: true })),
  );
  for (const node of running) t.teardown(() => node.stop());
  for (const node of running) await node.ready();
  const { kv } = running[0]!;
  await kv.set('colour', 'red');
  const { page, edit, save } = await start(t);
  for (const address of addresses) {
    await edit(`http://${address}/`, address);
    await save();
    await page.locator('pre', { hasText: address }).waitFor();
    t.is(await kv.get('colour'), address);
  }
});

/** The recipes of the manual, taken from their pages, in the races that they are written for. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { transformSync } from 'esbuild';
import express from 'express';
import session from 'express-session';
import { KVClient } from 'quorumkv';
import { expressSessionStore } from 'quorumkv/session';
import { simulateCluster } from '../../apps/testing/index.js';
import { startProxiedNode } from '../client/proxied-node.js';
import { waitFor } from '../support/wait-for.js';
import { createBrowser } from '../apps/testing/web-requests.js';
import { longTest } from '../support/size.js';
import { blocksOf, readPage } from './blocks.js';

const findBlock = (page: string, name: string): string =>
  blocksOf(readPage(page)).find(({ text }) => text.includes(name))!.text;

async function importSource<T>(source: string): Promise<T> {
  const { code } = transformSync(source, { loader: 'ts' });
  return (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as T;
}

interface Logins {
  readonly logIn: (request: express.Request, user: string, check: () => Promise<void>) => Promise<void>;
  readonly logOutEverywhere: (user: string) => Promise<unknown>;
}

longTest(
  'the recipe for a logout ends all sessions of one user, also those in use or in a login',
  async (t) => {
    const text = findBlock('client/STORES.md', 'logOutEverywhere');
    const { install } = await importSource<{ install: (kv: KVClient, app: express.Express) => Logins }>(
      `${text.replace('const logouts', 'export function install(kv, app) { $&')}
    return { logIn, logOutEverywhere }; }`,
    );
    const kv = new KVClient([(await (await startProxiedNode(t)).serve()).address]);
    t.teardown(() => kv.close());
    const store = expressSessionStore(kv, session);
    const app = express().use(session({ store, secret: 's', resave: false, saveUninitialized: false }));
    const { logIn, logOutEverywhere } = install(kv, app);
    const held: (() => void)[] = [];
    app.use(async (request, response) => {
      const hold = async (): Promise<void> => {
        if ('slow' in request.query) await new Promise<void>((resolve) => void held.push(resolve));
      };
      await (request.path === '/login' ? logIn(request, String(request.headers['user']), hold) : hold());
      const data: session.Session & { login?: { user: string }; visits?: number } = request.session;
      data.visits = (data.visits ?? 0) + 1;
      response.send(data.login?.user ?? 'nobody');
    });
    const server = app.listen(0, '127.0.0.1');
    t.teardown(() => server.close().closeAllConnections());
    await once(server, 'listening');
    const open = () => createBrowser(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const [laptop, phone, tablet] = [open(), open(), open()];

    await Promise.all([laptop('/login'), phone('/login'), laptop('/login', 'bob')]);
    t.deepEqual([await laptop('/'), await phone('/')], ['200 ada', '200 ada']);
    const late = [phone('/?slow'), tablet('/login?slow')];
    await waitFor('both requests are in progress', () => held.length === 2);
    await logOutEverywhere('ada');
    for (const release of held) release();
    await Promise.all(late);
    for (const browser of [laptop, phone, tablet]) t.is(await browser('/'), '200 nobody');
    t.is(await laptop('/', 'bob'), '200 bob');
    await phone('/login');
    t.deepEqual([await phone('/'), await laptop('/')], ['200 ada', '200 nobody']);
  },
);

longTest('the recipe that waits for queues misses no job that moves between them', async (t) => {
  const text = findBlock('docs/applications/testing-your-application.md', 'waitUntilIdle');
  const { waitUntilIdle } = await importSource<{
    waitUntilIdle: (kv: object, pause: () => Promise<unknown>) => Promise<number>;
  }>(`export ${/^async function[^]*?^}/m.exec(text)![0]}`);
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  const [a, b] = [kv.queue('a', { maxAttempts: 2, backoffMs: 50 }), kv.queue('b')];
  const HOPS = 12;
  for (const [queue, other] of [
    [a, b],
    [b, a],
  ] as const)
    queue.work(
      async (job) => {
        await cluster.sleep(100);
        if (Number(job.value) === HOPS) throw new Error('the end');
        await job
          .atomic()
          .enqueue(other, String(Number(job.value) + 1), { maxAttempts: 2, backoffMs: 50 })
          .commit();
      },
      { onError: () => undefined },
    );
  // A listing so slow that the job is always in the queue that it does not count.
  const slow = {
    async *queues() {
      for (const queue of [a, b]) {
        const endMs = cluster.nowMs + 150;
        let stats = await queue.stats();
        while (stats.waiting + stats.active > 0 && cluster.nowMs < endMs) {
          await cluster.sleep(5);
          stats = await queue.stats();
        }
        yield stats;
      }
    },
  };
  await cluster.until(() => a.enqueue('0'));
  t.is(await cluster.until(() => waitUntilIdle(slow, () => cluster.sleep(1))), 1);
  t.like(await cluster.until(() => a.stats()), { completed: HOPS / 2, failed: 2, dead: 1 });
});

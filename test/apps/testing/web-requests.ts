/** Web applications on our stores and on their framework's own, in simulated time. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import express from 'express';
import type { rateLimit } from 'express-rate-limit';
import type session from 'express-session';
import { rateLimitStore } from 'quorumkv/rate-limit';
import { expressSessionStore } from 'quorumkv/session';
import { simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';

/** Requests come just after whole ticks and expiries between them, so latency decides nothing. */
export const TICK_MS = 10_000;
export const MAX_AGE_MS = 2.5 * TICK_MS;
const FAR_DATE_MS = Date.UTC(2060, 0);

export type WebWorld = Awaited<ReturnType<typeof startWorld>>;

/** Starts a node, whose time is that of `Date.now` until the test ends. The test must be serial. */
export async function startWorld(t: ExecutionContext, seed = 1) {
  const cluster = simulateCluster({ seed, nodes: 1 });
  const { now } = Date;
  t.teardown(() => void (Date.now = now));
  const kv = cluster.client();
  const { ttlMs = 0 } = await cluster.until(() => kv.incrementEntry('clock', 1, { expiresAt: FAR_DATE_MS }));
  const startMs = FAR_DATE_MS - ttlMs - cluster.nowMs;
  Date.now = () => Math.floor(startMs + cluster.nowMs);
  await cluster.run(TICK_MS + 1 - cluster.nowMs);
  let last: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(task: () => Promise<T>): Promise<T> => (last = last.then(task, task));
  const run = <T>(task: () => Promise<T>) => inTurn(() => cluster.until(task));
  return {
    kv,
    run,
    /** With `isOutage`, the node is down for all but the last half of a tick. */
    pass: (ticks: number, isOutage = false) =>
      inTurn(async () => {
        if (isOutage) cluster.crash('n1');
        await cluster.run((ticks - 0.5) * TICK_MS - (cluster.nowMs % TICK_MS));
        cluster.heal();
        await cluster.run(TICK_MS / 2 + 1);
      }),
    /** Makes the simulation run during these methods, which call back or return a promise. */
    drive<Store extends object>(store: Store, names: readonly (keyof Store)[]): Store {
      for (const name of names) {
        const method = store[name] as (...args: unknown[]) => unknown;
        Reflect.set(store, name, (...args: unknown[]) => {
          if (typeof args.at(-1) !== 'function') return run(() => Promise.resolve(method(...args)));
          const callback = args.pop() as (...results: unknown[]) => void;
          const call = () =>
            new Promise<unknown[]>(
              (resolve) => void method(...args, (...results: unknown[]) => resolve(results)),
            );
          return run(call).then((results) => callback(...results));
        });
      }
      return store;
    },
  };
}

/** Resolves with the answer as one line. Users keep their cookies, even expired ones. */
export type Browser = (path: string, user?: string) => Promise<string>;

export function createBrowser(origin: string): Browser {
  const cookies = new Map<string, string>();
  return async (path, user = 'ada') => {
    const response = await fetch(origin + path, { headers: { user, cookie: cookies.get(user) ?? '' } });
    const cookie = response.headers.getSetCookie().at(-1)?.split(';')[0];
    if (cookie?.endsWith('=') === false) cookies.set(user, cookie);
    return [response.status, await response.text(), response.headers.get('x-ratelimit-remaining')]
      .join(' ')
      .trim();
  };
}

export interface ExpressModules {
  readonly session: typeof session;
  readonly rateLimit: typeof rateLimit;
}

/** Without a world, it has the framework's stores in memory. */
export async function startExpress(
  t: ExecutionContext,
  modules: ExpressModules,
  options: Partial<session.SessionOptions>,
  world?: WebWorld,
): Promise<Browser> {
  const sessions = modules.session({
    secret: 's',
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: MAX_AGE_MS },
    ...options,
    store: world?.drive(expressSessionStore(world.kv, modules.session), ['get', 'set', 'touch', 'destroy']),
  });
  const limiter = modules.rateLimit({
    windowMs: 4.5 * TICK_MS,
    limit: 2,
    keyGenerator: ({ headers }) => String(headers['user']),
    ...(world && { store: world.drive(rateLimitStore(world.kv), ['increment']) }),
  });
  const app = express()
    .use('/limited', limiter)
    .use(sessions, async (request, response) => {
      const { path } = request;
      const call = (name: 'regenerate' | 'destroy' | 'save') =>
        promisify((done: (error: unknown) => void) => void request.session[name](done))();
      if (path === '/login') await call('regenerate');
      const data: session.Session & { user?: string; visits?: number } = request.session;
      if (path === '/login') data.user = String(request.headers['user']);
      if (path === '/visit') data.visits = (data.visits ?? 0) + 1;
      if (path === '/remember') data.cookie.maxAge = 3 * MAX_AGE_MS;
      if (path === '/save') await call('save');
      if (path === '/logout') await call('destroy');
      response.send(`${data.user ?? 'nobody'} ${data.visits ?? ''}`);
    });
  const server = app.listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return createBrowser(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

const PATHS = [
  '/login',
  '/login',
  '/',
  '/',
  '/visit',
  '/save',
  '/remember',
  '/logout',
  '/limited',
  '/limited',
];

/** Sends a random sequence of requests, with pauses and outages between them, to both stores. */
export async function compareStores(
  t: ExecutionContext,
  seed: number,
  start: (world?: WebWorld) => Promise<Browser>,
  steps = 120,
): Promise<void> {
  const world = await startWorld(t, seed);
  const random = new Random(seed);
  const sides = [await start(world), await start()].map((request) => ({ request, answers: [] as string[] }));
  for (let step = 0; step < steps; step += 1) {
    if (random.next() < 0.3) await world.pass(random.pick([1, 1, 2, 3]), random.next() < 0.5);
    const [path, user] = [random.pick(PATHS), random.pick(['ada', 'bob'])];
    for (const { request, answers } of sides)
      answers.push(`${step} ${user} ${path}: ${await request(path, user)}`);
  }
  t.deepEqual(sides[0]!.answers, sides[1]!.answers);
  for (const answer of ['/: 200 ada', '/: 200 nobody'])
    t.true(
      sides[0]!.answers.some((line) => line.includes(answer)),
      answer,
    );
}

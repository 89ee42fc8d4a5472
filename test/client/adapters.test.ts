/** The stores for sessions and rate limits under Express. `test/real/` has Fastify. */

import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import ava, { type ExecutionContext } from 'ava';
import express, { type Express } from 'express';
import { rateLimit, type Options as LimitOptions } from 'express-rate-limit';
import session, { type SessionOptions } from 'express-session';
import { KeyvQuorum } from 'quorumkv-client/keyv';
import { rateLimitStore } from 'quorumkv-client/rate-limit';
import { expressSessionStore, fastifySessionStore } from 'quorumkv-client/session';
import { createAdapter } from 'quorumkv-client/socket.io';
import { waitFor } from '../support/wait-for.js';
import { longTest } from '../support/size.js';
import { clientOf } from './helpers.js';
import { shareClock, startProxiedNode } from './proxied-node.js';
import { problem } from './scripted-server.js';

declare module 'express-session' {
  interface SessionData {
    user: string;
    visits: number;
  }
}

const test = ava.serial;

const HOUR_MS = 3_600_000;

async function setUp(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  await shareClock(t, node);
  const server = await node.serve();
  return { node, server, kv: clientOf(t, server.address) };
}

/** Resolves with a function that requests a path like a browser that keeps its first cookie. */
async function serve(t: ExecutionContext, app: Express) {
  const server = app.set('env', 'test').listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  let cookie = '';
  return async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
    cookie ||= response.headers.get('set-cookie')?.split(';')[0] ?? '';
    return { status: response.status, headers: response.headers, text: await response.text() };
  };
}

async function startSessions(t: ExecutionContext, options: Partial<SessionOptions> = {}) {
  const { node, server, kv } = await setUp(t);
  const store = expressSessionStore(kv, session);
  /** Each ends a request to `/slow`. */
  const pending: (() => void)[] = [];
  const app = express()
    .use(session({ store, secret: 's', resave: false, saveUninitialized: false, ...options }))
    .get('/login', (request, response) =>
      request.session.regenerate(() => response.send((request.session.user = 'ada'))),
    )
    .get('/logout', (request, response) => request.session.destroy(() => response.end()))
    .get('/user', (request, response) => response.send(request.session.user ?? 'nobody'))
    .get('/slow', (request, response) => {
      if ('change' in request.query) request.session.visits = 1;
      pending.push(() => response.end());
    });
  const readActive = async () => [...(await node.entries())].filter(([key]) => key.includes('/active/'));
  return { node, server, store, pending, readActive, request: await serve(t, app) };
}

test('express-session: a session lasts while it is used, and expires with its cookie', async (t) => {
  const { node, request, readActive } = await startSessions(t, { cookie: { maxAge: 60_000 } });
  await request('/login');
  for (let visit = 0; visit < 2; visit += 1) {
    await node.pass(40_000);
    t.is((await request('/user')).text, 'ada');
  }
  await node.pass(61_000);
  t.deepEqual(await readActive(), []);
  t.is((await request('/user')).text, 'nobody');
});

longTest.serial('express-session: every form of cookie keeps a login for as long as it says', async (t) => {
  const { kv } = await setUp(t);
  const forms: [change: object, hours: number][] = [
    ...[false, null, undefined].flatMap((none): [object, number][] => [
      [{ expires: none }, 24],
      [{ maxAge: none }, 24],
    ]),
    [{ maxAge: 2 * HOUR_MS }, 2],
    [{ expires: new Date(Date.now() + 2 * HOUR_MS) }, 2],
  ];
  for (const [at, [change, hours]] of forms.entries()) {
    const store = expressSessionStore(kv, session, { prefix: `${at}/` });
    const options = {
      store,
      secret: 's',
      resave: false,
      saveUninitialized: false,
      cookie: { maxAge: HOUR_MS },
    };
    const app = express().use(session(options), ({ path, session: data }, response) => {
      if (path === '/login') Object.assign(Object.assign(data, { user: 'ada' }).cookie, change);
      response.send(data.user ?? 'nobody');
    });
    const request = await serve(t, app);
    for (const path of ['/login', '/user', '/user']) t.is((await request(path)).text, 'ada');
    const { entries } = await kv.listPage({ prefix: `${at}/` });
    t.deepEqual(
      entries.map(({ ttlMs = 0 }) => Math.round(ttlMs / HOUR_MS)),
      [hours],
      String(at),
    );
  }
});

longTest.serial(
  'express-session: a session is stored as by JSON.stringify, even with an error in it',
  async (t) => {
    const { store, readActive } = await startSessions(t);
    const data = { cookie: { expires: null, originalMaxAge: Infinity }, flash: { error: [new Error('no')] } };
    t.falsy(await new Promise((resolve) => store.set('id', data, resolve)));
    t.deepEqual(
      (await readActive()).map(([, { value }]) => String(value)),
      [JSON.stringify(data)],
    );
  },
);

for (const [what, path] of [
  ['touches', '/slow'],
  ['saves', '/slow?change'],
] as const)
  longTest(
    `express-session: a request that ${what} its session after a logout does not undo it`,
    async (t) => {
      const { request, pending, readActive } = await startSessions(t);
      await request('/login');
      const slow = request(path);
      const finish = await waitFor('the request has its session', () => pending[0]);
      await request('/logout');
      finish();
      t.is((await slow).status, 200);
      t.deepEqual(await readActive(), []);
      t.is((await request('/user')).text, 'nobody');
    },
  );

longTest('express-session: sessions are listed, counted and cleared for good', async (t) => {
  const { store, request, pending, readActive } = await startSessions(t);
  await request('/login');
  const [key, { ttlMs = 0 }] = (await readActive())[0]!;
  t.true(ttlMs > 23 * HOUR_MS && ttlMs <= 24 * HOUR_MS, 'the cookie has no expiry');
  t.like(await promisify(store.all)(), { [key.slice('sessions/active/'.length)]: { user: 'ada' } });
  t.is(await promisify(store.length)(), 1);
  const slow = request('/slow?change');
  const finish = await waitFor('the request has its session', () => pending[0]);
  await promisify(store.clear)();
  finish();
  await slow;
  t.is(await promisify(store.length)(), 0);
});

longTest('express-session: a failure of the store is an error, not a logout', async (t) => {
  const { server, request } = await startSessions(t);
  await request('/login');
  server.script(problem('forbidden'));
  t.is((await request('/user')).status, 500);
});

async function startLimited(t: ExecutionContext, options: Partial<LimitOptions> = {}) {
  const { node, kv } = await setUp(t);
  const start = async () => {
    const limiter = rateLimit({ store: rateLimitStore(kv), windowMs: 60_000, limit: 3, ...options });
    const app = express().use(limiter, (request, response) =>
      response.sendStatus(Number(request.path.slice(1))),
    );
    return { limiter, request: await serve(t, app) };
  };
  return { node, first: await start(), second: await start() };
}

test('express-rate-limit: instances share one limit, and report the end of its window', async (t) => {
  const { node, first, second } = await startLimited(t);
  const answers = await Promise.all(
    [first, second, first, second, first].map(({ request }) => request('/200')),
  );
  t.deepEqual(answers.map(({ status }) => String(status)).toSorted(), ['200', '200', '200', '429', '429']);
  await node.pass(45_000);
  const retryAfter = Number((await second.request('/200')).headers.get('retry-after'));
  t.true(retryAfter > 0 && retryAfter <= 15, String(retryAfter));
  t.like(await first.limiter.getKey('127.0.0.1'), { totalHits: 6 });
  await node.pass(16_000);
  t.is(await first.limiter.getKey('127.0.0.1'), undefined);
  t.is((await first.request('/200')).headers.get('x-ratelimit-remaining'), '2');
});

longTest('express-rate-limit: a request that is skipped does not count', async (t) => {
  const { first } = await startLimited(t, { skipFailedRequests: true, keyGenerator: () => '' });
  await first.request('/200');
  await first.request('/404');
  await waitFor('it is taken back', async () => (await first.limiter.getKey(''))?.totalHits === 1);
  await first.limiter.resetKey('');
  t.is(await first.limiter.getKey(''), undefined);
});

longTest.serial(
  'the store for rate limits leaves no counter without an expiry, and resets only its own',
  async (t) => {
    const { node, kv } = await setUp(t);
    const store = rateLimitStore(kv, { prefix: 'limits/' });
    await t.throwsAsync(store.increment('a'), { message: /no windowMs/ });
    store.init({ windowMs: 1000 });
    await store.decrement('ended');
    await store.increment('a');
    await kv.set('limits/other', '');
    t.deepEqual([...(await node.entries()).keys()], ['limits/hits/1000/dynamic/a', 'limits/other']);
    await store.resetAll();
    t.deepEqual([...(await node.entries()).keys()], ['limits/other']);
  },
);

longTest('express-rate-limit: limiters with another window or limit have their own counters', async (t) => {
  const { kv } = await setUp(t);
  const createLimiter = (windowMs: number, limit: number) => {
    const store = rateLimitStore(kv);
    return { store, limiter: rateLimit({ store, windowMs, limit }) };
  };
  const [login, api, other] = [
    createLimiter(HOUR_MS, 3),
    createLimiter(HOUR_MS, 9),
    createLimiter(60_000, 3),
  ];
  const app = express().use(api.limiter).use('/login', login.limiter);
  const request = await serve(
    t,
    app.use((_, response) => response.end()),
  );
  const statuses = [];
  for (const path of ['/', '/login', '/', '/login', '/login', '/login'])
    statuses.push((await request(path)).status);
  t.deepEqual(statuses, [200, 200, 200, 200, 200, 429]);
  t.not(login.store.prefix, api.store.prefix);
  t.is(await other.store.get('127.0.0.1'), undefined);
  await api.store.resetAll();
  t.like(await createLimiter(HOUR_MS, 3).store.get('127.0.0.1'), { totalHits: 4 });
});

longTest.serial('express-rate-limit: limits that are strings have their own counters', async (t) => {
  const { kv } = await setUp(t);
  const hits = [];
  for (const limit of ['100', '5', 5]) {
    const store = rateLimitStore(kv);
    rateLimit({ store, limit: limit as number });
    hits.push((await store.increment('a')).totalHits);
  }
  t.deepEqual(hits, [1, 1, 2]);
});

test('a store without a limiter resets the counters of all limiters with its prefix', async (t) => {
  const { node, kv } = await setUp(t);
  for (const limiter of [{ windowMs: HOUR_MS, limit: 5 }, { windowMs: HOUR_MS }, { windowMs: 60_000 }]) {
    const store = rateLimitStore(kv);
    store.init(limiter);
    await Promise.all(['::/56', '::/56/other'].map((key) => store.increment(key)));
  }
  await rateLimitStore(kv).resetKey('::/56');
  const keys = [...(await node.entries()).keys()];
  t.deepEqual(
    keys.map((key) => key.split('::').at(-1)),
    Array<string>(3).fill('/56/other'),
  );
  await rateLimitStore(kv).resetAll();
  t.is((await node.entries()).size, 0);
});

for (const skewMs of [-90_000, 90_000])
  longTest.serial(
    `sessions and Keyv entries last their time if the application's clock is off by ${skewMs} ms`,
    async (t) => {
      const { node, kv } = await setUp(t);
      const { now } = Date;
      Date.now = () => now() + skewMs;
      const [cache, store] = [new KeyvQuorum(kv), expressSessionStore(kv, session)];
      const sessions = {
        get: promisify(store.get),
        set: promisify(store.set),
        touch: promisify(store.touch),
      };
      const createSession = () => ({ cookie: { expires: new Date(Date.now() + 60_000) } }) as never;
      await cache.set('duration', 'v', 60_000);
      await cache.set('date', 'v', Date.now() + 60_000);
      await sessions.set('id', createSession());
      const read = async () => [
        ...(await cache.hasMany(['duration', 'date'])),
        (await sessions.get('id')) !== null,
      ];
      await node.pass(40_000);
      t.deepEqual(await read(), [true, true, true]);
      await sessions.touch('id', createSession());
      await node.pass(40_000);
      t.deepEqual(await read(), [false, false, true]);
      await node.pass(21_000);
      t.deepEqual(await read(), [false, false, false]);
    },
  );

longTest.serial('the stores accept a prefix that ends in a letter', async (t) => {
  const { node, kv } = await setUp(t);
  const limits = rateLimitStore(kv, { prefix: 'limit' });
  limits.init({ windowMs: HOUR_MS, limit: 5, passOnStoreError: true });
  await limits.increment('a');
  await new KeyvQuorum(kv, { prefix: 'cache' }).set('a', '1');
  const sessions = fastifySessionStore(kv, { prefix: 'sess' });
  await promisify(sessions.set.bind(sessions))('a', {});
  t.deepEqual([...(await node.entries()).keys()], ['cachea', 'limithits/3600000/5/a', 'sessactive/a']);
  t.notThrows(() => createAdapter(kv, { prefix: 'io' }));
});

test('the stores name a wrong argument', (t) => {
  const kv = clientOf(t, 'localhost:1');
  t.throws(() => rateLimitStore({ kv } as never), { message: /must be a KVClient/ });
  t.throws(() => expressSessionStore(kv, { prefix: 'a/' } as unknown as typeof session), {
    message: /express-session module/,
  });
  t.throws(() => fastifySessionStore(kv, { ttl: 5 } as never), { message: /no option ttl/ });
  t.throws(() => new KeyvQuorum(kv, { prefix: '' }), { message: /prefix must not be empty/ });
  t.throws(() => rateLimitStore(kv, { prefix: '' }), { message: /prefix must not be empty/ });
  t.throws(() => createAdapter(kv, { prefix: '' }), { message: /prefix must not be empty/ });
  t.throws(() => fastifySessionStore(kv, { prefix: '' }), { message: /prefix must not be empty/ });
});

test('compareAndSet replaces only a session that has the expected generation', async (t) => {
  const store = fastifySessionStore((await setUp(t)).kv);
  const replace = (expected: string, generation: string) => {
    const next = { cookie: {}, __fastifySessionMetadata: { generation } };
    return promisify(store.compareAndSet.bind(store))('id', expected, next);
  };
  await t.throwsAsync(replace('id', 'a'), { code: 'ENOENT' });
  await promisify(store.set.bind(store))('id', {});
  const rivals = await Promise.allSettled([replace('id', 'a'), replace('id', 'a')]);
  t.deepEqual(rivals.map(({ status }) => status).toSorted(), ['fulfilled', 'rejected']);
  await replace('a', 'b');
  await promisify(store.destroy.bind(store))('id');
  await t.throwsAsync(replace('b', 'b'), { code: 'ENOENT' });
});

longTest.serial('a logout succeeds where there is no room for its marker', async (t) => {
  const { node, server, kv } = await setUp(t);
  const store = fastifySessionStore(kv);
  await promisify(store.set.bind(store))('id', {});
  server.script(problem('disk-full'), node.step);
  await promisify(store.destroy.bind(store))('id');
  t.is(await kv.count(), 0);
});

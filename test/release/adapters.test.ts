/**
 * The stores under the oldest and the newest releases of their frameworks that the manual claims.
 * With `FRAMEWORKS=latest`, under those that npm has today.
 */

import { symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { fastifySessionStore } from 'quorumkv/session';
import { ROOT, startCluster } from '../../scripts/launcher/cluster.js';
import { type Keyv, setUp, testKeyvContract } from '../client/keyv-contract.js';
import {
  compareStores,
  createBrowser,
  type ExpressModules,
  MAX_AGE_MS,
  startExpress,
  startWorld,
  type WebWorld,
} from '../apps/testing/web-requests.js';
import { installPackages, run } from '../real/programs.js';

const VERSIONS = {
  'express-session': { oldest: '1.17.0', newest: '1.19.0' },
  'express-rate-limit': { oldest: '7.0.0', newest: '8.7.6' },
  fastify: { oldest: '5.12.10', newest: '5.12.10' },
  '@fastify/cookie': { oldest: '11.1.6', newest: '11.1.6' },
  '@fastify/session': { oldest: '11.0.0', newest: '11.2.2' },
  keyv: { oldest: '5.0.0', newest: '6.2.0' },
};
const AGES = process.env['FRAMEWORKS'] === 'latest' ? (['latest'] as const) : (['oldest', 'newest'] as const);

/** Fastify has no `touch`: every request saves its session when it ends. */
const PROGRAM = `
  import cookie from '@fastify/cookie';
  import session from '@fastify/session';
  import Fastify from 'fastify';
  import { KVClient } from 'quorumkv-client';
  import { fastifySessionStore } from 'quorumkv-client/session';

  declare module 'fastify' {
    interface Session { user?: string }
  }

  const kv = new KVClient(process.argv[2] ?? '');
  const app = Fastify();
  await app.register(cookie);
  await app.register(session, {
    store: fastifySessionStore(kv),
    secret: 's'.repeat(32),
    saveUninitialized: false,
    cookie: { secure: false, maxAge: 3_600_000 },
  });
  let onSlow: (finish: (text: string) => void) => void;
  const hasStarted = new Promise<(text: string) => void>((resolve) => (onSlow = resolve));
  app.get('/login', async (request) => (await request.session.regenerate(), (request.session.user = 'ada')));
  app.get('/logout', async (request) => (await request.session.destroy(), ''));
  app.get('/user', async (request) => request.session.user ?? 'nobody');
  app.get('/slow', () => new Promise(onSlow));

  const cookies = { sessionId: (await app.inject('/login')).cookies[0]?.value ?? '' };
  const get = async (url: string) => (await app.inject({ url, cookies })).body;
  console.log(await get('/user'));
  for await (const { ttlMs = 0 } of kv.list({ prefix: 'sessions/active/' }))
    console.log(Math.ceil(ttlMs / 600_000));
  const slow = get('/slow');
  const finish = await hasStarted;
  await get('/logout');
  finish('done');
  console.log(await slow, await get('/user'), await kv.count({ prefix: 'sessions/active/' }));
  await kv.close();`;

/** The parts of Fastify that the tests use. It is no dependency, since it demands Node.js 22. */
interface Fastify {
  register(plugin: unknown, options?: object): Promise<void>;
  get(path: string, handler: (request: FastifyRequest) => Promise<string>): void;
  listen(options: object): Promise<string>;
  close(): Promise<void>;
}

interface FastifyRequest {
  readonly url: string;
  readonly headers: { readonly user: string };
  readonly session: Record<'regenerate' | 'save' | 'destroy', () => Promise<void>> & {
    user?: string;
    visits?: number;
  };
}

type KeyvClass = new (options: object) => Keyv;
type Load = (name: string) => unknown;

async function startFastify(t: ExecutionContext, load: Load, rolling: boolean, world?: WebWorld) {
  const app = (load('fastify') as () => Fastify)();
  t.teardown(() => app.close());
  await app.register(load('@fastify/cookie'));
  await app.register(load('@fastify/session'), {
    store: world?.drive(fastifySessionStore(world.kv), ['get', 'set', 'compareAndSet', 'destroy']),
    secret: 's'.repeat(32),
    rolling,
    cookie: { secure: false, maxAge: MAX_AGE_MS },
  });
  app.get('*', async (request) => {
    if (request.url === '/login') await request.session.regenerate();
    const { url, session } = request;
    if (url === '/login') session.user = request.headers.user;
    if (url === '/visit') session.visits = (session.visits ?? 0) + 1;
    if (url === '/save') await session.save();
    if (url === '/logout') await session.destroy();
    return `${session.user ?? 'nobody'} ${session.visits ?? ''}`;
  });
  return createBrowser(await app.listen({ host: '127.0.0.1', port: 0 }));
}

for (const age of AGES) {
  let folder = '';
  const load: Load = (name): unknown => createRequire(path.join(folder, 'package.json'))(name);
  const teardowns: (() => unknown)[] = [];
  test.before(`install the ${age} releases`, async () => {
    const packages = Object.entries(VERSIONS).map(
      ([name, versions]) => `${name}@${age === 'latest' ? age : versions[age]}`,
    );
    folder = await installPackages({ teardown: (task) => void teardowns.push(task) }, packages);
  });
  test.after.always(`remove the ${age} releases`, () => teardowns.forEach((task) => void task()));

  for (const [seed, rolling] of [true, false].entries()) {
    test.serial(`${age} Express, rolling ${rolling}: the stores answer like those in memory`, (t) => {
      const modules = {
        session: load('express-session'),
        rateLimit: load('express-rate-limit'),
      } as ExpressModules;
      return compareStores(t, seed, (world) => startExpress(t, modules, { rolling }, world));
    });
    test.serial(`${age} Fastify, rolling ${rolling}: the store answers like that in memory`, (t) =>
      compareStores(t, seed, (world) => startFastify(t, load, rolling, world)),
    );
  }

  if (age !== 'oldest')
    test.serial(`${age} Fastify: a request that changes nothing writes nothing`, async (t) => {
      const world = await startWorld(t);
      const request = await startFastify(t, load, true, world);
      const readRevision = async () =>
        (await world.run(() => world.kv.transaction({ then: [{ op: 'get', prefix: 'sessions/active/' }] })))
          .results[0]!.entries[0]!.revision;
      await request('/login');
      const before = await readRevision();
      t.deepEqual([await request('/'), await readRevision()], ['200 ada', before]);
    });

  const createKeyv = (options: object): Keyv => {
    // Keyv 5.0 exports the class itself.
    const exported = load('keyv') as KeyvClass | { readonly Keyv: KeyvClass };
    return new ('Keyv' in exported ? exported.Keyv : exported)(options);
  };
  // The contract has methods that Keyv 5.0 lacks.
  if (age !== 'oldest') testKeyvContract(`${age} Keyv`, test, createKeyv);
  test(`${age} Keyv: an entry is stored with a TTL`, async (t) => {
    const { adapter, node } = await setUp(t);
    const keyv = createKeyv({ store: adapter(), namespace: 'a' });
    await keyv.set('k', 'v', 600_000);
    t.true(node.seen.some(({ bytes }) => bytes.includes('ttlMs')));
    t.is(await keyv.get('k'), 'v');
    await keyv.clear();
    t.is(await keyv.get('k'), undefined);
  });

  test.serial(
    `${age} Fastify: its types accept the store, and no pending request undoes a logout`,
    async (t) => {
      symlinkSync(path.join(ROOT, 'client'), path.join(folder, 'node_modules/quorumkv-client'));
      writeFileSync(path.join(folder, 'app.ts'), PROGRAM);
      const compiler = path.join(ROOT, 'node_modules/typescript-7/bin/tsc');
      const types = [
        '--typeRoots',
        path.join(ROOT, 'node_modules/@types'),
        '--types',
        'node',
        '--skipLibCheck',
      ];
      await run(folder, [process.execPath, compiler, '--strict', '--module', 'nodenext', ...types, 'app.ts']);
      const cluster = await startCluster(1, folder);
      t.teardown(() => cluster.stop());
      t.is(await run(folder, [process.execPath, 'app.js', cluster.nodes[0]!.http]), 'ada\n6\ndone nobody 0');
    },
  );
}

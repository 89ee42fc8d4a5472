/** The stores for Express over time. `test/release/adapters.test.ts` has Fastify, too. */

import test from 'ava';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { rateLimitStore } from 'quorumkv/rate-limit';
import { bySize, longTest, tableTest, thinOut } from '../../support/size.js';
import { compareStores, MAX_AGE_MS, startExpress, startWorld, type WebWorld } from './web-requests.js';

const MODULES = { session, rateLimit };
const OPTIONS = [{ rolling: true }, {}, { resave: true, saveUninitialized: true }];

const readSession = ({ kv, run }: WebWorld) =>
  run(async () => {
    for await (const entry of kv.list({ prefix: 'sessions/active/' })) return entry;
    throw new Error('there is no session');
  });

for (const [seed, options] of thinOut(OPTIONS, 3).entries())
  longTest.serial(
    `random requests get the answers of the stores in memory, with ${JSON.stringify(options)}`,
    (t) =>
      compareStores(
        t,
        seed,
        (world) => startExpress(t, MODULES, options, world),
        bySize({ short: 70, long: 120 }),
      ),
  );

longTest.serial('a login that has expired during an outage is over', async (t) => {
  const world = await startWorld(t);
  const request = await startExpress(t, MODULES, {}, world);
  await request('/login');
  await world.pass(3, true);
  t.is(await request('/'), '200 nobody');
});

for (const toucher of ['this release', '0.4.0'])
  longTest.serial(`a session that ${toucher} has touched beyond its maxAge survives a save`, async (t) => {
    const world = await startWorld(t);
    const request = await startExpress(t, MODULES, { rolling: true }, world);
    await request('/login');
    const { key } = await readSession(world);
    await world.pass(2);
    await (toucher === '0.4.0' ? world.run(() => world.kv.expire(key, `${MAX_AGE_MS}ms`)) : request('/'));
    await world.pass(2);
    await request('/save');
    await world.pass(2);
    t.is(await request('/'), '200 ada');
    await world.pass(3, true);
    t.is(await request('/'), '200 nobody');
  });

for (const cookie of [{ maxAge: 7_200_000 }, {}])
  longTest.serial(
    `touches within a minute write nothing, with the cookie ${JSON.stringify(cookie)}`,
    async (t) => {
      const world = await startWorld(t);
      const request = await startExpress(t, MODULES, { rolling: true, cookie }, world);
      await request('/login');
      const { revision } = await readSession(world);
      for (const isWritten of [false, true]) {
        await world.pass(4);
        await request('/');
        t.is((await readSession(world)).revision !== revision, isWritten);
      }
    },
  );

for (const skewMs of [-3_600_000, 3_600_000])
  tableTest.serial(`a rate limit holds if the application's clock is off by ${skewMs} ms`, async (t) => {
    const { kv, run, pass } = await startWorld(t);
    const { now } = Date;
    Date.now = () => now() + skewMs;
    const store = rateLimitStore(kv);
    store.init({ windowMs: MAX_AGE_MS });
    for (const totalHits of [1, 2, 3, 1]) {
      t.like(await run(() => store.increment('a')), { totalHits });
      await pass(1);
    }
  });

test.serial('limiters with different windows count the same client separately', async (t) => {
  const { kv, run, pass } = await startWorld(t);
  const [hourly, perSecond] = [rateLimitStore(kv), rateLimitStore(kv)];
  hourly.init({ windowMs: 3_600_000 });
  perSecond.init({ windowMs: 1000 });
  await run(() => hourly.increment('a'));
  const { resetTime } = await run(() => perSecond.increment('a'));
  t.true(resetTime!.getTime() <= Date.now() + 1000);
  await pass(1);
  t.like(await run(() => perSecond.increment('a')), { totalHits: 1 });
});

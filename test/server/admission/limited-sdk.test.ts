/** A limit only slows the SDK down, whatever else happens meanwhile. */

import test from 'ava';
import { simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import type { KVClient } from '../../../client/client.js';
import type { KVError } from '../../../client/errors.js';
import type { Exchange } from '../../../client/transport/transport.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';
import { contextOf, intercept, overdraw, REFUSED_CONNECTION, start } from './sdk-cluster.js';

const times = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, at) => call(at)));

const ignore = (): void => undefined;

function problem(status: number, code: string, more: object = {}, headers = {}): Exchange {
  const body = Buffer.from(JSON.stringify({ code, retryable: true, outcome: 'not-applied', ...more }));
  return { kind: 'response', status, headers, body };
}

const limited = (retryAfter = '1'): Exchange =>
  problem(429, 'rate-limited', { field: 'limits.operationsPerSecond' }, { 'retry-after': retryAfter });

/** A proxy sends the next request twice. The first copy is applied, and the second is refused. */
function repeatNext(kv: KVClient, refusal: Exchange): void {
  let isDue = true;
  intercept(kv, async (request, send) => {
    if (!isDue) return send(request);
    isDue = false;
    await send(request);
    return refusal;
  });
}

longTest('a burst outlasts the time limit under a limit of requests', async (t) => {
  const { clientOf, run } = await start(t, { limits: { requestsPerSecond: 2 } });
  const kv = clientOf('ann');
  await t.notThrowsAsync(run(times(40, () => kv.count())));
});

for (const count of [1, 5])
  test(`${count} writes whose repetition by a proxy is refused by a limit are applied once`, async (t) => {
    const { clientOf, run } = await start(t);
    const kv = clientOf('ann');
    await run(kv.set('n', '0'));
    repeatNext(kv, limited());
    await run(times(count, () => kv.increment('n')));
    t.is(await run(kv.get('n')), String(count));
  });

for (const [name, refusal] of Object.entries({ limit: limited(), election: problem(503, 'no-leader') }))
  for (const count of [1, 5])
    tableTest(`${count} jobs whose repetition by a proxy meets the ${name} are added once`, async (t) => {
      const { clientOf, clock, run } = await start(t);
      const kv = clientOf('ann');
      const queue = kv.queue('q');
      await run(kv.set('session', 'is open'));
      repeatNext(kv, refusal);
      const first = times(count, () => queue.enqueue('first'));
      await clock.run(1);
      await run(Promise.all([first, queue.enqueue('later')]));
      t.like(await run(queue.stats()), { waiting: count + 1 });
    });

test('a write that gives up after a refusal may have been applied, unlike one that was never sent', async (t) => {
  const { clientOf, run } = await start(t);
  const kv = clientOf('ann');
  await run(kv.set('session', 'is open'));
  repeatNext(kv, limited('60'));
  const fail = (key: string) => run(t.throwsAsync(kv.set(key, 'v', { timeoutMs: 500 })));
  t.like(await fail('sent'), { code: 'rate-limited', outcome: 'unknown' });
  t.like(await fail('unsent'), { code: 'rate-limited', outcome: 'not-applied' });
  t.deepEqual(await run(kv.getMany(['sent', 'unsent'])), ['v', undefined]);
});

for (const [waitMs, outcome] of [
  [5000, 'applied'],
  [70_000, 'unknown'],
] as const)
  tableTest(`a write whose session has expired after ${waitMs} ms of refusals is ${outcome}`, async (t) => {
    const { clientOf, clock, run } = await start(t);
    const kv = clientOf('ann');
    await run(kv.set('session', 'is open'));
    const endMs = clock.nowMs() + waitMs;
    const answers = [problem(409, 'session-expired', { retryable: false })];
    intercept(kv, async (request, send) =>
      clock.nowMs() < endMs ? limited() : (answers.pop() ?? send(request)),
    );
    const write = kv.set('k', 'v').then(
      () => 'applied',
      (error: unknown) => (error as KVError).outcome,
    );
    t.is(await run(write), outcome);
  });

for (const [name, refusal] of Object.entries({ limit: limited(), election: problem(503, 'no-leader') }))
  tableTest(
    `a write whose repetition meets the ${name} until a short session has expired is applied once`,
    async (t) => {
      const { clientOf, clock, run } = await start(t, { sessionTtlMs: 2000, sweeping: true });
      const kv = clientOf('ann', { timeoutMs: 100_000, retry: { attemptsMax: 1000 } });
      await run(kv.set('n', '0'));
      const endMs = clock.nowMs() + 5000;
      let isApplied = false;
      intercept(kv, async (request, send) => {
        if (clock.nowMs() >= endMs) return send(request);
        if (!isApplied) await send(request);
        isApplied = true;
        return refusal;
      });
      t.like(await run(t.throwsAsync(kv.increment('n'))), { code: 'session-expired', outcome: 'unknown' });
      t.is(await run(kv.get('n')), '1');
    },
  );

test('a write that could not connect until a short session has expired is sent in a new one', async (t) => {
  const { clientOf, clock, run } = await start(t, { sessionTtlMs: 2000, sweeping: true });
  const kv = clientOf('ann', { timeoutMs: 100_000, retry: { attemptsMax: 1000 } });
  await run(kv.set('n', '0'));
  const endMs = clock.nowMs() + 5000;
  intercept(kv, async (request, send) => (clock.nowMs() < endMs ? REFUSED_CONNECTION : send(request)));
  t.is(await run(kv.increment('n')), 1);
});

longTest('a limited burst with repeated keys outlasts a second without connections', async (t) => {
  const { clientOf, clock, run } = await start(t, { limits: { operationsPerSecond: 100 } });
  const kv = clientOf('ann');
  let isDown = false;
  intercept(kv, async (request, send) => (isDown ? REFUSED_CONNECTION : send(request)));
  const counts = times(3000, (at) => kv.increment(`n${(at * 7) % 20}`));
  counts.catch(ignore);
  for (const ms of [2500, 1000, 3300, 1000]) {
    await clock.run(ms);
    isDown = ms !== 1000;
  }
  t.deepEqual(
    await run(counts),
    Array.from({ length: 3000 }, (_, at) => Math.floor(at / 20) + 1),
  );
});

for (const autoPipeline of thinOut([true, false], 2))
  longTest(
    `a limited client asks rarely, and with its oldest calls, ${autoPipeline ? 'with' : 'without'} pipelines`,
    async (t) => {
      const { clientOf, clock, run } = await start(t);
      const kv = clientOf('ann', { autoPipeline });
      await run(kv.set('session', 'is open'));
      let requests = 0;
      let isLimited = true;
      intercept(kv, async (request, send) => ((requests += 1), isLimited ? limited('480') : send(request)));
      const order: number[] = [];
      const writes = times(1500, (at) => kv.set(`k${at}`, 'v').then(() => order.push(at)));
      await clock.run(5500);
      requests = 0;
      await clock.run(10_000);
      t.is(requests, autoPipeline ? 10 : 160);
      isLimited = false;
      await clock.run(1500);
      t.true(order.length >= 16 && order.slice(0, 16).every((at) => at < 16), 'the removed limit is noticed');
      await run(writes);
    },
  );

longTest('a client notices at once that its limit is removed', async (t) => {
  const { clientOf, clock, time, run } = await start(t);
  const [root, kv] = [clientOf('root'), clientOf('ann')];
  await run(root.auth.setUser('ann', { operationsPerSecond: 1 }));
  await run(overdraw(kv));
  const write = kv.set('k', 'v');
  await clock.run(5000);
  await run(root.auth.setUser('ann', { operationsPerSecond: null }));
  t.true((await time(() => write)) < 2.5);
});

const fillWindow = (kv: KVClient) => times(1100, (at) => kv.set(`b${at}`, 'v'));

/** What its holder does beside a lock, once its next call is due in 49 s. */
const OBSTACLES: Readonly<Record<string, (kv: KVClient) => Promise<unknown>>> = {
  'starts a watch': (kv) => kv.watch({ key: 'w' }).ready(),
  'asks for the same lock again': (kv) => kv.lock('lock', { waitMs: '1h' }),
  'fills the window of its session': fillWindow,
};

for (const autoPipeline of [true, false])
  for (const [name, obstruct] of thinOut(Object.entries(OBSTACLES), 3))
    longTest(
      `a limited client that ${name} keeps and gives back its lock and lease, ${autoPipeline ? 'with' : 'without'} pipelines`,
      async (t) => {
        const { clientOf, clock, time, run } = await start(t, { sweeping: true });
        const kv = clientOf('ann', { autoPipeline, timeoutMs: 100_000 });
        const [lock, lease] = [await run(kv.lock('lock')), await run(kv.lease())];
        await run(clientOf('root').auth.setUser('ann', { operationsPerSecond: 10 }));
        await run(overdraw(kv));
        const obstacle = obstruct(kv);
        obstacle.catch(ignore);
        await clock.run(20_000);
        t.deepEqual([lock.isHeld(), lease.isAlive()], [true, true]);
        const released = lock.release();
        // A release waits for the writes that were made under the lock, and for nothing else.
        if (obstruct === fillWindow) await run(obstacle);
        t.true((await time(async () => t.true(await released))) < 0.5);
      },
    );

/** The SDK orders these with every key that the range may hold, and so with those of a queue. */
const RANGES = { 'every key': { prefix: '' }, 'other keys': { start: 'a', end: 'c' } };

for (const [name, range] of Object.entries(RANGES))
  longTest(`a worker keeps and completes its job while a limit holds back a read of ${name}`, async (t) => {
    const { clientOf, clock, run } = await start(t, { sweeping: true });
    const [root, kv] = [clientOf('root'), clientOf('ann')];
    await run(kv.queue('q').enqueue('job'));
    const errors: unknown[] = [];
    const handler = () => new Promise<void>((resolve) => clock.after(20_000, resolve));
    const worker = kv.queue('q').work(handler, { ttlMs: 5000, onError: (error) => errors.push(error) });
    await clock.run(1000);
    await run(root.auth.setUser('ann', { operationsPerSecond: 10 }));
    await run(overdraw(kv));
    kv.transaction({ then: [{ op: 'get', ...range }] }).catch(ignore);
    await clock.run(21_000);
    t.deepEqual(errors, []);
    t.like(await run(root.queue('q').stats()), { waiting: 0, active: 0 });
    await run(worker.close());
  });

longTest(
  'writes that get no answer hold up no renewal, and only then is a second session opened',
  async (t) => {
    const { clientOf, clock, run } = await start(t, { sweeping: true });
    const kv = clientOf('ann', { autoPipeline: false, timeoutMs: 100_000 });
    let sessions = 0;
    intercept(kv, async (request, send) => {
      if (request.url.endsWith('/sessions')) sessions += 1;
      return String(request.body?.()).includes('"key":"b')
        ? problem(503, 'overloaded', {}, { 'retry-after': '60' })
        : send(request);
    });
    const lock = await run(kv.lock('lock'));
    await clock.run(10_000);
    t.is(sessions, 1);
    times(1100, (at) => kv.set(`b${at}`, 'v')).catch(ignore);
    await clock.run(20_000);
    t.deepEqual([lock.isHeld(), sessions], [true, 2]);
  },
);

longTest('a limited client keeps its lock if the leader fails during a burst', async (t) => {
  const { clientOf, clock, run } = await start(t, { limits: { operationsPerSecond: 10 }, sweeping: true });
  const kv = clientOf('ann');
  const lock = await run(kv.lock('lock'));
  // With equal backoffs, the writes would be repeated in the order of their numbers.
  const random = new Random(1);
  contextOf(kv).platform.random = () => random.between(0, 1);
  let state: 'up' | 'down' | 'replaced' = 'up';
  intercept(kv, async (request, send) => {
    const before = state;
    const answer = before === 'down' ? REFUSED_CONNECTION : await send(request);
    return before === 'up' && state !== 'up' ? { ...REFUSED_CONNECTION, sent: true } : answer;
  });
  times(2000, (at) => kv.set(`k${at % 20}`, 'v')).catch(ignore);
  await clock.run(500);
  state = 'down';
  await clock.run(900);
  state = 'replaced';
  await clock.run(25_000);
  t.true(lock.isHeld());
});

longTest('calls that may pass a burst leave room for the others', async (t) => {
  const { clientOf, time, run } = await start(t, { limits: { operationsPerSecond: 5 } });
  const kv = clientOf('ann');
  const askAgain = (): void => void kv.leases.grant(1000).then(askAgain, ignore);
  for (let at = 0; at < 40; at += 1) askAgain();
  await run(kv.get('first'));
  t.true((await time(() => kv.set('k', 'v'))) < 20);
});

longTest('a lease whose grant has waited for a limit is alive', async (t) => {
  const { clientOf, run } = await start(t, { limits: { operationsPerSecond: 10 }, sweeping: true });
  const kv = clientOf('ann');
  await run(overdraw(kv));
  t.true((await run(kv.lease())).isAlive());
});

const TEN_OPERATIONS = { limits: { operationsPerSecond: 10 }, sweeping: true };

const addOne = (kv: KVClient, key: string, options = {}) =>
  kv.transact(async (tx) => void tx.set(key, String(Number((await tx.get(key)) ?? 0) + 1)), options);

for (const keys of thinOut([90, 1], 2))
  longTest(`90 transactions on ${keys} keys only slow down`, async (t) => {
    const { clientOf, run } = await start(t, TEN_OPERATIONS);
    const kv = clientOf('ann');
    await run(times(90, (at) => addOne(kv, `n${at % keys}`)));
    t.is(await run(kv.get('n0')), String(90 / keys));
  });

longTest('a transaction outlasts reads that a node delays without a refusal', async (t) => {
  const { clientOf, time } = await start(t, { limits: { operationsPerSecond: 2 } });
  const kv = clientOf('ann');
  const readMany = () =>
    kv.transact(async (tx) => {
      for (let at = 0; at < 30; at += 1) await tx.get(`k${at}`);
    });
  t.true((await time(readMany)) > 10);
});

longTest('only a time limit of its own ends a transaction under a limit', async (t) => {
  const { clientOf, run } = await start(t, TEN_OPERATIONS);
  const kv = clientOf('ann');
  await run(overdraw(kv));
  t.like(await run(t.throwsAsync(addOne(kv, 'n', { timeoutMs: 20_000 }))), { code: 'rate-limited' });
  await run(addOne(kv, 'n'));
  t.is(await run(kv.get('n')), '1');
});

longTest('an update that a limit has delayed goes on after a conflict', async (t) => {
  const { clientOf, run } = await start(t, TEN_OPERATIONS);
  const [kv, other] = [clientOf('ann'), clientOf('root')];
  await run(overdraw(kv));
  const change = async (value: string | undefined): Promise<string> => {
    if (value === undefined) await other.set('n', 'other');
    return `${value}+own`;
  };
  t.is(await run(kv.update('n', change)), 'other+own');
});

/** A cluster with watches. For 30 s after `limit()`, it refuses the ordinary calls of `kv`. */
function startWithWatches() {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  const { clock } = contextOf(kv);
  let endMs = -Infinity;
  intercept(kv, async (request, send) => {
    const isInLane = /\/(set|unlock)$/.test(request.url) || String(request.body?.()).includes('"unlock"');
    return clock.nowMs() < endMs && !isInLane ? limited() : send(request);
  });
  const limit = (): void => void (endMs = clock.nowMs() + 30_000);
  return { cluster, kv, clock, limit };
}

longTest('a mirror syncs under a limit', async (t) => {
  const { cluster, kv, limit } = startWithWatches();
  const mirror = await cluster.until(() => kv.mirror('m/'));
  await cluster.until(() => cluster.client().set('m/a', 'v'));
  limit();
  await cluster.until(() => mirror.sync());
  t.is(mirror.get('m/a'), 'v');
});

for (const heldMs of [2000, 6000])
  longTest(`a limited waiter uses a lock that is handed over to it after ${heldMs} ms`, async (t) => {
    const { cluster, kv, clock, limit } = startWithWatches();
    const other = cluster.client();
    await cluster.until(async () => {
      const first = await other.lock('lock');
      const waiting = kv.lock('lock', { waitMs: '1m' });
      await cluster.sleep(500);
      limit();
      await cluster.sleep(heldMs);
      await first.release();
      const releasedMs = clock.nowMs();
      const second = await waiting;
      t.true(clock.nowMs() - releasedMs < 1000);
      t.true(second.token > first.token);
      await cluster.sleep(15_000);
      t.true(second.isHeld());
      t.true(await second.release());
      await cluster.sleep(20_000);
      t.false(await other.has('lock'));
    });
  });

for (const options of [{}, { ttlMs: 500 }, { waitMs: 20_000 }])
  tableTest(`a free lock with ${JSON.stringify(options)} is got under a limit, and lasts`, async (t) => {
    const { clientOf, clock, run } = await start(t, TEN_OPERATIONS);
    const kv = clientOf('ann');
    await run(overdraw(kv));
    const lock = await run(kv.lock('free', options));
    await clock.run(20_000);
    t.true(lock.isHeld());
    t.true(await run(lock.release()));
  });

longTest('the wait for a held lock ends once the limit has passed', async (t) => {
  const { clientOf, time, run } = await start(t, TEN_OPERATIONS);
  const kv = clientOf('ann');
  await run(clientOf('root').lock('held'));
  await run(overdraw(kv));
  const seconds = await time(() => t.throwsAsync(kv.lock('held'), { code: 'revision-mismatch' }));
  t.true(seconds > 55 && seconds < 65, `${seconds} s`);
});

longTest('a limited holder keeps its lock after it has missed the answer to a renewal', async (t) => {
  const { clientOf, clock, run } = await start(t, TEN_OPERATIONS);
  const kv = clientOf('ann', { retry: { attemptsMax: 1 } });
  const lock = await run(kv.lock('lock'));
  await run(overdraw(kv));
  repeatNext(kv, { ...REFUSED_CONNECTION, sent: true });
  await clock.run(20_000);
  t.true(lock.isHeld());
  t.true(await run(lock.release()));
});

/** Many calls at once, by the real SDK on a simulated cluster. */

import test from 'ava';
import type { KVClient, KVError } from 'quorumkv';
import { admit, CALLS_MAX } from '../../client/calls/call.js';
import { CallRegistry } from '../../client/calls/call-registry.js';
import { systemClock } from '../../client/clock.js';
import { createContext } from '../../client/namespace.js';
import { settingsOf } from '../../client/settings.js';
import { simulateCluster } from '../../apps/testing/index.js';
import { Random } from '../../apps/testing/random.js';
import { bySize, longTest } from '../support/size.js';

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);
const codeOf = (error: unknown): string => (error as KVError).code;
const ignore = (): void => undefined;

/** A call on two of a few keys. Its result has no revisions, which differ between runs. */
function randomCall(random: Random, n: number): (kv: KVClient) => Promise<unknown> {
  const [a, b] = [`k/${random.integer(0, 3)}`, `k/${random.integer(4, 5)}`];
  const value = String(n * 1000);
  return random.pick<(kv: KVClient) => Promise<unknown>>([
    (kv) => kv.set(a, value).then(ignore),
    (kv) => kv.set(a, value, { ifAbsent: true }).then(ignore),
    (kv) => kv.get(a),
    (kv) => kv.increment(b),
    (kv) => kv.expire(b, '100d'),
    (kv) => (n % 4 === 0 ? kv.deletePrefix('k/') : kv.delete(a)),
    (kv) => kv.update(a, (old = '0') => String(Number(old) + 7)),
    (kv) =>
      kv
        .atomic()
        .increment(a)
        .increment(b)
        .commit()
        .then((result) => result.ok && result.counters),
    async (kv) => (await kv.atomic().check(a, null).set(b, value).commit()).ok,
    async (kv) => {
      const compares = [{ key: b, version: 1 }];
      return (await kv.transaction({ compares, else: [{ op: 'increment', key: a }] })).succeeded;
    },
    // The node refuses it, and skips what follows on its keys.
    (kv) =>
      kv.transaction({
        then: [
          { op: 'delete', key: a },
          { op: 'set', key: b, value, ttlMs: -1 },
        ],
      }),
    async (kv) => (await kv.queue('q').enqueue(value)).duplicate,
    async (kv) => (await kv.queue('q').enqueue(value, { id: a })).duplicate,
    (kv) =>
      kv
        .queue('q')
        .enqueue(value, { delayMs: n % 3 === 0 ? Number.MAX_SAFE_INTEGER : 0 })
        .then(ignore),
  ]);
}

async function readAll(kv: KVClient): Promise<unknown[]> {
  const values: unknown[] = await kv.getMany(range(6).map((at) => `k/${at}`));
  for await (const { value } of kv.queue('q').jobs('waiting')) values.push(value);
  return values;
}

for (const seed of range(bySize({ short: 1, long: 2 })))
  test(`calls that are not awaited act as if they were, while leaders fail: seed ${seed}`, async (t) => {
    const cluster = simulateCluster({ seed });
    const random = new Random(seed);
    const calls = range(bySize({ short: 60, long: 200 })).map((n) => randomCall(random, n));
    const kv = cluster.client({ timeoutMs: 120_000, retry: { attemptTimeoutMs: 200 } });
    const [awaited, racing] = [kv.namespace('awaited/'), kv.namespace('racing/')];
    await cluster.until(async () => {
      const expected: unknown[] = [];
      for (const call of calls) expected.push(await call(awaited).catch(codeOf));
      const results = calls.map((call) => call(racing).catch(codeOf));
      for (const at of range(bySize({ short: 3, long: 8 }))) {
        await Promise.all(results.slice(0, at * 20));
        await cluster.sleep(random.between(0, 6));
        const { leader = 'n1' } = cluster;
        if (at % 3 === 0) cluster.crash(leader);
        else if (at % 3 === 1) cluster.pause(leader, 250);
        else cluster.partition(cluster.nodes.filter((node) => node !== leader));
        await cluster.sleep(250);
        cluster.heal();
      }
      for (const [at, result] of (await Promise.all(results)).entries())
        t.deepEqual(result, expected[at], `call ${at}`);
      t.deepEqual(await readAll(racing), await readAll(awaited));
    }, 600_000);
  });

async function startBurst() {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client({ timeoutMs: 50 });
  await cluster.until(() => kv.set('n', '0', { timeoutMs: 10_000 }));
  // Each read makes the next write take a round trip of its own.
  const calls = range(300).flatMap(() => [kv.increment('n'), kv.get('n')]);
  return { cluster, kv, calls };
}

longTest("a burst outlasts the client's time limit, but not one that was given to a call", async (t) => {
  const { cluster, kv, calls } = await startBurst();
  const startMs = cluster.nowMs;
  const strict = kv.increment('n', 1, { timeoutMs: 50 }).catch(codeOf);
  const updated = kv.update('n', (value) => `${value}!`);
  const results = await cluster.until(() => Promise.all([strict, updated, ...calls]));
  t.deepEqual(results.slice(0, 2), ['timeout', '300!']);
  t.true(cluster.nowMs - startMs > 100);
});

longTest('a burst fails within the time limit once the cluster stops answering', async (t) => {
  const { cluster, calls } = await startBurst();
  const settled = Promise.allSettled(calls);
  await cluster.run(75);
  cluster.pause('n1', 10_000);
  const results = await cluster.until(() => settled, 55);
  t.like(results.at(-2), { reason: { code: 'timeout', outcome: 'not-applied' } });
});

longTest('the requests of a burst start small, and again after a timeout', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  const countAnswersByTime = async (calls: number) => {
    const times = await Promise.all(
      range(calls).map(() =>
        kv
          .queue('q')
          .enqueue('')
          .then(() => cluster.nowMs),
      ),
    );
    return [...new Set(times)].map((ms) => times.filter((other) => other === ms).length);
  };
  await cluster.until(() => kv.set('session', 'is open'));
  t.deepEqual(await cluster.until(() => countAnswersByTime(1030)), [16, 32, 64, 128, 256, 256, 256, 22]);
  cluster.pause('n1', 4_000);
  t.deepEqual((await cluster.until(() => countAnswersByTime(370))).slice(-4), [16, 32, 64, 2]);
  t.like(await cluster.until(() => kv.queue('q').stats()), { waiting: 1400 });
});

test('an argument that is no JSON value fails its call at once, and no other', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  const then = [{ op: 'increment', key: 'n', by: 1n as unknown as number }] as const;
  const results = await cluster.until(() =>
    Promise.all([kv.increment('n'), kv.transaction({ then }).catch(codeOf), kv.increment('n')]),
  );
  t.deepEqual(results, [1, 'invalid-argument', 2]);
});

test('an update whose function awaits a later call on its key lets that call pass', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  await cluster.until(async () => {
    await kv.set('k', 'a');
    const updated = kv.update('k', async (value) => `${value}${await later}`);
    const later = kv.get('k');
    t.is(await updated, 'aa');
  });
});

const pendingCall = (deadlineMs: number, isExtensible: boolean) => ({
  index: 0,
  number: 0,
  deadlineMs,
  timeoutMs: deadlineMs,
  isExtensible,
  expire: ignore,
  cancelIfClosed: ignore,
});

test("the time that it takes to make a burst does not count toward the client's limit", async (t) => {
  let nowMs = 0;
  const registry = new CallRegistry({ ...systemClock, nowMs: () => nowMs, after: () => ignore }, 100);
  const calls = [pendingCall(100, true), pendingCall(100, false)];
  for (const call of calls) registry.add(call);
  nowMs = 500;
  await Promise.resolve();
  t.like(calls, [{ deadlineMs: 600 }, { deadlineMs: 100 }]);
});

test('after a refusal, the answer to a later call extends the time of an earlier one', async (t) => {
  let nowMs = 0;
  const registry = new CallRegistry({ ...systemClock, nowMs: () => nowMs, after: () => ignore }, 100);
  const [earlier, later] = [pendingCall(100, true), pendingCall(100, true)];
  for (const call of [earlier, later]) registry.add(call);
  await Promise.resolve();
  registry.recordThrottle(100);
  nowMs = 150;
  registry.recordAnswer(later);
  t.is(earlier.deadlineMs, 250);
});

test('a call beyond the bound of pending calls is refused at once', (t) => {
  const context = createContext(settingsOf({ endpoints: '127.0.0.1:1' }));
  const [call, limits] = [pendingCall(Infinity, false), { timeoutMs: 1, isDefault: true, closed: [] }];
  while (context.calls.size < CALLS_MAX) {
    admit(context, limits);
    context.calls.add(call);
  }
  t.throws(() => admit(context, limits), { code: 'overloaded', message: /has 250000 pending calls/ });
});

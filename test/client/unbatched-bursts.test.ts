/** Bursts of calls that share no request, on a slow line and in simulated time. */

import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import type { OperationSpec } from '../../api/operations/operation.js';
import { type OperationName, OPERATIONS } from '../../api/operations/table.js';
import { createPlatform } from '../../apps/testing/client.js';
import { SimulatedCluster } from '../../apps/testing/cluster/cluster.js';
import { REAL_LIMITS } from '../../apps/testing/cluster/settings.js';
import { originOf } from '../../apps/testing/http/transport.js';
import { Random } from '../../apps/testing/random.js';
import { KVClient } from '../../client/client.js';
import type { KVError } from '../../client/errors.js';
import { createContext, Namespace } from '../../client/namespace.js';
import type { KVClientOptions } from '../../client/options.js';
import type { Platform } from '../../client/platform.js';
import { settingsOf } from '../../client/settings.js';
import type { Exchange, Request } from '../../client/transport/transport.js';
import { bySize, longTest } from '../support/size.js';

const ROUND_TRIP_MS = 100;
const TIMEOUT_MS = 2.5 * ROUND_TRIP_MS;
/** They need three round trips. */
const CALLS = 300;

const repeat = <T>(call: (key: string) => T): T[] => Array.from({ length: CALLS }, (_, at) => call(`k${at}`));
const describe = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: unknown) => (error as KVError).code,
  );

async function setUp(options: Partial<KVClientOptions> = {}) {
  const cluster = new SimulatedCluster(1, new Random(1), REAL_LIMITS);
  const plain = createPlatform('client', cluster, new Random(2));
  const line = {
    isCut: false,
    roundTripMs: ROUND_TRIP_MS,
    /** So many requests are answered in a round trip. Those that have timed out count too. */
    capacity: 140,
    /** How far the client's clock has jumped, as it does while its event loop is blocked. */
    blockedMs: 0,
    /** Replaces the answers of the node. */
    answer: undefined as Exchange | undefined,
    requests: [] as Request[],
  };
  const arrivalsMs: number[] = [];
  const sleep = (ms: number) => new Promise<void>((resolve) => cluster.world.after(ms, resolve));
  const platform: Platform = {
    ...plain,
    clock: { ...plain.clock, nowMs: () => cluster.world.nowMs + line.blockedMs },
    createTransport(...args) {
      const transport = plain.createTransport(...args);
      return {
        async exchange(request) {
          const { nowMs } = cluster.world;
          const ms = Math.max(0, (arrivalsMs.at(-line.capacity) ?? 0) - nowMs) + line.roundTripMs;
          arrivalsMs.push(nowMs + ms);
          line.requests.push(request);
          const limitMs = Math.min(request.remainingMs, request.responseMs ?? request.phaseMs);
          const isInTime = !line.isCut && ms < limitMs;
          await sleep(isInTime ? ms : limitMs);
          if (isInTime) return line.answer ?? transport.exchange(request);
          return { kind: 'failed', sent: true, timedOutMs: limitMs, cause: undefined };
        },
        stream: (request) => transport.stream(request),
        destroy: () => transport.destroy(),
      };
    },
  };
  const endpoints = cluster.hostList.map(originOf);
  const settings = settingsOf<string>({ endpoints, timeoutMs: TIMEOUT_MS, ...options });
  const namespace = new Namespace(settings, createContext(settings, platform));
  const kv = new KVClient(namespace);
  /** Lets time pass until the calls have ended, and resolves with their distinct results. */
  const settle = async (calls: readonly Promise<unknown>[], msMax = 60_000) => {
    let results: string[] | undefined;
    void Promise.all(calls.map(describe)).then((all) => (results = [...new Set(all)]));
    await cluster.run(cluster.world.nowMs + msMax, () => results !== undefined, setImmediate);
    return results;
  };
  await settle([kv.set('session', 'is open', { timeoutMs: 10_000 })]);
  line.requests.length = 0;
  return { kv, namespace, line, settle, sleep };
}

longTest('a burst of any operation in the table outlasts the time limit', async (t) => {
  const { namespace, line, settle } = await setUp();
  const { id } = namespace.cluster;
  const rows = Object.entries<OperationSpec>(OPERATIONS).filter(([, spec]) => spec.isLongPoll !== true);
  const oneOfEachKind = new Map(rows.map((row) => [row[1].retry + row[1].node, row])).values();
  for (const [name, { statuses = [] }] of bySize({ short: [...oneOfEachKind], long: rows })) {
    const [status = 200] = statuses;
    line.answer = { kind: 'response', status, headers: { 'kv-cluster': id }, body: Buffer.from('{}') };
    const calls = repeat(() =>
      namespace.request<OperationName, undefined>(name as never, {} as never, () => undefined),
    );
    t.deepEqual(await settle(calls), ['ok'], name);
  }
});

type Method = (kv: KVClient, key: string) => Promise<unknown>;

const METHODS: Record<string, Method> = {
  list: (kv, prefix) => kv.list({ prefix }).next(),
  enqueue: (kv, key) => kv.queue(key).enqueue(''),
  ...bySize<Record<string, Method>>({
    short: {},
    long: {
      count: (kv) => kv.count(),
      update: (kv, key) => kv.update(key, () => ''),
      transact: (kv, key) => kv.transact(async (tx) => tx.set(key, (await tx.get(key)) ?? '')),
      getAndDelete: (kv, key) => kv.getAndDelete(key),
      deletePrefix: (kv, key) => kv.deletePrefix(`${key}/`),
      lock: async (kv, key) => (await kv.lock(key)).release(),
      lease: async (kv) => (await kv.lease()).revoke(),
      campaign: async (kv, key) => (await kv.election(key).campaign('')).resign(),
      watch: (kv, key) => kv.watch({ key }).ready(),
      mirror: (kv, key) => kv.mirror(key),
    },
  }),
};

for (const [name, call] of Object.entries(METHODS))
  longTest(`without pipelines, a burst of ${name} outlasts the time limit`, async (t) => {
    const { kv, settle } = await setUp({ autoPipeline: false });
    t.deepEqual(await settle(repeat((key) => call(kv, key))), ['ok']);
  });

longTest('a burst slows down for a node that cannot answer 128 requests within an attempt', async (t) => {
  const { kv, line, settle } = await setUp({ timeoutMs: 1000, retry: { attemptTimeoutMs: 350 } });
  line.capacity = 20;
  t.deepEqual(await settle(repeat((prefix) => kv.list({ prefix }).next())), ['ok']);
});

longTest('a long round trip without overload does not make the client throttle a burst', async (t) => {
  const { kv, line, settle } = await setUp({ timeoutMs: 1000, retry: { attemptTimeoutMs: 180 } });
  await settle([kv.count()]);
  t.deepEqual(
    await settle(
      repeat((prefix) => kv.list({ prefix }).next()),
      5 * line.roundTripMs,
    ),
    ['ok'],
  );
});

longTest('a client keeps 80 locks while answers take 1.6 s', async (t) => {
  const { kv, line, settle, sleep } = await setUp({ timeoutMs: 10_000 });
  const locks = Array.from({ length: 80 }, (_, at) => kv.lock(`locks/${at}`));
  await settle(locks);
  line.roundTripMs = 1600;
  await settle([sleep(30_000)]);
  t.is((await Promise.all(locks)).filter((lock) => lock.isHeld()).length, 80);
});

longTest('a burst of mirror.sync outlasts the time limit', async (t) => {
  const { kv, settle } = await setUp();
  const mirror = kv.mirror('');
  await settle([mirror]);
  t.deepEqual(await settle(repeat(async () => (await mirror).sync())), ['ok']);
});

longTest('reads, writes and leases pass a burst of listings, but a further listing waits', async (t) => {
  const { kv, settle } = await setUp();
  // Unlike `list`, `listPage` sends a request of its own.
  const burst = Promise.allSettled(repeat((prefix) => kv.listPage({ prefix })));
  const own = { timeoutMs: TIMEOUT_MS };
  const late = describe(kv.count(own));
  const passing = [kv.get('a', own), kv.set(`k${CALLS - 1}`, '', own), kv.leases.grant(1000, own)];
  t.deepEqual(await settle(passing), ['ok']);
  await settle([burst, late]);
  t.is(await late, 'timeout');
});

test('unbatched calls fail within their limit once the cluster stops answering', async (t) => {
  const { kv, line, settle } = await setUp();
  line.isCut = true;
  t.deepEqual(
    await settle(
      repeat(() => kv.count()),
      TIMEOUT_MS + 1,
    ),
    ['timeout'],
  );
  line.isCut = false;
  t.deepEqual(await settle([kv.count()]), ['ok']);
});

longTest('a write that is aborted while it waits behind a burst is never sent', async (t) => {
  const { kv, line, settle } = await setUp();
  const stop = new AbortController();
  const burst = repeat(() => kv.count({ prefix: 'a' }));
  const write = kv
    .deletePrefix('session', { allowOverlap: true, signal: stop.signal })
    .catch((error: unknown) => error);
  stop.abort();
  await settle([...burst, write]);
  t.like(await write, { code: 'aborted', outcome: 'not-applied' });
  t.false(line.requests.some(({ method }) => method === 'DELETE'));
});

test('a count is not sent again if its time has run out while the event loop was blocked', async (t) => {
  const { kv, line, settle } = await setUp({ retry: { attemptTimeoutMs: 2 * ROUND_TRIP_MS } });
  line.isCut = true;
  const count = kv.count();
  line.blockedMs = TIMEOUT_MS;
  await settle([count]);
  t.deepEqual(
    line.requests.map(({ remainingMs }) => remainingMs).filter((ms) => ms < 0),
    [],
  );
});

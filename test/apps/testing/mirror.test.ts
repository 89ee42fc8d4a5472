/** The client's mirrors and watches on simulated clusters, under faults. */

import test from 'ava';
import type { RequestProgress } from '../../../client/calls/streams/subscription.js';
import { KVClient } from '../../../client/client.js';
import type { KVError } from '../../../client/errors.js';
import { createWatchSource } from '../../../client/operations/watches/http-source.js';
import { LIST_LIMIT_MAX } from '../../../api/limits.js';
import { openMirror } from '../../../client/operations/watches/mirror.js';
import type { WatchSource } from '../../../client/operations/watches/watch-source.js';
import { createNamespace } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { Random } from '../../../apps/testing/random.js';
import { simulateCluster, type SimulatedKV } from '../../../apps/testing/index.js';
import { longTest, tableTest, thinOut } from '../../support/size.js';

const KEYS = ['m/a', 'm/b', 'm/c', 'm/d'];
const LONG = { timeoutMs: 60_000 };

/** Gives all keys one value. Its last change is not mirrored. */
function writeRound(kv: SimulatedKV, round: number) {
  const atomic = kv.atomic();
  for (const key of [...KEYS, 'other']) atomic.set(key, String(round));
  return atomic.commit(LONG);
}

const roundsOf = (entries: ReadonlyMap<string, string>): number[] =>
  KEYS.map((key) => Number(entries.get(key)));

for (const seed of thinOut([1, 2], 2))
  longTest(
    `a mirror shows whole revisions in order during crashes and partitions, seed ${seed}`,
    async (t) => {
      const cluster = simulateCluster({
        seed,
        faults: ['crash', 'crash-leader', 'partition', 'isolate-leader'],
        faultsEveryMs: 150,
      });
      const [writer, reader] = [cluster.client(), cluster.client()];
      // They put the keys on two pages, between which faults can happen.
      const filler = Array.from({ length: LIST_LIMIT_MAX }, (_, at) => writer.set(`m/b/${at}`, '', LONG));
      await cluster.until(() => Promise.all([...filler, writeRound(writer, 0)]));
      const mirror = await cluster.until(() => reader.mirror('m/', LONG));
      const shown: number[][] = [];
      let losses = 0;
      mirror.onChange(() => shown.push(roundsOf(mirror)));
      mirror.onConnectionChange((isConnected) => (losses += Number(!isConnected)));
      const hasLostContact = () => losses > 0;
      const watched: number[] = [];
      const watch = async () => {
        for await (const event of reader.watch({ key: 'm/a' }, { initial: true, ...LONG }))
          if (event.type === 'put' && watched.push(Number(event.value)) > 0 && Number(event.value) === 30)
            return;
      };
      const write = async () => {
        for (let round = 1; round <= 30; round += 1) {
          await writeRound(writer, round);
          await cluster.sleep(60);
          // The faults of a seed may spare the mirror's node for a long time.
          if (round === 15) while (!hasLostContact()) await cluster.sleep(60);
        }
        cluster.heal();
        while (roundsOf(mirror)[0] !== 30) await cluster.sleep(10);
      };
      await cluster.until(() => Promise.all([write(), watch()]));
      const rounds = Array.from({ length: 31 }, (_, round) => round);
      t.deepEqual(
        shown,
        rounds.slice(1).map((round) => KEYS.map(() => round)),
      );
      t.deepEqual(watched, rounds.slice(watched[0]));
      t.true(losses > 0);
    },
  );

longTest('a mirror is not connected while no node has a leader, and then goes on', async (t) => {
  const cluster = simulateCluster({ seed: 3 });
  const kv = cluster.client();
  const mirror = await cluster.until(() => kv.mirror('m/'));
  const nextState = () => new Promise((resolve) => void mirror.onConnectionChange(resolve));
  await cluster.run(100);
  cluster.partition();
  t.false(await cluster.until(nextState, 32_000));
  await cluster.run(500);
  t.false(mirror.isConnected);
  cluster.heal();
  await cluster.until(() =>
    Promise.all([nextState(), new Promise((resolve) => void mirror.onChange(resolve)), writeRound(kv, 1)]),
  );
  t.deepEqual([mirror.isConnected, roundsOf(mirror)], [true, [1, 1, 1, 1]]);
});

/** A cluster and its client, with the source of the client's mirrors. */
function startWithSource(seed: number) {
  const inner = new SimulatedCluster(3, new Random(seed));
  const namespace = createNamespace<string>('client', inner, new Random(seed), {});
  const run = (ms: number, done?: () => boolean) => inner.run(inner.world.nowMs + ms, done);
  const until = async <T>(task: () => Promise<T>): Promise<T> => {
    let isSettled = false;
    const result = task().finally(() => (isSettled = true));
    if (await run(LONG.timeoutMs, () => isSettled)) return result;
    throw new Error('the task did not end');
  };
  return { inner, run, until, kv: new KVClient(namespace), source: createWatchSource(namespace) };
}

longTest('a mirror loads again after a compaction, and after its cluster is replaced', async (t) => {
  let cluster = startWithSource(4);
  let { kv } = cluster;
  let isOffline = false;
  const source: WatchSource<string> = {
    ...cluster.source,
    closed: [],
    pinned: () => source,
    nextRevision: (...args) => cluster.source.nextRevision(...args),
    holdWrites: (read) => read,
    readPage: (...args) => cluster.source.readPage(...args),
    backOff: () => new Promise((resolve) => (goOnline = resolve)),
    async *stream(...args) {
      for await (const item of cluster.source.stream(...args)) {
        if (isOffline && item.type === 'disconnected') throw item.error;
        yield item;
      }
    },
  };
  let goOnline = (): void => undefined;
  const disconnect = async () => {
    isOffline = true;
    for (const host of cluster.inner.hostList) cluster.inner.crash(host);
    await cluster.run(200);
    t.false(mirror.isConnected);
    isOffline = false;
  };
  const reconnect = async (): Promise<string[]> => {
    const refusals: string[] = [];
    while (!mirror.isConnected && refusals.length < 5) {
      goOnline();
      await cluster.run(300);
      if (mirror.error !== undefined) refusals.push(mirror.error.code);
    }
    return refusals;
  };
  await cluster.run(2_000);
  for (let round = 0; round < 20; round += 1) await cluster.until(() => writeRound(kv, round));
  const mirror = await cluster.until(() => openMirror(source, 'm/', {}));
  const shown: number[][] = [];
  mirror.onChange(() => shown.push(roundsOf(mirror)));
  await cluster.run(100);

  await disconnect();
  cluster.inner.heal();
  await cluster.until(async () => {
    await writeRound(kv, 20);
    await kv.delete('m/d');
    await kv.compact((await kv.set('other', 'x')).revision);
  });
  await cluster.run(500);
  t.deepEqual(await reconnect(), ['revision-compacted']);

  // As after the restore of an old backup without a jump of the revisions.
  await disconnect();
  cluster = startWithSource(5);
  ({ kv } = cluster);
  await cluster.until(() => writeRound(kv, 3));
  t.deepEqual(await reconnect(), ['bad-request']);
  await cluster.until(() => writeRound(kv, 4));
  await cluster.run(100);
  t.deepEqual(shown, [
    [20, 20, 20, NaN],
    [3, 3, 3, 3],
    [4, 4, 4, 4],
  ]);
});

for (const seed of thinOut([1, 2, 3], 3))
  longTest(`after sync, a mirror has every acknowledged write, during faults, seed ${seed}`, async (t) => {
    const cluster = simulateCluster({
      seed,
      faults: ['crash', 'crash-leader', 'partition', 'isolate-leader'],
      faultsEveryMs: 150,
    });
    const [writer, reader] = [cluster.client(), cluster.client()];
    const random = new Random(seed);
    const mirror = await cluster.until(() => reader.mirror('m/', LONG));
    const expected = new Map<string, string>();
    await cluster.until(async () => {
      for (let round = 0; round < 60; round += 1) {
        const key = random.pick([...KEYS, 'other', 'another']);
        if (random.chance(0.7)) await writer.set(key, String(round), LONG);
        if (random.chance(0.4)) await writer.delete(key, LONG);
        const value = await writer.get(key, LONG);
        if (value === undefined) expected.delete(key);
        else if (KEYS.includes(key)) expected.set(key, value);
        await mirror.sync(LONG);
        t.deepEqual([...mirror].sort(), [...expected].sort());
        await cluster.sleep(10);
        t.deepEqual([...mirror].sort(), [...expected].sort());
      }
    }, 600_000);
  });

/** How the watch takes a request for its progress, and the scans that `sync` then needs. */
const REPORTS: readonly (readonly [string, RequestProgress | undefined, number])[] = [
  ['reports', undefined, 0],
  ['refuses to report', () => Promise.resolve(false), 1],
  ['is silent', () => Promise.resolve(true), 1],
];

for (const [behaviour, requestProgress, expected] of REPORTS)
  tableTest(
    `after writes of other keys, concurrent syncs need ${expected} scans if the watch ${behaviour}`,
    async (t) => {
      const { kv, source, until } = startWithSource(6);
      let scans = 0;
      const counting: WatchSource<string> = {
        ...source,
        pinned: () => counting,
        async *stream(...args) {
          for await (const item of source.stream(...args))
            yield item.type === 'connected' && requestProgress ? { ...item, requestProgress } : item;
        },
        summarize(...args) {
          scans += 1;
          return source.summarize(...args);
        },
      };
      for (const prefix of ['m/', 'none/', '']) {
        const mirror = await until(() => openMirror(counting, prefix, {}));
        await until(async () => {
          await writeRound(kv, 1);
          await mirror.sync({ timeoutMs: 500 });
          await kv.set('other', 'x');
          await kv.leases.grant(60_000);
        });
        scans = 0;
        await until(() => Promise.all(Array.from({ length: 20 }, () => mirror.sync({ timeoutMs: 500 }))));
        t.is(scans, expected);
      }
    },
  );

test('sync ends with its time limit, its signal, and its mirror', async (t) => {
  const cluster = simulateCluster({ seed: 7 });
  const mirror = await cluster.until(() => cluster.client().mirror('m/'));
  const codeOf = (call: Promise<void>) => call.catch((error: unknown) => (error as KVError).code);
  cluster.partition();
  await cluster.run(2_000);
  t.is(await cluster.until(() => codeOf(mirror.sync({ signal: AbortSignal.abort() }))), 'aborted');
  t.regex(String(await cluster.until(() => codeOf(mirror.sync({ timeoutMs: 100 })))), /timeout|no-leader/);
  t.is(await codeOf(mirror.sync({ waitMs: 1 } as never)), 'invalid-argument');
  const [code] = await cluster.until(() => Promise.all([codeOf(mirror.sync()), mirror.close()]));
  t.deepEqual([code, await codeOf(mirror.sync())], ['closed', 'closed']);
});

longTest('a mirror reports within four seconds that a partition has cut off its node', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  const mirror = await cluster.until(() => kv.mirror('m/'));
  const connections: boolean[] = [];
  mirror.onConnectionChange((isConnected) => connections.push(isConnected));
  await cluster.run('10s');
  t.deepEqual(connections, []);

  cluster.partition();
  await cluster.run('4s');
  t.deepEqual(connections, [false]);

  cluster.heal();
  await cluster.until(() => kv.set('m/a', 'healed'));
  await cluster.run('3s');
  t.deepEqual([connections, mirror.get('m/a')], [[false, true], 'healed']);
});

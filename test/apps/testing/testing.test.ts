import test from 'ava';
import { AbortedError, codecs, ConflictError, InvalidArgumentError, KVError } from 'quorumkv-client';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { REAL_LIMITS } from '../../../apps/testing/cluster/settings.js';
import type { SimulatedKV } from '../../../apps/testing/index.js';
import { simulateCluster } from '../../../apps/testing/index.js';
import { Random } from '../../../apps/testing/random.js';
import { isSpare } from '../../../raft/replication/thrifty.js';
import type { LeaderState } from '../../../raft/state.js';
import { bySize, longTest, thinOut } from '../../support/size.js';

/** A typical application: it increments a counter, conditional on its revision. */
async function increment(kv: SimulatedKV, key: string): Promise<void> {
  for (;;) {
    const entry = await kv.getEntry(key);
    const next = String(Number(entry?.value ?? 0) + 1);
    try {
      await kv.set(key, next, entry === undefined ? { ifAbsent: true } : { ifRevision: entry.revision });
      return;
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    }
  }
}

longTest('an application counts correctly while leaders crash and links are cut', async (t) => {
  const cluster = simulateCluster({ seed: 7, faults: ['crash-leader', 'partition', 'flaky-network'] });
  let certain = 0;
  let doubtful = 0;
  const worker = async (): Promise<void> => {
    const kv = cluster.client();
    for (let turn = 0; turn < 20; turn += 1) {
      try {
        await increment(kv, 'visits');
        certain += 1;
      } catch (error) {
        if (!(error instanceof KVError)) throw error;
        if (error.outcome === 'unknown') doubtful += 1;
      }
    }
  };
  await cluster.until(() => Promise.all([worker(), worker(), worker()]), 600_000);
  cluster.heal();
  const visits = Number(await cluster.until(() => cluster.client().get('visits')));
  t.true(visits >= certain && visits <= certain + doubtful, `${visits}: ${certain} and ${doubtful}`);
  t.true(certain > 30);
  t.true(cluster.log().some((line) => line.includes('***')));
});

longTest('the same seed gives the same run, another one a different one', async (t) => {
  const runOf = async (seed: number): Promise<string> => {
    const cluster = simulateCluster({ seed, faults: ['crash', 'pause-leader'], faultsEveryMs: 100 });
    const kv = cluster.client();
    await cluster.until(async () => {
      for (let at = 0; at < 20; at += 1) await kv.set('k', String(at));
    });
    return `${cluster.nowMs} ${cluster.log().join('\n')}`;
  };
  t.is(await runOf(1), await runOf(1));
  t.not(await runOf(1), await runOf(2));
});

test('nodes crash, pause and are isolated on command', async (t) => {
  const cluster = simulateCluster({ seed: 3, nodes: 3 });
  const kv = cluster.client();
  await cluster.until(() => kv.set('a', '1'));
  const old = cluster.leader ?? '';
  cluster.partition(
    [old],
    cluster.nodes.filter((id) => id !== old),
  );
  await cluster.run(2000);
  t.not(cluster.leader, old);
  t.is(await cluster.until(() => kv.get('a')), '1');
  cluster.heal();
  for (const id of cluster.nodes) cluster.crash(id);
  const error = await cluster.until(() => t.throwsAsync(kv.set('a', '2', { timeoutMs: 500 })));
  t.true(error instanceof KVError && error.outcome === 'not-applied');
  for (const id of cluster.nodes) cluster.restart(id);
  t.deepEqual(await cluster.until(() => kv.getMany(['a', 'b'])), ['1', undefined]);
  cluster.pause(cluster.leader ?? 'n1', 3000);
  await cluster.until(() => kv.set('a', '3'));
  t.is(await cluster.until(() => kv.get('a')), '3');
});

longTest('all methods of the client', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  await cluster.until(async () => {
    const { revision } = await kv.set('a/1', 'x');
    t.deepEqual(await kv.getEntry('a/1'), { key: 'a/1', value: 'x', revision });
    const { currentRevision } = await t.throwsAsync(kv.set('a/1', 'y', { ifAbsent: true }), {
      instanceOf: ConflictError,
    });
    t.is(currentRevision, revision);
    t.true((await kv.atomic().check('a/1', revision).set('a/2', 'z').delete('a/1').commit()).ok);
    t.deepEqual(await kv.atomic().check('a/2', '1').set('a/3', 'z').commit(), { ok: false, failed: ['a/2'] });
    t.false(await kv.has('a/1'));
    t.is(await kv.deletePrefix('a/'), 1);
    t.false(await kv.delete('a/2'));
    await kv.set('short', 'lived', { ttlMs: 100 });
    await cluster.sleep(1000);
    t.is(await kv.get('short'), undefined);
  });
});

longTest('a client has the rest of the SDK, too', async (t) => {
  const cluster = simulateCluster({ seed: 2 });
  const [kv, other] = [cluster.client(), cluster.client({ codec: codecs.json<{ n: number }>() })];
  await cluster.until(async () => {
    await other.namespace('n/').set('a', { n: 1 });
    t.is(await kv.get('n/a'), '{"n":1}');
    t.is(await kv.count({ prefix: 'n/' }), 1);
    const version = (await kv.history('n/a').next()).value as { time?: unknown };
    t.like(version, { type: 'put', value: '{"n":1}' });
    t.truthy(version.time);
    t.like(await other.transaction({ then: [{ op: 'get', prefix: 'n/' }] }), { results: [{ count: 1 }] });

    const lease = await kv.lease({ ttlMs: 1000 });
    await lease.set('leased', 'x');
    const lock = await kv.lock('lock', { ttlMs: 1000 });
    const leadership = await kv.election('leader').campaign('{"n":1}', { ttlMs: 1000 });
    await cluster.sleep(5000);
    t.deepEqual([lease.isAlive(), lock.isHeld(), leadership.isLeader()], [true, true, true]);
    const successors = Promise.all([other.lock('lock'), other.election('leader').campaign({ n: 2 })]);
    await kv.close();
    await successors;
    await cluster.sleep(1000);
    t.false(await other.has('leased'));

    t.is((await other.cluster.members()).length, 3);
    const next = cluster.nodes.find((id) => id !== cluster.leader);
    await other.cluster.transferLeadership(next);
    t.is(cluster.leader, next);
    await other.set('logged', { n: 3 });
    t.true((await other.cluster.log(10)).some(({ type, key }) => type === 'set' && key === 'logged'));
    const { auth, cluster: admin } = other;
    const member = { id: 'n4', raft: 'n4:1', rpc: 'n4:2', http: 'n4:3' };
    await t.throwsAsync(auth.status(), { message: /a simulated cluster has no users/ });
    t.like(await admin.snapshot(), { done: true });
    for (const call of [admin.backups(), admin.addMember(member)].map((one) => t.throwsAsync(one)))
      t.true((await call) instanceof KVError);
  });
});

longTest('a node takes as much as a real one, and large values make a run no less repeatable', async (t) => {
  const runOf = async (): Promise<number> => {
    const cluster = simulateCluster({ seed: 1 });
    const kv = cluster.client();
    const keys = Array.from({ length: 2000 }, (_, at) => `k${at}`);
    const large = '\u0001'.repeat(1 << 20);
    await cluster.until(async () => {
      // No leader is known yet, so a follower may have to forward it.
      await Promise.all(cluster.nodes.map(() => cluster.client().set('large', large)));
      await Promise.all(keys.map((key) => kv.set(key, key.padEnd(100))));
      t.is((await kv.getMany(keys)).at(-1)?.trim(), 'k1999');
      t.true((await kv.get('large')) === large);
      await t.throwsAsync(kv.set('large', `${large}.`), { name: 'TooLargeError' });
    });
    return cluster.nowMs;
  };
  t.is(await runOf(), await runOf());
});

for (const seed of thinOut([1, 2], 2))
  test(`calls of every kind apply once and in order under faults, and repeatably, seed ${seed}`, async (t) => {
    const runOf = async (): Promise<unknown> => {
      const faults = [
        'crash-leader',
        'crash-sending',
        'flaky-network',
        'pause',
        'stalled-connections',
      ] as const;
      const cluster = simulateCluster({ seed, faults, faultsEveryMs: 100 });
      const kv = cluster.client({ timeoutMs: 60_000 });
      const { id } = await cluster.until(() => kv.lease());
      for (let round = 0; round < bySize({ short: 4, long: 10 }); round += 1) {
        const results = await cluster.until(() =>
          Promise.all([
            kv.deletePrefix('n', { allowOverlap: true }).then(() => 0),
            kv.increment('n'),
            kv.increment('n'),
            kv
              .atomic()
              .increment('n')
              .commit()
              .then((result) => result.ok && result.counters?.[0]),
            kv.increment('n'),
            kv.getEntry('n', { verbose: true }).then((entry) => entry?.version),
            kv.increment('n'),
            cluster.sleep(100),
          ]),
        );
        t.deepEqual(results, [0, 1, 2, 3, 4, 4, 5, undefined]);
      }
      return [id, cluster.nowMs, cluster.log()];
    };
    t.deepEqual(await runOf(), await runOf());
  });

test('invalid options are refused with the remedy', (t) => {
  t.throws(() => simulateCluster({ seed: -1 }), { instanceOf: RangeError, message: /seed must be/ });
  t.throws(() => simulateCluster({ seed: 1, nodes: 0 }), { message: /nodes must be .* 1 to 9/ });
  t.throws(() => simulateCluster({ seed: 1 }).client({ tls: {} } as object), { message: /no option tls/ });
  t.throws(() => simulateCluster({ seed: 1 }).crash('n9'), {
    message: /no node n9; the nodes are n1, n2, n3/,
  });
});

test('options and values of calls are checked as by the real client', async (t) => {
  const kv = simulateCluster({ seed: 1 }).client();
  const misspelt = { ttl: 5, ifAbsnt: true } as object;
  const refused = [
    () => kv.get('a', misspelt),
    () => kv.getMany(['a'], misspelt),
    () => kv.set('a', '1', misspelt),
    () => kv.set('a', '1', { ttlMs: 0.5 }),
    () => kv.set('', '1'),
    () => kv.set('a', Buffer.from('1') as never),
    () => kv.set('a', '\ud800'),
    () => kv.getMany('a' as never),
    async () =>
      kv
        .atomic()
        .set('a', 1 as never)
        .commit(),
    () => kv.delete('a', misspelt),
    () => kv.deletePrefix('a', misspelt),
    async () => kv.atomic().set('a', '1', misspelt).commit(),
    () => kv.atomic().delete('a').commit(misspelt),
  ];
  for (const call of refused) await t.throwsAsync(call, { instanceOf: InvalidArgumentError });
  const signal = AbortSignal.abort('changed my mind');
  await t.throwsAsync(kv.get('a', { signal }), { instanceOf: AbortedError });
});

longTest(
  'nodes that are starting crash, too; a call to them ends when that of the real client would',
  async (t) => {
    const cluster = simulateCluster({ seed: 1 });
    for (const id of cluster.nodes) cluster.crash(id);
    const startMs = cluster.nowMs;
    await cluster.until(() => t.throwsAsync(cluster.client().get('a')));
    const tookMs = cluster.nowMs - startMs;
    t.true(tookMs > 9_000 && tookMs <= 10_000, String(tookMs));
    // Two of them elect a leader before the third has ever run.
    for (const id of ['n2', 'n3']) cluster.restart(id);
    await cluster.run(2000);
    cluster.heal();
    await cluster.until(() => cluster.client().set('a', '1'));
  },
);

test('a task that waits for something real is reported', async (t) => {
  const cluster = simulateCluster({ seed: 1 });
  await t.throwsAsync(
    cluster.until(() => new Promise(() => undefined), 100),
    { message: /did not finish within 100 simulated ms.* skip\(\) .* real I\/O/ },
  );
});

longTest('as by default in a real cluster, the leader leaves one of two followers spare', async (t) => {
  const cluster = new SimulatedCluster(3, new Random(1), REAL_LIMITS);
  await cluster.run(3000);
  const { progress } = cluster.leader()!.node!.state.current as LeaderState;
  t.is([...progress.values()].filter((follower) => isSpare(follower, 'entries')).length, 1);
});

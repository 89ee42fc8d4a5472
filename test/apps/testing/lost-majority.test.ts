/** Calls that wait for each other on one key, while the cluster loses its majority. */

import { ConflictError, type KVClient, KVError } from 'quorumkv';
import { simulateCluster } from '../../../apps/testing/index.js';
import { longTest, tableTest } from '../../support/size.js';

const TIMEOUT_MS = 10_000;

async function setUp() {
  const cluster = simulateCluster({ seed: 1 });
  const kv = cluster.client();
  await cluster.until(() => kv.set('k', '0'));
  let outageMs = Infinity;
  return {
    cluster,
    kv,
    loseMajority: (): void => {
      outageMs = cluster.nowMs;
      for (const node of cluster.nodes.filter((id) => id !== cluster.leader)) cluster.crash(node);
    },
    /** Resolves with the errors, and with how long after the start of the outage each came. */
    runAll: async (count: number, call: () => Promise<unknown>) => {
      const failures: { error: KVError; afterMs: number }[] = [];
      const record = (error: KVError) => failures.push({ error, afterMs: cluster.nowMs - outageMs });
      await cluster.until(() => Promise.all(Array.from({ length: count }, () => call().catch(record))), '5m');
      return failures;
    },
  };
}

const isOutage = (error: unknown): boolean =>
  error instanceof KVError && error.retryable && !(error instanceof ConflictError);

const CALLS: Readonly<Record<string, (kv: KVClient) => Promise<unknown>>> = {
  update: (kv) => kv.update('k', (value) => `${value}1`),
  getAndDelete: (kv) => kv.getAndDelete('k'),
  revert: (kv) => kv.revert('k'),
  'update with failFast': (kv) => kv.namespace('fast/', { failFast: true }).update('k', () => '1'),
};

for (const [name, call] of Object.entries(CALLS))
  tableTest(`without a majority, each ${name} on one key fails within its timeout`, async (t) => {
    const { kv, loseMajority, runAll } = await setUp();
    loseMajority();
    // An earlier call that gives up first, so that the next one starts late.
    for (const key of ['k', 'fast/k']) void kv.set(key, '1', { timeoutMs: 8000 }).catch(() => undefined);
    const failures = await runAll(3, () => call(kv));
    t.is(failures.length, 3);
    for (const { error, afterMs } of failures) {
      t.true(isOutage(error), error.message);
      t.true(afterMs > TIMEOUT_MS / 2 && afterMs < TIMEOUT_MS + 100, `${afterMs} ms`);
    }
  });

for (const timeoutMs of [undefined, 2000])
  for (const successes of [1, 4])
    longTest(
      `transactions report an outage that begins after ${successes}, with timeoutMs ${timeoutMs}`,
      async (t) => {
        const { cluster, kv, loseMajority, runAll } = await setUp();
        let done = 0;
        const failures = await runAll(10, async () => {
          await kv.transact(async (tx) => void tx.set('k', `${await tx.get('k')}1`), { timeoutMs });
          done += 1;
          if (done === successes) void cluster.sleep(1).then(loseMajority);
        });
        t.true(failures.length >= 5);
        for (const { error, afterMs } of failures) {
          t.true(isOutage(error), error.message);
          t.true(afterMs < (timeoutMs ?? TIMEOUT_MS) + 100, `${afterMs} ms`);
        }
      },
    );

longTest('a burst on one key may take much longer than the timeout while the cluster responds', async (t) => {
  const { cluster, kv, runAll } = await setUp();
  const addSlowly = async (value: string | undefined): Promise<string> => {
    await cluster.sleep(1000);
    return String(Number(value) + 1);
  };
  t.deepEqual(await runAll(30, () => kv.update('k', addSlowly)), []);
  t.deepEqual(
    await runAll(30, () => kv.transact(async (tx) => tx.set('k', await addSlowly(await tx.get('k'))))),
    [],
  );
  t.is(await cluster.until(() => kv.get('k')), '60');
});

longTest('a burst of transactions is also extended by callbacks that throw', async (t) => {
  const { cluster, kv, runAll } = await setUp();
  const failures = await runAll(30, () =>
    kv.transact(async (tx) => {
      const sold = Number(await tx.get('k'));
      await cluster.sleep(500);
      if (sold === 4) throw new Error('sold out');
      tx.set('k', String(sold + 1));
    }),
  );
  t.deepEqual(
    failures.map(({ error }) => error.message),
    Array.from({ length: 26 }, () => 'sold out'),
  );
});

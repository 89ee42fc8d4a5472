/** `replace` of a running job through the SDK, also during an upgrade. */

import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { OLDEST_SERVED_FORMAT } from '../../../api/served-format.js';
import { createNamespace } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { Random } from '../../../apps/testing/random.js';
import { KVClient } from '../../../client/client.js';
import { upgradeAsOlderRelease } from '../../robustness/simulation/workload/older-release.js';
import { never, setUp } from './simulated-queue.js';

const REPLACE = { id: 'a', replace: true, keepResultMs: '1h' } as const;

test('a value that replaces a running job runs afterwards, and its caller gets its result', async (t) => {
  const { cluster, queue, work, runUntil } = setUp(1);
  const [first, last] = ['1'.repeat(2000), '3'.repeat(2000)];
  const runs: unknown[] = [];
  work(
    async ({ value }) => {
      runs.push(value);
      await cluster.sleep(1000);
      return runs.length;
    },
    { concurrency: 2 },
  );
  await cluster.until(() => queue.enqueue(first, REPLACE));
  await runUntil(() => runs.length === 1);
  for (const value of ['2', last])
    t.like(await cluster.until(() => queue.enqueue(value, REPLACE)), { duplicate: false, replaced: true });
  t.is(await cluster.until(() => queue.result('a')), 2);
  t.deepEqual(runs, [first, last]);
  t.like(await cluster.until(() => queue.get('a')), { value: last });
});

test('until all nodes are upgraded, replacing a running job is rejected', async (t) => {
  const cluster = new SimulatedCluster(1, new Random(1));
  for (const host of cluster.hostList) host.olderFormat = OLDEST_SERVED_FORMAT;
  const queue = new KVClient(createNamespace<string>('client', cluster, new Random(2), {})).queue('jobs');
  let outcome: unknown;
  const replace = async (): Promise<never> => {
    outcome = await queue.enqueue('second', REPLACE).catch((error: unknown) => error);
    return never();
  };
  const start = (): void => void queue.enqueue('first', REPLACE).then(() => queue.work(replace));
  upgradeAsOlderRelease(cluster, () => false, start);
  await cluster.run(8000, () => outcome !== undefined, setImmediate);
  t.like(outcome, { code: 'upgrade-pending' });
});

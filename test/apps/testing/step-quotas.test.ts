/** Jobs with steps at a full quota. */

import { findTroubles } from '../../../api/queue-trouble.js';
import { createNamespace } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { Random } from '../../../apps/testing/random.js';
import { KVClient } from '../../../client/client.js';
import { longTest } from '../../support/size.js';

async function fillQueue() {
  const random = new Random(1);
  const cluster = new SimulatedCluster(3, random.fork());
  const queue = new KVClient(createNamespace<string>('c', cluster, random.fork(), {})).queue('jobs');
  const run = (ms: number, isDone = () => false) => cluster.run(cluster.world.nowMs + ms, isDone);
  async function until<T>(call: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([call]).then(() => (isDone = true));
    if (!(await run(60_000, () => isDone))) throw new Error('the call has not ended');
    return call;
  }
  const limit = (keysMax: number, bytesMax: number) =>
    until(cluster.leader()!.service!.changeQuota({ op: 'quota', prefix: 'queues/', keysMax, bytesMax }));
  for (const id of 'abc') await until(queue.enqueue(id, { id, runTimeoutMs: 1000, maxAttempts: 1 }));
  return { queue, run, until, limit, charges: [] as string[] };
}

longTest('jobs with small steps and messages finish at a full quota of keys', async (t) => {
  const { queue, run, until, limit, charges } = await fillQueue();
  await limit(4, 0);
  await t.throwsAsync(until(queue.enqueue('d')), { code: 'disk-full' });
  queue.work(async (job) => {
    await job.step('charge', () => charges.push(job.id));
    await Promise.all([job.sleep('rest', 500), job.receive('go'), job.step('mail', () => 1)]);
  });
  for (const id of 'abc') await until(queue.send(id, 'go'));
  await run(3000);
  t.deepEqual([charges, (await until(queue.stats())).completed], [['a', 'b', 'c'], 3]);
});

longTest('a step without room runs once, says so, and is stored when room is made', async (t) => {
  const { queue, run, until, limit, charges } = await fillQueue();
  await limit(0, 500);
  queue.work((job) => job.step('charge', () => charges.push(job.id)), {
    concurrency: 2,
    ttlMs: 1500,
    onError: String,
  });
  await run(5000);
  t.like(await until(queue.get('a')), { state: 'active', needsRoom: true });
  const stats = await until(queue.stats());
  t.deepEqual([stats.needRoom, findTroubles(stats)], [2, ['no room']]);
  await limit(0, 5000);
  await run(3000);
  t.deepEqual(charges, ['a', 'b', 'c']);
  t.like(await until(queue.stats()), { completed: 3, failed: 0, needRoom: undefined });
});

longTest('a wait for room ends with a cancel, and with the close of its worker', async (t) => {
  const { queue, run, until, limit, charges } = await fillQueue();
  await limit(0, 100);
  const worker = queue.work((job) => job.step('charge', () => charges.push(job.id)), { onError: String });
  await run(500);
  await until(queue.cancel('a'));
  await run(3000);
  await until(worker.close());
  t.deepEqual(charges, ['a', 'b']);
  t.like(await until(queue.stats()), { waiting: 2, active: 0, failed: 0, needRoom: undefined });
});

/** The locks of a worker that fills its slots, and the jobs of one that has died. */

import { Worker } from 'bullmq';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { Store } from '../../../client/adapters/bullmq/store/store.js';
import { bySize, longTest } from '../../support/size.js';
import { createInstance, LOCK_MS, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

/** The pause between two polls. Each poll costs CPU time. */
const POLL_MS = bySize({ short: 50, long: 0 });

const createJobs = (length: number) => Array.from({ length }, () => ({ name: 'job', data: {} }));

simulate(
  'a stalled job goes to another worker, and the first can no longer end it',
  async (t, { queue, take }, cluster) => {
    await queue.add('job', {});
    const first = (await take())!;
    await cluster.sleep(2 * LOCK_MS);
    await t.throwsAsync(first.moveToCompleted(1, TOKEN), { message: /Missing lock/ });
    t.like(await createInstance(cluster.client()).take('other'), { stalledCounter: 1, attemptsStarted: 2 });
    await t.throwsAsync(first.moveToCompleted(1, TOKEN), { message: /Lock mismatch/ });
  },
);

simulateLong('a stalled job waits for a check that is near, but not for long', async (t, one, cluster) => {
  const { worker, take } = createInstance(cluster.client(), { stalledInterval: 100, maxStalledCount: 9 });
  const { id } = await one.queue.add('job', {});
  await one.take();
  await cluster.sleep(2 * LOCK_MS);
  const order: unknown[] = [];
  await Promise.all([
    take().then(() => order.push('run')),
    cluster.sleep(200).then(async () => order.push(await worker.getBackend().moveStalledJobsToWait())),
  ]);
  t.deepEqual(order, [[id], 'run']);
  await cluster.sleep(2 * LOCK_MS);
  await t.notThrowsAsync((await take())!.moveToCompleted(1, TOKEN, false));
});

simulateLong(
  'no lock runs out while a worker fills its slots, but all do afterwards',
  async (t, { kv, queue, engine }, cluster) => {
    const concurrency = 16;
    const { take } = createInstance(kv, { concurrency });
    await queue.addBulk(Array.from({ length: concurrency }, () => ({ name: 'job', data: {} })));
    for (let slot = 0; slot < concurrency; slot += 1) {
      cluster.pause('n1', LOCK_MS / 8);
      t.is((await take())!.stalledCounter, 0);
    }
    t.like(await engine.stats(), { active: concurrency, failed: 0 });
    await cluster.sleep(2 * LOCK_MS);
    t.like(await engine.stats(), { active: 0 });
  },
);

simulateLong('a job can be removed from the moment that its lock is over', async (t, one, cluster) => {
  await one.queue.addBulk(createJobs(2));
  await one.take();
  await cluster.sleep(10);
  const job = (await one.take())!;
  await t.throwsAsync(job.remove(), { message: /locked/ });
  // The engine ends the second claim only in its next round.
  while ((await one.engine.stats()).active === 2) await cluster.sleep(1);
  await cluster.sleep(30);
  t.like(await one.engine.stats(), { active: 1 });
  await job.remove();
  await t.throwsAsync(job.moveToCompleted(1, TOKEN, false), { message: /Missing key/ });
  t.like(await one.engine.stats(), { active: 0, waiting: 1 });
});

simulateLong('a job whose start was slow gets a whole lock', async (t, one, cluster) => {
  await one.queue.addBulk(createJobs(1));
  const { kv, take } = createInstance(cluster.client());
  const { transport } = new Store(kv as never).internals.namespace.context;
  const exchange = transport.exchange.bind(transport);
  transport.exchange = async (request) => {
    const response = await exchange(request);
    await cluster.sleep(LOCK_MS / 5);
    return response;
  };
  await take();
  await cluster.sleep(LOCK_MS * 0.6);
  t.like(await one.engine.stats(), { active: 1 });
});

simulateLong('a check that outlasts its worker and the client reports no error', async (t, one, cluster) => {
  await one.queue.addBulk(createJobs(1));
  await one.take();
  await cluster.sleep(2 * LOCK_MS);
  const { kv, worker } = createInstance(cluster.client());
  const check = worker.getBackend().moveStalledJobsToWait();
  await worker.close();
  await kv.close();
  t.deepEqual(await check, []);
});

simulateLong('a job that was abandoned loses its lock while its worker polls', async (t, one, cluster) => {
  await one.queue.addBulk(createJobs(1));
  const { take } = createInstance(cluster.client(), { concurrency: 5 });
  const { id } = (await take())!;
  let job;
  for (const endMs = cluster.nowMs + 2 * LOCK_MS; job === undefined && cluster.nowMs < endMs;) {
    job = await take();
    if (POLL_MS > 0) await cluster.sleep(POLL_MS);
  }
  t.like(job, { id, stalledCounter: 1 });
});

for (const finder of ['claim', 'check'])
  simulateLong(
    `the jobs of a dead worker return together if a ${finder} finds the first`,
    async (t, one, cluster) => {
      const { worker, take } = createInstance(cluster.client(), { stalledInterval: 100 });
      const ids = (await one.queue.addBulk(createJobs(2))).map(({ id }) => id);
      await one.take();
      await cluster.sleep(30);
      await one.take();
      while ((await one.engine.stats()).active === 2) await cluster.sleep(1);
      t.like(await one.engine.stats(), { active: 1 });
      const order: unknown[] = [];
      const steps = [
        async () => order.push((await take())?.id),
        async () => order.push(await worker.getBackend().moveStalledJobsToWait()),
      ];
      const [first, second] = finder === 'claim' ? steps : steps.toReversed();
      await Promise.all([first!(), cluster.sleep(30).then(second)]);
      t.deepEqual(order, [ids, ids[0]]);
    },
  );

simulateLong('a worker runs its first job before it has filled its slots', async (t, { kv, queue }) => {
  const concurrency = 50;
  await queue.addBulk(createJobs(concurrency));
  let fetched = 0;
  let worker: Pick<Worker, 'close'> | undefined;
  const options = { connection: {}, concurrency, skipStalledCheck: true };
  const fetchedAtFirstRun = await new Promise((resolve) => {
    const run = () => {
      resolve(fetched);
      return Promise.resolve();
    };
    worker = new Worker('mail', run, options, bullmqBackend(kv)).on('active', () => (fetched += 1));
  });
  await worker!.close();
  t.is(fetchedAtFirstRun, 1);
});

simulateLong('no lock runs out while quick jobs queue up behind slow fetches', async (t, one, cluster) => {
  const [concurrency, total] = [40, bySize({ short: 60, long: 150 })];
  await one.queue.addBulk(createJobs(total));
  const runs: number[] = [];
  const options = { connection: {}, concurrency, skipStalledCheck: true, lockDuration: LOCK_MS };
  const worker = new Worker(
    'mail',
    (job) => {
      if (runs.push(job.attemptsStarted) <= concurrency) cluster.pause('n1', LOCK_MS / 8);
      return Promise.resolve();
    },
    options,
    bullmqBackend(cluster.client()),
  );
  const errors: Error[] = [];
  worker.on('error', (error) => errors.push(error));
  while ((await one.queue.getCompletedCount()) < total && errors.length === 0) await cluster.sleep(100);
  await worker.close();
  t.deepEqual(errors, []);
  t.deepEqual(runs, Array.from({ length: total }).fill(1));
});

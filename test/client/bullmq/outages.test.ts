import { ConnectionClosedError, Worker } from 'bullmq';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { Store } from '../../../client/adapters/bullmq/store/store.js';
import { longTest } from '../../support/size.js';
import { createInstance, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

const OUTAGE_MS = 25_000;

simulate("a handler's calls outlast an outage, in order and once each", async (t, { kv }, cluster) => {
  const { queue, take } = createInstance(kv, { lockDuration: 10 * OUTAGE_MS });
  const { id } = await queue.add('job', {});
  const job = (await take())!;
  cluster.crash('n1');
  const calls = Promise.all([
    job.updateProgress(1),
    job.log('first'),
    job.updateData({ step: 2 }),
    job.getChildrenValues(),
    cluster.sleep(1000).then(() => Promise.all([job.updateProgress(2), job.log('second')])),
  ]);
  await Promise.all([
    t.notThrowsAsync(calls),
    t.throwsAsync(queue.add('job', {}), { instanceOf: ConnectionClosedError }),
    cluster.sleep(OUTAGE_MS).then(() => cluster.restart('n1')),
  ]);
  await job.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJob(id!), { progress: 2, data: { step: 2 }, returnvalue: 1 });
  t.deepEqual((await queue.getJobLogs(id!)).logs, ['first', 'second']);
});

simulateLong("a handler's call outlasts an outage after which its job changes", async (t, one, cluster) => {
  const other = await createInstance(cluster.client()).queue.add('job', {});
  const job = (await one.take())!;
  const { transport } = new Store(one.kv as never).internals.namespace.context;
  const exchange = transport.exchange.bind(transport);
  let changes = 0;
  const recover = () => {
    cluster.restart('n1');
    // The job changes between the call's read and its write.
    transport.exchange = async (request) => {
      const response = await exchange(request);
      if (changes < 3) await other.updateProgress((changes += 1));
      return response;
    };
  };
  cluster.crash('n1');
  await Promise.all([t.notThrowsAsync(job.log('line')), cluster.sleep(OUTAGE_MS).then(recover)]);
  t.deepEqual((await one.queue.getJobLogs(job.id!)).logs, ['line']);
});

simulate('the end of a job follows calls that its handler has not awaited', async (t, { queue, take }) => {
  await queue.add('job', {}, { removeOnComplete: true });
  const job = (await take())!;
  await t.notThrowsAsync(Promise.all([job.log('last words'), job.moveToCompleted(1, TOKEN, false)]));
});

simulateLong(
  'a worker that is closed by force stops waiting for the cluster',
  async (t, { queue, worker, take }, cluster) => {
    await queue.add('job', {});
    const job = (await take())!;
    cluster.crash('n1');
    await Promise.all([t.throwsAsync(job.updateProgress(1)), worker.close(true)]);
    cluster.restart('n1');
    t.is(await job.getState(), 'active');
  },
);

simulateLong('what has no job to end closes soon during an outage', async (t, { kv, listen }, cluster) => {
  const startWorker = () =>
    new Worker('mail', () => Promise.resolve(), { connection: {} }, bullmqBackend(kv));
  const earlier = [startWorker(), listen('$')];
  await cluster.sleep(500);
  cluster.crash('n1');
  for (const open of [...earlier.map((one) => () => one), startWorker]) {
    const one = open();
    await cluster.sleep(100);
    const startMs = cluster.nowMs;
    await one.close();
    t.true(cluster.nowMs - startMs <= 3000, `it took ${cluster.nowMs - startMs} ms`);
  }
});

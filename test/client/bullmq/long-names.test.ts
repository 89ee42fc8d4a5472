/** Ids and names that are too long for a key, or for the engine. Valkey takes them all. */

import { FlowProducer, Queue, Worker } from 'bullmq';
import { KEY_BYTES_MAX } from '../../../api/limits.js';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { longTest } from '../../support/size.js';
import { createFlow, createInstance, LOCK_MS, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

const LONG = 'x'.repeat(4100);

simulateLong('a deduplication id of any length holds, and one that fits keeps its key', async (t, { kv }) => {
  const { queue, take } = createInstance(kv.namespace('tenant/'));
  const folder = 'tenant/bullmq/bull/queues/mail/adapter/deduplication/';
  const fitting = 'x'.repeat(KEY_BYTES_MAX - folder.length);
  for (const id of [fitting, `${fitting}x`, LONG, `${LONG}y`, '/'.repeat(2000), 'é'.repeat(3000)]) {
    const add = async () => (await queue.add('job', {}, { deduplication: { id } })).id;
    const first = await add();
    t.deepEqual([await add(), await queue.getDeduplicationJobId(id)], [first, first]);
    t.is(await kv.has(folder + fitting), id === fitting);
    await (await take())!.moveToCompleted(1, TOKEN, false);
    t.not(await add(), first);
    t.is(await queue.removeDeduplicationKey(id), 1);
    await queue.drain();
  }
});

simulate('a job with a long id runs, stalls, fails and is removed', async (t, one, cluster) => {
  const { kv, queue, worker, take } = one;
  for (const jobId of ['x'.repeat(201), LONG, 'a\nb']) {
    await queue.add('job', { text: LONG }, { jobId });
    await queue.add('job', {}, { jobId });
    const job = (await take())!;
    t.like(job, { id: jobId, data: { text: LONG } });
    await job.log('line');
    t.is(await job.extendLock(TOKEN, LOCK_MS), 1);
    await cluster.sleep(2 * LOCK_MS);
    t.deepEqual(await worker.getBackend().moveStalledJobsToWait(), [jobId]);
    await (await take())!.moveToFailed(new Error('no route'), TOKEN);
    t.like(await queue.getFailed(), [{ id: jobId }]);
    await (await queue.getJob(jobId))!.retry();
    await (await take())!.moveToCompleted(1, TOKEN, false);
    t.is(await queue.getJobState(jobId), 'completed');
    t.is(await queue.remove(jobId), 1);
    for await (const { key } of kv.list({ keysOnly: true })) t.notRegex(key, /sha256/);
  }
});

simulate('a flow and a scheduler may have long ids', async (t, { queue, flows, take }) => {
  await flows.add(createFlow(LONG, 2));
  for (const result of [1, 2]) await (await take())!.moveToCompleted(result, TOKEN, false);
  const parent = (await take())!;
  t.deepEqual(await parent.getChildrenValues(), { [`bull:mail:${LONG}-0`]: 1, [`bull:mail:${LONG}-1`]: 2 });
  await parent.moveToCompleted(3, TOKEN, false);

  await queue.upsertJobScheduler(LONG, { every: 3_600_000 });
  await (await take())!.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJobSchedulers(), [{ key: LONG, iterationCount: 2 }]);
  t.true(await queue.removeJobScheduler(LONG));
  t.is(await queue.count(), 0);
});

simulateLong('a queue may have a long name', async (t, { kv }) => {
  const [backend, options] = [bullmqBackend(kv), { connection: {} }];
  const job = { name: 'job', queueName: LONG };
  await new FlowProducer(options, backend).add({ ...job, children: [job] });
  const worker = new Worker(LONG, null, options, backend);
  for (const result of [1, 2])
    await (await worker.getNextJob(TOKEN, { block: false })).moveToCompleted(result, TOKEN, false);
  t.is(await new Queue(LONG, options, backend).getCompletedCount(), 2);
  t.is(await new Queue(`${LONG}y`, options, backend).getCompletedCount(), 0);
});

simulate('the children of a parent are listed, whatever its id has', async (t, { queue, flows, take }) => {
  for (const id of ['a\nb', 'a\r', '\u2028', 'a/b%2F', '..', 'a:b:processed']) {
    const child = (at: number) => ({ name: 'job', queueName: 'mail', opts: { jobId: `child${at}` } });
    await flows.add({ ...createFlow(id, 0), children: [child(0), child(1)] });
    await (await take())!.moveToCompleted(7, TOKEN, false);
    t.like(await queue.getDependencies(id, 'processed', 0, -1), {
      items: [{ id: 'bull:mail:child0', v: 7 }],
      total: 1,
    });
    t.like(await queue.getDependencies(id, 'pending', 0, -1), { items: [{ id: 'bull:mail:child1' }] });
    t.is(await queue.remove(id), 1);
  }
});

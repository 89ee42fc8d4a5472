/** A worker holds the claim of its next job while it fills slots, or has one and quick jobs. */

import { Job, type JobJson, type JobsOptions } from 'bullmq';
import { longTest } from '../../support/size.js';
import { countRequests, createInstance, type Instance, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

/** Runs the jobs 0 and 1. Then 2 runs, and 3 is held. */
async function warmUp({ queue, worker, take }: Instance, options: JobsOptions = {}) {
  const jobs = Array.from({ length: 20 }, (_, at) => ({ name: String(at), data: {}, opts: options }));
  const added = await queue.addBulk(jobs);
  let job = await take();
  const next = async (result: unknown = 1): Promise<string | undefined> => {
    const [json] = (await job!.moveToCompleted(result, TOKEN, true)) as [JobJson?];
    job = json && Job.fromJSON(worker, json);
    return job?.name;
  };
  await next();
  await next();
  return { next, held: added[3]! };
}

simulate('a quick job takes one request', async (t, one) => {
  const { next } = await warmUp(one);
  const requests = countRequests(one.kv);
  for (let name = 3; name < 13; name += 1) t.is(await next(), String(name));
  t.is(requests.count, 10);
});

simulateLong(
  'a worker fills a slot with one request, and claims none beyond them',
  async (t, one, cluster) => {
    const { kv, take } = createInstance(cluster.client(), { concurrency: 10 });
    await one.queue.addBulk(Array.from({ length: 20 }, (_, at) => ({ name: String(at), data: {} })));
    await take();
    const requests = countRequests(kv);
    for (let name = 1; name < 10; name += 1) t.is((await take())?.name, String(name));
    t.is(requests.count, 9);
    t.like(await one.engine.stats(), { active: 10 });
  },
);

simulateLong('a worker that refills its last slot claims no further job', async (t, one, cluster) => {
  const { take } = createInstance(cluster.client(), { concurrency: 3 });
  await one.queue.addBulk(Array.from({ length: 20 }, (_, at) => ({ name: String(at), data: {} })));
  const jobs = [await take(), await take(), await take()];
  await jobs[0]!.moveToCompleted(1, TOKEN, false);
  await take();
  t.like(await one.engine.stats(), { active: 3 });
});

simulate('under a rate limit, no job is claimed that could not start', async (t, one, cluster) => {
  const limiter = { max: 5, duration: 3_600_000 };
  const { kv, take } = createInstance(cluster.client(), { concurrency: 10, limiter });
  await one.queue.addBulk(Array.from({ length: 20 }, (_, at) => ({ name: String(at), data: {} })));
  for (let name = 0; name < limiter.max; name += 1) t.is((await take())?.name, String(name));
  t.like(await one.engine.stats(), { active: limiter.max });
  const readRevision = async () => Number((await kv.set('mark', '')).revision);
  const revision = await readRevision();
  t.is(await take(), undefined);
  t.is(await readRevision(), revision + 1);
});

simulateLong('a worker that stops filling its slots gives the next job back', async (t, one, cluster) => {
  await one.queue.addBulk(Array.from({ length: 5 }, (_, at) => ({ name: String(at), data: {} })));
  await createInstance(cluster.client(), { concurrency: 10 }).take();
  await cluster.sleep(100);
  t.like(await one.take(), { name: '1', attemptsStarted: 1, stalledCounter: 0 });
});

simulateLong('a slow job, and a worker that closes, give the next one back', async (t, one, cluster) => {
  const { next } = await warmUp(one);
  t.like(await one.engine.stats(), { active: 2 });
  await cluster.sleep(100);
  t.like(await createInstance(cluster.client()).take(), { name: '3', attemptsStarted: 1, stalledCounter: 0 });
  t.deepEqual([await next(), await next()], ['4', '5']);
  await one.worker.close();
  t.like(await one.engine.stats(), { active: 2, failed: 0 });
});

simulateLong('a pause by another process stops the job that is held', async (t, one, cluster) => {
  const other = createInstance(cluster.client());
  await other.queue.resume();
  const { next } = await warmUp(one);
  await other.engine.pause();
  t.is(await next(), undefined);
});

simulateLong('a job that is held can be removed', async (t, one) => {
  const { next, held } = await warmUp(one);
  await held.remove();
  t.is(await next(), '4');
});

simulateLong('the jobs keep their order if the end of one is refused', async (t, one) => {
  const { next } = await warmUp(one);
  await t.throwsAsync(next('x'.repeat(9 * 2 ** 20)), { code: 'too-large' });
  t.deepEqual([await next(), await next()], ['3', '4']);
});

for (const [held, added] of [
  [{ priority: 2 }, { priority: 1 }],
  [{}, { lifo: true }],
] as const)
  simulateLong(
    `a handler's job with ${JSON.stringify(added)} passes the one that is held`,
    async (t, one) => {
      const { next } = await warmUp(one, held);
      await one.queue.add('urgent', {}, added);
      t.deepEqual([await next(), await next()], ['urgent', '3']);
    },
  );

/** A worker whose user has overdrawn its limit, so that its calls wait for longer than a lock. */

import test, { type ExecutionContext } from 'ava';
import type { Job, JobsOptions, JobState } from 'bullmq';
import { overdraw, start } from '../../server/admission/sdk-cluster.js';
import { longTest, thinOut } from '../../support/size.js';
import { createInstance, TOKEN } from './instance.js';

const LOCK_MS = 10_000;

async function takeJob(t: ExecutionContext, opts: JobsOptions = {}) {
  const { clientOf, run, clock, time } = await start(t, { sweeping: true });
  const root = createInstance(clientOf('root'));
  await run(root.queue.addBulk(['first', 'second'].map((name) => ({ name, data: {}, opts }))));
  const kv = clientOf('ann');
  const { take, queue: ownQueue } = createInstance(kv, { lockDuration: LOCK_MS, concurrency: 1 });
  const job = (await run(take()))!;
  await run(root.kv.auth.setUser('ann', { operationsPerSecond: 10 }));
  await run(overdraw(kv));
  return { job, ownQueue, queue: root.queue, run, clock, time };
}

longTest('renews the lock of a running job, also beside a call on its queue that waits', async (t) => {
  const { job, ownQueue, run, clock, time } = await takeJob(t);
  const paused = ownQueue.pause();
  for (let count = 0; count < 6; count += 1) {
    t.true((await time(async () => t.is(await job.extendLock(TOKEN, LOCK_MS), 1))) < 1);
    await clock.run(LOCK_MS / 2);
  }
  await t.notThrowsAsync(run(job.moveToCompleted(1, TOKEN, false)));
  await run(paused);
});

const fail = (job: Job) => job.moveToFailed(new Error('no route'), TOKEN, true);
const ENDS: readonly (readonly [state: JobState, opts: JobsOptions, end: (job: Job) => Promise<unknown>])[] =
  [
    ['completed', {}, (job) => job.moveToCompleted(1, TOKEN, true)],
    ['failed', {}, fail],
    ['waiting', { attempts: 2 }, fail],
    ['delayed', { attempts: 2, backoff: 3_600_000 }, fail],
  ];

for (const [state, opts, end] of thinOut(ENDS, 4))
  test(`keeps the lock of a job until it is ${state}`, async (t) => {
    const { job, queue, run, time } = await takeJob(t, opts);
    t.true((await time(() => end(job))) > (2 * LOCK_MS) / 1000);
    t.is(await run(queue.getJobState(job.id!)), state);
    t.like(await run(queue.getJob(job.id!)), { attemptsMade: 1, attemptsStarted: 1, stalledCounter: 0 });
  });

longTest('stores the failures of many jobs, although their locks are renewed meanwhile', async (t) => {
  const { clientOf, run } = await start(t, { sweeping: true });
  const root = createInstance(clientOf('root'));
  const concurrency = 40;
  await run(root.queue.addBulk(Array.from({ length: concurrency }, () => ({ name: 'job', data: {} }))));
  const kv = clientOf('ann');
  const { take } = createInstance(kv, { lockDuration: LOCK_MS, concurrency });
  const jobs = await run(Promise.all(Array.from({ length: concurrency }, () => take())));
  await run(root.kv.auth.setUser('ann', { operationsPerSecond: 10 }));
  await run(overdraw(kv));
  await run(Promise.all(jobs.map((job) => job!.moveToFailed(new Error('no route'), TOKEN, false))));
  t.like(await run(root.queue.getJobCounts()), { failed: concurrency, active: 0 });
});

/** Workers of the SDK on a simulated cluster, where time costs nothing. */

import { once } from 'node:events';
import test from 'ava';
import { codecs, type Job, UnrecoverableError } from 'quorumkv-client';
import { simulateCluster } from '../../../apps/testing/index.js';
import { bySize, longTest } from '../../support/size.js';
import { EMPTY, never, setUp } from './simulated-queue.js';

longTest('a worker runs no more jobs than its concurrency, and keeps long ones claimed', async (t) => {
  const { cluster, errors, enqueue, work, stats } = setUp();
  await enqueue('a', 'b', 'c');
  const started: string[] = [];
  const handler = async ({ value, attempt }: Job): Promise<void> => {
    started.push(`${value}${attempt}`);
    await cluster.sleep(value === 'a' ? 2000 : 6000);
  };
  work(handler, { concurrency: 2, ttlMs: 1000 });
  await cluster.run(1500);
  t.deepEqual(started, ['a1', 'b1']);
  await cluster.run(8000);
  t.deepEqual([started, errors], [['a1', 'b1', 'c1'], []]);
  t.like(await stats(), EMPTY);
});

longTest('an idle worker writes nothing, and starts a job at once, also under a new leader', async (t) => {
  const { cluster, kv, errors, enqueue, work, runUntil } = setUp();
  const startedMs: number[] = [];
  await enqueue('first');
  work(() => startedMs.push(cluster.nowMs));
  await cluster.run(2000);
  const readCommitIndex = async () => (await cluster.until(() => kv.cluster.status())).commitIndex;
  const before = await readCommitIndex();
  await cluster.run(25_000);
  t.deepEqual(await readCommitIndex(), before);
  for (const [at, value] of ['second', 'third'].entries()) {
    await enqueue(value);
    const enqueuedMs = cluster.nowMs;
    await runUntil(() => startedMs.length === at + 2);
    t.true(startedMs.at(-1)! - enqueuedMs < 100);
    if (at === 0) cluster.crash(cluster.leader!);
    await cluster.run(5000);
  }
  t.deepEqual(errors, []);
});

test('a failed job is tried again after growing pauses, ends up dead, and can be retried', async (t) => {
  const { cluster, queue, errors, enqueue, work, stats } = setUp();
  await enqueue('a');
  const attempts: unknown[] = [];
  const startMs = cluster.nowMs;
  const worker = work(({ attempt, error }) => {
    attempts.push([attempt, error, Math.round((cluster.nowMs - startMs) / 1000)]);
    throw new Error(`failure ${attempt}`);
  });
  await cluster.run(6000);
  await cluster.until(() => worker.close());
  t.deepEqual(attempts, [
    [1, undefined, 0],
    [2, 'failure 1', 1],
    [3, 'failure 2', 3],
  ]);
  t.deepEqual(errors, ['failure 1', 'failure 2', 'failure 3']);
  const dead = await cluster.until(() => queue.jobs('dead').next());
  t.like(dead.value, { id: 'a', value: 'a', attempt: 3, error: 'failure 3' });
  t.deepEqual(await cluster.until(() => Promise.all([queue.retry('a'), queue.retry('a')])), [true, false]);
  t.like(await stats(), { ...EMPTY, waiting: 1 });
});

longTest('whatever a handler throws or a codec refuses, the worker goes on', async (t) => {
  const { cluster, kv, queue, errors, stats, runUntil } = setUp();
  const thrown: unknown[] = [
    undefined,
    Object.create(null),
    'x\ud800',
    new UnrecoverableError('y'.repeat(1e6)),
  ];
  const values = [
    '{',
    ...Array.from({ length: bySize({ short: 20, long: 250 }) }, (_, index) => String(index % thrown.length)),
  ];
  await cluster.until(() => Promise.all(values.map((value) => queue.enqueue(value, { backoffMs: 0 }))));
  const worker = kv.queue('jobs', { codec: codecs.json<number>() }).work(
    ({ value }) => {
      throw thrown[value];
    },
    { concurrency: 50, onError: () => errors.push('') },
  );
  await runUntil(async () => (await queue.stats()).dead === values.length);
  await cluster.until(() => worker.close());
  const unrecoverable = values.filter((value) => value === '3').length;
  t.is(errors.length, 3 * (values.length - unrecoverable) + unrecoverable);
  t.is(await cluster.until(() => queue.removeDead()), values.length);
  t.like(await stats(), EMPTY);
});

longTest('a handler that returns after a failed check has not completed its job', async (t) => {
  const { cluster, kv, errors, enqueue, work, stats } = setUp();
  await enqueue('ignores', 'repeats', 'gives up', 'does not await');
  work(async (job) => {
    const commit = (revision: string | null) =>
      job.atomic().check('k', revision).increment(job.value).commit();
    if (job.value === 'does not await') return void commit(null);
    await commit(job.attempt === 1 ? '1' : null);
    if (job.value === 'repeats') await commit(null);
    if (job.value === 'gives up') await job.atomic().commit();
  });
  await cluster.run(4000);
  const counts = await cluster.until(() => kv.getMany(['ignores', 'repeats', 'gives up', 'does not await']));
  t.deepEqual(counts, ['1', '1', undefined, '1']);
  t.regex(errors.join('\n'), /^the handler returned after the check on "k" failed; [^\n]*$/);
  t.like(await stats(), EMPTY);
});

longTest(
  'a handler that forgets to commit has not completed its job; a thrown object is kept as text',
  async (t) => {
    const { cluster, queue, enqueue, work } = setUp();
    await enqueue('forgets', 'has no writes', 'message', 'object');
    work((job) => {
      if (job.value === 'has no writes') return job.atomic();
      if (job.value === 'forgets') return job.atomic().set('k', 'v');
      const thrown: unknown = job.value === 'message' ? { message: 'declined' } : { status: 503 };
      throw thrown;
    });
    await cluster.run(10_000);
    const errors: unknown[] = [];
    await cluster.until(async () => {
      for await (const { error } of queue.jobs('dead')) errors.push(error?.split(';')[0]);
    });
    t.deepEqual(errors, [
      'the handler returned without committing job.atomic()',
      'declined',
      '{"status":503}',
    ]);
  },
);

longTest('a worker that has lost its job is told so, and its commit changes nothing', async (t) => {
  const { cluster, kv, errors, enqueue, work, runUntil } = setUp();
  await enqueue('a');
  const jobs: Job[] = [];
  work((job) => (jobs.push(job), never()), { ttlMs: 1000 });
  await runUntil(() => jobs.length === 1);
  const [lost] = jobs as [Job];
  t.false(lost.signal.aborted);
  cluster.partition();
  await cluster.run(1000);
  t.like(lost.signal.reason, { code: 'job-lost' });
  // Only a leader ends claims, and a renewal may still be on its way.
  cluster.heal();
  work((job) => (jobs.push(job), job.atomic().increment('effects').commit()));
  await runUntil(() => kv.has('effects'));
  t.is(jobs[1]?.attempt, 2);
  const late = cluster.until(() => lost.atomic().increment('effects').commit());
  await t.throwsAsync(late, { name: 'ConflictError', code: 'job-lost' });
  t.is(await cluster.until(() => kv.get('effects')), '1');
  t.regex(errors.join('\n'), /^the job is lost: [^\n]*$/);
});

test('close waits for running jobs, and gives back those that take too long', async (t) => {
  const { cluster, queue, errors, enqueue, work, runUntil } = setUp();
  await enqueue('quick', 'endless', 'not started');
  const jobs: Job[] = [];
  const handler = (job: Job) => (jobs.push(job), job.value === 'quick' ? cluster.sleep(1000) : never());
  const worker = work(handler, { concurrency: 2 });
  await runUntil(() => jobs.length === 2);
  const startMs = cluster.nowMs;
  await cluster.until(() => Promise.all([worker.close(), worker.close({ timeoutMs: '2s' })]));
  t.is(Math.floor((cluster.nowMs - startMs) / 1000), 2);
  t.deepEqual(
    jobs.map(({ signal }) => signal.aborted),
    [false, true],
  );

  // Its first claim is on the way when it is closed.
  await cluster.until(() => work(handler).close());
  const waiting: unknown[] = [];
  await cluster.until(async () => {
    for await (const { id, attempt } of queue.jobs('waiting')) waiting.push(`${id} ${attempt}`);
  });
  t.deepEqual([waiting, jobs.length, errors], [['endless 0', 'not started 0'], 2, []]);
});

longTest('closing the client stops its workers, and their jobs return', async (t) => {
  const { cluster, errors, enqueue, work, runUntil, stats } = setUp();
  await enqueue('a');
  const client = cluster.client();
  const signals: AbortSignal[] = [];
  const handler = ({ signal }: Job) => (signals.push(signal), once(signal, 'abort'));
  const worker = work(handler, { concurrency: 2, ttlMs: 1000 }, client);
  await runUntil(() => signals.length === 1);
  await cluster.until(() => client.close().then(() => worker.close()));
  await cluster.run(2000);
  t.like(signals[0]?.reason, { code: 'closed' });
  t.deepEqual(errors, []);
  t.like(await stats(), { ...EMPTY, waiting: 1 });
});

longTest('a schedule gives its workers one job for each time, across a failover', async (t) => {
  const { cluster, queue, work } = setUp();
  const schedule = () => cluster.until(() => queue.schedule('tick', '*/2 * * * * *', 'value'));
  const { nextAt } = await schedule();
  const jobs: Job[] = [];
  work((job) => jobs.push(job));
  await cluster.run(4000);
  cluster.crash(cluster.leader!);
  await schedule();
  await cluster.run(8000);
  t.like(jobs[0], { schedule: 'tick', value: 'value', dueAt: nextAt });
  const times = jobs.map(({ dueAt }) => Number(dueAt) - Number(nextAt));
  t.deepEqual(times.slice(0, 5), [0, 2000, 4000, 6000, 8000]);
  t.like((await cluster.until(() => queue.schedules().next())).value, { name: 'tick', timeZone: 'UTC' });
  t.true(await cluster.until(() => queue.unschedule('tick')));
  t.false(await cluster.until(() => queue.unschedule('tick')));
});

longTest('under faults, every job has its effect once, and a seed gives the same run', async (t) => {
  async function simulate(seed: number) {
    const cluster = simulateCluster({
      seed,
      faults: ['crash-leader', 'pause-leader', 'stalled-connections'],
    });
    const kv = cluster.client({ timeoutMs: 600_000 });
    const queue = kv.queue('jobs', { maxAttempts: 100, backoffMs: 0 });
    const keys = Array.from({ length: bySize({ short: 120, long: 200 }) }, (_, index) => `effects/${index}`);
    const runs: string[] = [];
    const handler = async (job: Job): Promise<void> => {
      runs.push(`${job.value} ${cluster.nowMs}`);
      await cluster.sleep(500);
      await job.atomic().increment(job.value).commit();
    };
    for (const client of [cluster.client(), cluster.client()])
      client.queue('jobs').work(handler, { concurrency: 4, ttlMs: 600, onError: () => undefined });
    await cluster.until(() => Promise.all(keys.map((key) => queue.enqueue(key))));
    await cluster.run(bySize({ short: 12_000, long: 20_000 }));
    cluster.heal();
    await cluster.until(async () => {
      while ((await kv.count({ prefix: 'effects/' })) < keys.length) await cluster.sleep(500);
    });
    t.deepEqual(new Set(await cluster.until(() => kv.getMany(keys))), new Set(['1']));
    t.true(runs.length > keys.length, 'some jobs ran twice');
    return runs;
  }
  t.deepEqual(await simulate(3), await simulate(3));
});

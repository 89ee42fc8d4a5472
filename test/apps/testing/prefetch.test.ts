/** `WorkOptions.prefetch`. */

import test from 'ava';
import type { Job, JobOptions, WorkOptions } from '../../../client/index.js';
import { longTest } from '../../support/size.js';
import { isClaim, setUpWired } from './wired-queue.js';

const count = (length: number): number[] => Array.from({ length }, (_, at) => at);

/** A queue whose jobs have their numbers as values and ids. */
async function setUp(jobs: number, optionsOf: (at: number) => JobOptions = () => ({})) {
  const scene = setUpWired();
  const { queue, kv, until, sleep, requests } = scene;
  await until(
    Promise.all(count(jobs).map((at) => queue.enqueue(`${at}`, { id: `${at}`, ...optionsOf(at) }))),
  );
  const ran: number[] = [];
  const attempts = new Set<number>();
  return {
    ...scene,
    ran,
    attempts,
    work: (handler: (at: number, job: Job) => unknown = () => undefined, options: WorkOptions = {}) =>
      kv.queue('jobs').work(
        (job) => {
          ran.push(Number(job.value));
          attempts.add(job.attempt);
          return handler(Number(job.value), job);
        },
        { prefetch: 64, ...options },
      ),
    runUntil: (condition: () => boolean) =>
      until(
        (async () => {
          while (!condition()) await sleep(1);
        })(),
      ),
    stats: () => until(queue.stats()),
    countClaims: () => requests.filter(isClaim).length,
    hasGivenBack: () => requests.some((text) => text.includes('"release"')),
  };
}

test('with prefetch, quick jobs share their requests, and keep their order', async (t) => {
  const { work, ran, runUntil, until, countClaims, stats, hasGivenBack } = await setUp(650);
  const worker = work();
  await runUntil(() => ran.length === 650);
  await until(worker.close());
  t.deepEqual(ran, count(650));
  // The claims grow from one job to 65, once the worker has read that the queue has no rate.
  t.true(countClaims() <= 20, `${countClaims()} claims`);
  t.false(hasGivenBack());
  t.like(await stats(), { completed: 650, active: 0 });
});

longTest('slow jobs are not claimed ahead', async (t) => {
  const { work, ran, runUntil, sleep, countClaims } = await setUp(10);
  work(() => sleep(60));
  await runUntil(() => ran.length === 9);
  t.is(countClaims(), 9);
});

longTest('the jobs behind a slow one are given back, with their places and attempts', async (t) => {
  const { work, ran, attempts, runUntil, until, sleep, stats, hasGivenBack } = await setUp(120, (at) => ({
    group: at % 2 === 0 ? `g${at}` : undefined,
  }));
  work((at) => (at === 40 ? sleep(1000) : undefined));
  await runUntil(() => ran.length > 40);
  await until(sleep(150));
  t.true(hasGivenBack());
  t.like(await stats(), { completed: 40, active: 1 });
  await runUntil(() => ran.length === 120);
  t.deepEqual([ran, [...attempts]], [count(120), [1]]);
});

longTest('no job starts long after its claim, also behind a handler that computes', async (t) => {
  const { cluster, work, ran, runUntil, hasGivenBack } = await setUp(120);
  work((at) => at === 40 && cluster.world.leap(200));
  await runUntil(() => ran.length === 120);
  t.deepEqual([ran, hasGivenBack()], [count(120), true]);
});

longTest('a close gives back the jobs that were claimed ahead', async (t) => {
  const { work, ran, runUntil, until, sleep, stats } = await setUp(120);
  const worker = work((at) => (at === 40 ? sleep(20) : undefined));
  await runUntil(() => ran.length > 40);
  await until(worker.close());
  t.like(await stats(), { completed: 41, active: 0, waiting: 79, failed: 0 });
});

longTest('a crash makes no job dead that was claimed ahead on its last attempt', async (t) => {
  const { kv, work, ran, runUntil, until, sleep, stats, hasGivenBack } = await setUp(120, (at) => ({
    maxAttempts: at > 40 ? 1 : 10,
  }));
  work((at) => at === 40 && kv.close(), { ttlMs: 1000 });
  await runUntil(() => ran.length > 40);
  await until(sleep(3000));
  t.true(hasGivenBack());
  t.deepEqual(ran, count(41));
  t.like(await stats(), { dead: 0, active: 0, failed: 1 });
});

longTest('jobs with one attempt are claimed one by one', async (t) => {
  const { work, ran, runUntil, hasGivenBack, countClaims } = await setUp(30, () => ({ maxAttempts: 1 }));
  work();
  await runUntil(() => ran.length === 30);
  t.deepEqual([countClaims() >= 30, hasGivenBack()], [true, false]);
});

longTest('a queue with a rate gets no prefetch, so each claim starts a job', async (t) => {
  const { queue, work, ran, until, sleep } = await setUp(120);
  await until(queue.configure({ rate: { max: 60, perMs: '1h' } }));
  work((at) => (at === 40 ? sleep(500) : undefined));
  await until(sleep(2000));
  t.deepEqual(ran, count(60));
});

longTest('prefetch exceeds no concurrency, and keeps the order within groups', async (t) => {
  const { work, ran, runUntil, sleep } = await setUp(200, (at) => ({ group: `g${at % 20}` }));
  let [running, most] = [0, 0];
  const handler = async (): Promise<void> => {
    most = Math.max(most, (running += 1));
    await sleep(1);
    running -= 1;
  };
  work(handler, { concurrency: 2 });
  await runUntil(() => ran.length === 200);
  t.is(most, 2);
  for (const group of count(20))
    t.deepEqual(
      ran.filter((at) => at % 20 === group),
      count(10).map((turn) => 20 * turn + group),
    );
});

test('prefetch must be a number of jobs', async (t) => {
  const { work } = await setUp(0);
  for (const prefetch of [-1, 1.5, Infinity, true as never])
    t.throws(() => work(undefined, { prefetch }), { message: /prefetch must be a number of jobs/ });
});

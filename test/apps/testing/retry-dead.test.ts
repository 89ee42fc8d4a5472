/** `retryDead` lets the jobs run in the order in which they were enqueued. */

import test from 'ava';
import type { JobOptions, Queue } from 'quorumkv-client';
import { sortByEnqueue } from '../../../api/dead-jobs.js';
import { longTest, tableTest } from '../../support/size.js';
import { setUp } from './simulated-queue.js';

const EVENTS = ['created', 'paid', 'shipped', 'delivered'];

/** Lets all jobs die, retries them, and resolves with their values in the order of the new runs. */
async function retry(count: number, fill: (queue: Queue) => Promise<unknown>, concurrency = 1) {
  const { cluster, queue, work, runUntil } = setUp(1);
  await cluster.until(() => fill(queue));
  const failing = work(() => Promise.reject(new Error('no')), { concurrency });
  await runUntil(async () => (await queue.stats()).dead === count);
  await cluster.until(() => failing.close());
  const retried = await cluster.until(() => queue.retryDead());
  const ran: string[] = [];
  work(({ value }) => ran.push(value), { concurrency });
  await runUntil(() => ran.length === retried);
  return ran;
}

const addAll = (values: readonly string[], optionsOf: (value: string) => JobOptions) => (queue: Queue) =>
  Promise.all(values.map((value) => queue.enqueue(value, optionsOf(value))));

longTest('retryDead keeps the order of a group whose jobs were enqueued at once', async (t) => {
  t.deepEqual(
    await retry(
      4,
      addAll(EVENTS, (id) => ({ id, group: 'order' })),
    ),
    EVENTS,
  );
});

longTest('retryDead keeps the order of enqueues, whatever the order of the deaths', async (t) => {
  const fill = async (queue: Queue): Promise<void> => {
    for (const [at, id] of EVENTS.entries()) await queue.enqueue(id, { id, maxAttempts: 4 - at });
  };
  t.deepEqual(await retry(4, fill), EVENTS);
});

longTest('retryDead keeps the order of more jobs than a page has', async (t) => {
  const values = Array.from({ length: 250 }, (_, at) => String(at));
  const fill = addAll(values, (value) => ({ maxAttempts: 1 + (Number(value) % 2) }));
  t.deepEqual(await retry(250, fill, 50), values);
});

for (const [name, options] of Object.entries<JobOptions>({ 'a group': { group: 'g' }, 'an id': { id: 'a' } }))
  tableTest(
    `retryDead keeps the order of jobs with and without ${name} that were enqueued at once`,
    async (t) => {
      const fill = addAll(EVENTS, (value) => ({ maxAttempts: 1, ...(value === 'paid' && options) }));
      t.deepEqual(await retry(4, fill), EVENTS);
    },
  );

test('chosen ids order dead jobs across groups, and deaths order them within a group', (t) => {
  const jobs = [
    { id: '@5-0', group: 'a', failedAt: 30 },
    { id: '@5-1', failedAt: 20 },
    { id: 'own', group: 'a', failedAt: 40 },
    { id: '@5-3', group: 'a', failedAt: 50 },
    { id: '@5-10', failedAt: 10 },
  ].map((job) => ({ ...job, enqueuedAt: 7 }));
  t.deepEqual(
    sortByEnqueue(jobs),
    jobs.map(({ id }) => id),
  );
});

test('the times of their failures order the jobs that an older node lists', (t) => {
  const jobs = EVENTS.map((id, at) => ({ id, group: 'order', enqueuedAt: 7, failedAt: 8 + at }));
  t.deepEqual(sortByEnqueue(jobs.toReversed()), EVENTS);
});

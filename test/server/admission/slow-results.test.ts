/** A claim is renewed until the cluster has acknowledged its end, which a limit may delay. */

import type { ExecutionContext } from 'ava';
import type { Job, JobOptions } from '../../../client/index.js';
import { longTest } from '../../support/size.js';
import { start } from './sdk-cluster.js';

const TTL_MS = 6000;
const RESULT = 'x'.repeat(250 * 1024);

/** The jobs end at once. Their results take longer than a claim lasts. */
async function runJobs(t: ExecutionContext, count: number, options: JobOptions, end: (job: Job) => unknown) {
  const { clientOf, run, clock } = await start(t, { sweeping: true });
  const root = clientOf('root');
  const queue = root.queue('jobs', { keepResultMs: '1h', ...options });
  await run(Promise.all(Array.from({ length: count }, () => queue.enqueue(''))));
  await run(root.auth.setUser('ann', { bytesPerSecond: 100_000 }));
  const errors: unknown[] = [];
  let runs = 0;
  const worker = clientOf('ann')
    .queue('jobs')
    .work((job) => ((runs += 1), end(job)), {
      concurrency: count,
      ttlMs: TTL_MS,
      onError: (error) => errors.push(error),
    });
  const startMs = clock.nowMs();
  while ((await run(queue.stats())).completed !== count && runs <= count) await clock.run(1000);
  t.deepEqual([runs, errors], [count, []]);
  t.like(await run(queue.stats()), { completed: count, failed: 0, active: 0 });
  t.true(clock.nowMs() - startMs > TTL_MS, 'the limit has delayed the results');
  await run(worker.close());
}

longTest('each job runs once, although its result waits for longer than its claim lasts', (t) =>
  runJobs(t, 100, {}, () => RESULT),
);

longTest('a commit that was in time keeps its claim beyond runTimeoutMs', (t) =>
  runJobs(t, 16, { runTimeoutMs: 1000 }, (job) => job.atomic({ result: RESULT }).commit()),
);

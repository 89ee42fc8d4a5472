/** A worker sleeps by the global timer and the global clock, which these tests replace. */

import { mock } from 'node:test';
import { simulate, TOKEN } from './instance.js';

const BACKOFF_MS = 60_000;

for (const sleepsFirst of [false, true])
  simulate(
    `a worker that sleeps ${sleepsFirst ? 'before' : 'after'} a job fails wakes when its backoff ends`,
    async (t, { queue, worker, take }, cluster) => {
      mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.now() });
      t.teardown(() => mock.timers.reset());
      await queue.add('job', {}, { attempts: 2, backoff: BACKOFF_MS });
      const job = (await take())!;
      const sleep = () => worker.getBackend().waitForJob(3600);
      const early = sleepsFirst ? sleep() : undefined;
      await job.moveToFailed(new Error('no route'), TOKEN, true);
      const woken = (early ?? sleep()).then(() => true);
      await cluster.sleep(100);
      mock.timers.tick(BACKOFF_MS);
      t.true(await Promise.race([woken, cluster.sleep(100)]));
      t.is((await take())?.id, job.id);
    },
  );

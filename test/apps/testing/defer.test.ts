/** The functions of `job.defer` are called within a bound, also if the handler hangs. */

import test from 'ava';
import type { Job, JobOptions, Worker } from 'quorumkv-client';
import { longTest, tableTest } from '../../support/size.js';
import { never, setUp } from './simulated-queue.js';

const TTL_MS = 3000;
const FORCED =
  'the handler kept running after job.signal was aborted, so its deferred callbacks are running now and may release its locks; stop the handler when job.signal is aborted';

type Scene = ReturnType<typeof setUp> & { readonly worker: Worker };

/** The first run takes a lock, defers its release, and hangs in a step. */
async function hang(options: JobOptions, defer?: (job: Job) => void) {
  const scene = setUp(1);
  const { cluster, queue, work } = scene;
  const client = cluster.client();
  const log: string[] = [];
  await cluster.until(() => queue.enqueue('', { id: 'a', backoffMs: 0, ...options }));
  const handler = async (job: Job): Promise<void> => {
    const lock = await client.lock('seat', { waitMs: 0 });
    job.defer(() => lock.release().then(() => log.push('released')));
    if (log.push('locked') > 1) return;
    defer?.(job);
    await job.step('hangs', never);
  };
  const worker = work(handler, { ttlMs: TTL_MS });
  await scene.runUntil(() => log.length > 0);
  return { ...scene, worker, log };
}

for (const group of [undefined, 'g'])
  tableTest(
    `the retry of a hanging job ${group ? 'with' : 'without'} a group finds its lock free`,
    async (t) => {
      const { cluster, log, errors, stats } = await hang({ runTimeoutMs: 1000, group });
      await cluster.run(1000 + TTL_MS);
      t.deepEqual(log, ['locked', 'released', 'locked', 'released']);
      t.deepEqual(errors, ['the handler timed out after 1000 ms (runTimeoutMs)', FORCED]);
      t.like(await stats(), { completed: 1, failed: 1 });
    },
  );

test('a close waits until a run that has timed out has released its lock', async (t) => {
  const { cluster, worker, log } = await hang({ runTimeoutMs: 1000 });
  await cluster.until(() => worker.close());
  t.deepEqual(log, ['locked', 'released']);
});

const STOPS: Record<string, (scene: Scene) => Promise<unknown>> = {
  'a cancel': ({ queue, cluster }) => queue.cancel('a').then(() => cluster.sleep(300)),
  'a close with a time limit': ({ worker }) => worker.close({ timeoutMs: 100 }),
};

for (const [name, stop] of Object.entries(STOPS))
  tableTest(`one ttlMs after ${name}, a step that hangs holds nothing`, async (t) => {
    const scene = await hang({});
    await scene.cluster.until(() => stop(scene));
    await scene.cluster.run(TTL_MS / 2);
    t.deepEqual(scene.log, ['locked']);
    await scene.cluster.run(TTL_MS);
    t.deepEqual(scene.log, ['locked', 'released']);
    t.deepEqual(scene.errors, [FORCED]);
  });

for (const cause of ['its runTimeoutMs', 'the time limit of a close'])
  tableTest(`the functions of a handler that has succeeded keep their order beyond ${cause}`, async (t) => {
    const { cluster, queue, work, runUntil, stats, errors } = setUp(1);
    const runTimeoutMs = cause === 'its runTimeoutMs' ? 1000 : undefined;
    await cluster.until(() => queue.enqueue('', { runTimeoutMs }));
    const log: string[] = [];
    const worker = work(
      (job) => {
        job.defer(() => log.push('unlocked'));
        job.defer(() => cluster.sleep(25_000).then(() => log.push('flushed')));
        log.push('ran');
      },
      { ttlMs: TTL_MS },
    );
    await runUntil(() => log.length > 0);
    if (runTimeoutMs === undefined) await cluster.until(() => worker.close({ timeoutMs: 100 }));
    await cluster.run(26_000);
    t.deepEqual(log, ['ran', 'flushed', 'unlocked']);
    t.false(errors.includes(FORCED));
    t.like(await stats(), { completed: 1, failed: 0 });
  });

longTest('a function of defer that hangs holds back neither the others nor the job', async (t) => {
  const { cluster, log, stats } = await hang({ runTimeoutMs: 1000, maxAttempts: 1 }, (job) =>
    job.defer(never),
  );
  await cluster.run(1000 + 2 * TTL_MS);
  t.deepEqual(log, ['locked', 'released']);
  t.like(await stats(), { dead: 1 });
});

for (const hangs of [false, true])
  tableTest(`a handler that ${hangs ? 'hangs' : 'works'} keeps what it holds during an outage`, async (t) => {
    const { cluster, enqueue, work, runUntil, stats } = setUp(1);
    await enqueue('a');
    const log: string[] = [];
    const handler = async (job: Job): Promise<void> => {
      log.push('start');
      job.defer(() => log.push('released'));
      await (hangs ? never() : cluster.sleep(4 * TTL_MS));
      log.push('end');
    };
    work(handler, { ttlMs: TTL_MS });
    await runUntil(() => log.length > 0);
    cluster.crash('n1');
    await cluster.run(5 * TTL_MS);
    t.deepEqual(log, hangs ? ['start'] : ['start', 'end', 'released']);
    cluster.restart('n1');
    await runUntil(() => log.includes('released'));
    await cluster.run(TTL_MS);
    t.like(await stats(), hangs ? { completed: 0, failed: 1 } : { completed: 1, failed: 0 });
  });

/** Workers empty a queue of random jobs and flows under a quota that lets nothing grow. */

import test from 'ava';
import { FlowProducer, type FlowJob, type Job, Queue, Worker } from 'bullmq';
import { startNode } from 'quorumkv/node';
import { Random } from '../../../apps/testing/random.js';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';

const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['BULLMQ_SEEDS'] ?? 2);
const ATTEMPTS = 3;

function drawFlow(random: Random, depth = 0): FlowJob {
  return {
    name: 'job',
    queueName: 'mail',
    data: { failures: random.pick([0, 0, 1, 2, ATTEMPTS]), text: 'x'.repeat(random.pick([0, 600, 5000])) },
    opts: {
      attempts: ATTEMPTS,
      backoff: random.chance(0.1) ? 1 : 0,
      delay: random.pick([0, 0, depth]),
      priority: random.pick([0, 5]),
      ...(depth > 0 && { ignoreDependencyOnFailure: true }),
    },
    children: Array.from({ length: depth > 0 ? 0 : random.integer(0, 2) }, () => drawFlow(random, 1)),
  };
}

async function handle(job: Job<{ failures: number }>): Promise<string> {
  await job.updateProgress(50);
  await job.log('halfway');
  if (job.attemptsMade < job.data.failures) throw new Error('no route '.repeat(100));
  return 'sent';
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  test(`seed ${seed}: each job has its attempts and its outcome at a full quota`, async (t) => {
    t.timeout(2 * WAIT_MS);
    const random = new Random(seed);
    const node = await startNode(
      { raft: { nodeID: 'test' } },
      { temporary: true, client: { timeoutMs: WAIT_MS } },
    );
    t.teardown(() => node.stop());
    const [backend, options] = [bullmqBackend(node.kv), { connection: {} }];
    const queue = new Queue('mail', options, backend);
    const flows = Array.from({ length: 6 }, () => drawFlow(random));
    await new FlowProducer(options, backend).addBulk(flows);
    await node.kv.auth.setQuota('bullmq/', { bytesMax: 1, keysMax: 1 });
    await t.throwsAsync(queue.add('job', { failures: 0 }), { code: 'disk-full' });

    const extras = seed % 2 === 0 && {
      name: 'sender',
      limiter: { max: 1000, duration: 60_000 },
      metrics: { maxDataPoints: 5 },
    };
    const concurrency = random.integer(1, 8);
    const worker = new Worker(
      'mail',
      handle,
      { ...options, ...extras, concurrency, lockDuration: WAIT_MS },
      backend,
    );
    t.teardown(() => worker.close());
    const errors: unknown[] = [];
    worker.on('error', (error) => errors.push(error.message));
    const { length } = flows.flatMap((flow) => [flow, ...flow.children!]);
    await waitFor(
      'all have ended',
      async () => errors.length > 0 || (await queue.getJobCountByTypes('completed', 'failed')) === length,
    );
    t.deepEqual(errors, []);
    for (const { data, attemptsStarted, returnvalue, failedReason } of (await queue.getJobs()) as Job<{
      failures: number;
    }>[]) {
      t.is(attemptsStarted, Math.min(data.failures + 1, ATTEMPTS));
      if (data.failures < ATTEMPTS) t.is(returnvalue, 'sent');
      else t.regex(failedReason, /^no route/);
    }
  });

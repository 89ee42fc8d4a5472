/** BullMQ's own `Queue` and `Worker` on the backend. Every job that was added must complete. */

import { Queue, Worker } from 'bullmq';
import { bullmqBackend } from '../../../../../client/adapters/bullmq.js';
import { invariant } from '../../../../../raft/invariant.js';
import { type Actor, findCause } from '../actor.js';
import { EXCUSES } from '../checks/excuses.js';

const PATIENT = { isPatient: true };

export const bullmq: Actor = {
  name: 'bullmq',
  weight: 0.5,
  async run(context) {
    const { kv, random, swarm } = context;
    const [backend, options] = [bullmqBackend(kv), { connection: {} }];
    const queue = new Queue('mail', options, backend);
    const returned = new Map<string, string>();
    const completed = new Set<string>();
    const worker = new Worker(
      'mail',
      async ({ id = '' }) => {
        await context.sleep(random.pick([0, 30, 700]));
        if (context.isActive && random.chance(0.2)) throw new Error('the mail server is down');
        return returned.set(id, context.nextValue()).get(id);
      },
      {
        ...options,
        concurrency: random.choose('concurrency', [1, 4]),
        lockDuration: 10_000,
        stalledInterval: 3000,
        maxStalledCount: 100,
        runRetryDelay: 500,
      },
      backend,
    );
    // BullMQ reports a failed call in this way, and goes on.
    const onError = (error: Error): void => {
      if (findCause(error) === undefined && !EXCUSES.anyOutage.applies(swarm, 0))
        swarm.cluster.fail(new Error(`BullMQ reports an error: ${error.message}`));
    };
    queue.on('error', onError);
    worker.on('error', onError).on('completed', ({ id = '' }) => {
      if (completed.has(id)) swarm.cluster.fail(new Error(`a job completes twice: ${id} of BullMQ`));
      completed.add(id);
    });
    const ids: string[] = [];
    await context.repeat(6, async () => {
      const added = await context.call(
        'add',
        () => queue.add('send', {}, { attempts: 100, delay: random.pick([0, 0, 300]) }),
        PATIENT,
      );
      if (added.value?.id !== undefined) ids.push(added.value.id);
    });
    await context.until('a job of BullMQ', () => ids.every((id) => returned.has(id)));
    for (const id of ids) {
      while ((await context.call('getJobState', () => queue.getJobState(id), PATIENT)).value !== 'completed')
        await context.sleep(1000);
      const { value: job } = await context.call('getJob', () => queue.getJob(id), PATIENT);
      invariant(
        job === undefined || job.returnvalue === returned.get(id),
        `a job has the wrong result: ${id} of BullMQ`,
      );
    }
    await context.call('close', () => Promise.all([worker.close(), queue.close()]), PATIENT);
  },
};

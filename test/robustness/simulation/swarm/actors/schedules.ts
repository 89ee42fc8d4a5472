/**
 * A schedule is due every second, and is put again and again, as by instances of an application
 * that start. Each due time must get one job, whichever nodes lead meanwhile.
 */

import { KVError } from '../../../../../client/errors.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

const EVERY_MS = 1000;
const OPTIONS = { maxAttempts: 100, backoffMs: 20, backoffMaxMs: 200 };

export const schedules: Actor = {
  name: 'schedules',
  weight: 0.7,
  cases: ['a due time had one job'],
  async run(context) {
    const { kv, prefix, swarm } = context;
    const queue = kv.queue('ticks');
    const worker = queue.work(
      async (job) => {
        await job.atomic().increment(`times/${job.dueAt?.getTime()}`).commit();
      },
      {
        ttlMs: 3000,
        concurrency: 4,
        onError: (error) => error instanceof KVError || swarm.cluster.fail(error),
      },
    );
    let firstMs = Infinity;
    await context.repeat(3, async () => {
      const { value: schedule } = await context.call('schedule', (limits) =>
        queue.schedule('tick', '@every 1s', '', { ...OPTIONS, ...limits }),
      );
      firstMs = Math.min(firstMs, schedule?.nextAt?.getTime() ?? Infinity);
    });
    const times: number[] = [];
    for (let dueMs = firstMs; dueMs <= Date.now(); dueMs += EVERY_MS) times.push(dueMs);
    await context.until('the job of a due time', () =>
      times.every((dueMs) => swarm.ledger.get(`${prefix}times/${dueMs}`) !== undefined),
    );
    await context.call('close a worker', () => worker.close(), { isPatient: true });
    for (const [dueMs, count] of swarm.ledger.list(`${prefix}times/`))
      invariant(count === '1', `a due time has several jobs: ${count} for ${dueMs}`);
    if (times.length > 0) context.reached('a due time had one job', times.length);
    await context.call('unschedule', (limits) => queue.unschedule('tick', limits));
  },
};

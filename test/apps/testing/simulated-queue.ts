/** A queue on a simulated cluster, with the errors of its workers. */

import type { Job, JobHandler, WorkOptions } from 'quorumkv-client';
import { messageOf } from '../../../client/errors.js';
import { simulateCluster } from '../../../apps/testing/index.js';

export function setUp(nodes = 3) {
  const cluster = simulateCluster({ seed: 1, nodes });
  const kv = cluster.client({ timeoutMs: 60_000 });
  const queue = kv.queue('jobs', { maxAttempts: 3 });
  const errors: string[] = [];
  const onError = (error: unknown) => errors.push(messageOf(error));
  return {
    cluster,
    kv,
    queue,
    errors,
    enqueue: (...values: string[]) =>
      cluster.until(() => Promise.all(values.map((value) => queue.enqueue(value, { id: value })))),
    work: (handler: JobHandler, options?: WorkOptions, client = cluster.client()) =>
      client.queue('jobs').work(handler, { onError, ...options }),
    stats: () => cluster.until(() => queue.stats()),
    /** Lets time pass until the condition holds. */
    runUntil: (condition: () => unknown) =>
      cluster.until(async () => {
        while (!(await condition())) await cluster.sleep(10);
      }),
  };
}

/** A queue with the job `a`, and a log for its handler. */
export async function setUpJob() {
  const parts = setUp(1);
  const { cluster, queue } = parts;
  await parts.enqueue('a');
  const log: unknown[] = [];
  return {
    ...parts,
    log,
    note: (job: Job, name: string) => job.step(name, () => void log.push(name)),
    failOnce: (job: Job, name: string, error = new Error(`no ${name}`)) =>
      job.step(name, () => {
        if (log.push(name) === log.indexOf(name) + 1) throw error;
      }),
    send: (name: string, value?: unknown) => cluster.until(() => queue.send('a', name, value)),
    get: () => cluster.until(() => queue.get('a')),
  };
}

export const EMPTY = { waiting: 0, delayed: 0, active: 0, dead: 0 };
export const never = (): Promise<never> => new Promise(() => undefined);

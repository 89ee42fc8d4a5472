/** A run that ends while its job goes on reaches no `catch` and no `finally`, but its `defer`. */

import test from 'ava';
import type { Job, JobOptions, Worker } from 'quorumkv-client';
import { longTest, thinOut } from '../../support/size.js';
import { setUp } from './simulated-queue.js';

const STEP_MS = 3000;

type Scene = ReturnType<typeof setUp> & {
  readonly worker: Worker;
  readonly closeClient: () => Promise<void>;
};

interface Stop {
  readonly options?: JobOptions;
  /** It happens during the slow step of the first run. */
  readonly strike?: (scene: Scene) => Promise<unknown>;
  readonly snoozes?: boolean;
  /** The shapes whose first run still completes the job. */
  readonly inTime?: RegExp;
}

const GOING_ON: Record<string, Stop> = {
  'the second half of a close': {
    strike: ({ worker }) => worker.close({ timeoutMs: 4000 }),
    inTime: /commit|transaction|within/,
  },
  'the end of a close': { strike: ({ worker }) => worker.close({ timeoutMs: 100 }) },
  'the close of the client': { strike: ({ closeClient }) => closeClient() },
  'a claim that could not be renewed': {
    async strike({ cluster }) {
      cluster.crash('n1');
      await cluster.sleep(2 * STEP_MS);
      cluster.heal();
    },
    // A claim does not age while the cluster is down.
    inTime: /commit|transaction/,
  },
  'a timeout': { options: { runTimeoutMs: 1000 } },
  'a timeout in a group': { options: { runTimeoutMs: 1000, group: 'g' } },
  'a snooze': { snoozes: true },
};

const OVER: Record<string, Stop> = {
  'a cancel': { strike: ({ queue }) => queue.cancel('a') },
  'the timeout of the last attempt': { options: { runTimeoutMs: 1000, maxAttempts: 1 } },
};

type Slow = () => Promise<unknown>;

/** What a handler does after it has reserved a seat. */
const SHAPES: Record<string, (job: Job, slow: Slow) => Promise<unknown>> = {
  steps: (job, slow) => job.step('slow', slow).then(() => job.step('ship', () => undefined)),
  'a step within a step': (job, slow) =>
    job.step('outer', () => slow().then(() => job.step('ship', () => 1))),
  branches: (job, slow) =>
    Promise.all([job.sleep('pause', 500), job.step('slow', slow).then(() => job.step('ship', () => 1))]),
  'a step that takes the signal': (job, slow) =>
    job
      .step('slow', () => slow().then(() => job.signal.throwIfAborted()))
      .then(() => job.step('ship', () => 1)),
  'a commit': (job, slow) => slow().then(() => job.atomic().set('shipped', '').commit()),
  'a transaction': (job, slow) => slow().then(() => job.transact((tx) => tx.get('seat'))),
};

async function runOrder({ options, strike, snoozes }: Stop, shape: (typeof SHAPES)[string]) {
  const scene = setUp(1);
  const { cluster, queue, work } = scene;
  const log: string[] = [];
  let runs = 0;
  const handler = async (job: Job) => {
    const run = (runs += 1);
    job.defer(() => run === 1 && log.push('defer'));
    const slow = async () => {
      if (run > 1) return;
      await cluster.sleep(STEP_MS);
      if (snoozes === true) job.snooze(100);
    };
    await job.step('reserve', () => undefined);
    try {
      await shape(job, slow);
    } catch (error) {
      log.push('catch');
      throw error;
    } finally {
      log.push(`finally in the ${run === 1 ? 'first' : 'later'} run`);
    }
  };
  await cluster.until(() => queue.enqueue('', { id: 'a', backoffMs: 10, ...options }));
  const client = cluster.client();
  const worker = work(handler, { ttlMs: 2000 }, client);
  await cluster.run(300);
  await cluster.until(async () => strike?.({ ...scene, worker, closeClient: () => client.close() }));
  work(handler);
  await cluster.run(4 * STEP_MS);
  return log.sort();
}

for (const [name, stop] of thinOut(Object.entries(GOING_ON), 7))
  test(`after ${name}, only the run that finishes the job reaches the finally`, async (t) => {
    for (const [shape, run] of thinOut(Object.entries(SHAPES), 4)) {
      const expected = ['defer', `finally in the ${stop.inTime?.test(shape) ? 'first' : 'later'} run`];
      t.deepEqual(await runOrder(stop, run), expected, shape);
    }
  });

for (const [name, stop] of thinOut(Object.entries(OVER), 2))
  test(`after ${name}, the handler reaches its catch and its finally`, async (t) => {
    for (const [shape, run] of thinOut(Object.entries(SHAPES), 5))
      t.deepEqual(await runOrder(stop, run), ['catch', 'defer', 'finally in the first run'], shape);
  });

longTest('a job that gets no slot for its step is given back without its catch', async (t) => {
  const { cluster, enqueue, work } = setUp(1);
  const log: string[] = [];
  await enqueue('a', 'b');
  work(async (job) => {
    if (job.id === 'b') return cluster.sleep(61_000);
    const ask = cluster.sleep(100).then(() => job.step('ask', () => void log.push('ask')));
    return Promise.all([job.receive('answer'), ask]).catch(() => log.push('catch'));
  });
  await cluster.run(63_000);
  t.deepEqual(log, ['ask']);
});

test('a close waits for what a stopped run has deferred, also if a branch is out of sight', async (t) => {
  const { cluster, enqueue, work } = setUp(1);
  const log: string[] = [];
  await enqueue('a');
  const worker = work(async (job) => {
    job.defer(() => cluster.sleep(100).then(() => log.push('released')));
    const run = async (name: string, ms: number) => {
      for (const part of [1, 2]) await job.step(`${name} ${part}`, () => cluster.sleep(ms));
    };
    await Promise.all([run('fast', 1), run('slow', 900)]);
  });
  await cluster.run(300);
  await cluster.until(() => worker.close({ timeoutMs: 1000 }));
  t.deepEqual(log, ['released']);
});

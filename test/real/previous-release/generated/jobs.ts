/** Jobs with priorities and groups, whose handlers do different things. */

import type { Job, JobOptions, Queue } from 'quorumkv';
import type { Random } from '../../../../apps/testing/random.js';
import { describeError } from './observations.js';
import { collect, HOUR_MS, type Scene, SCENE_PREFIX, type SceneContext } from './scene.js';

interface Run {
  readonly job: Job;
  /** Adds to the trace of this job. */
  readonly note: (what: unknown) => void;
  readonly isFirst: boolean;
  readonly children: Queue;
  readonly sleep: SceneContext['sleep'];
}

type Handler = (run: Run) => unknown;

const ignore = (): void => undefined;

function fail(): never {
  throw new RangeError('the handler fails');
}

/** These end in their first run, so no time decides which job comes next. */
const PROMPT: Record<string, Handler> = {
  returns: ({ job }) => job.value,
  works: ({ sleep }) => sleep(30),
  awaitsProgress: ({ job }) => job.progress(50),
  forgetsProgress: ({ job }) => void job.progress(100),
  commits: ({ job }) => job.atomic({ result: 'done' }).increment('effects').commit(),
  transacts: ({ job, note }) => job.transact((tx) => (note('body'), tx.increment('effects'), 'done')),
  defers: ({ job, note }) => job.defer(() => note('cleanup')),
  takesSteps: async ({ job, note }) => [
    await job.step('first', ({ atomic }) => (note('first'), atomic.increment('effects'), 1)),
    await job.step('second', () => (note('second'), { at: new Date(0) })),
  ],
};

const WAITING: Record<string, Handler> = {
  failsOnce: ({ isFirst }) => (isFirst ? fail() : 'done'),
  fails: fail,
  snoozes: ({ job, isFirst }) => (isFirst ? job.snooze(200) : 'done'),
  sleeps: async ({ job, note }) => {
    await job.step('before', () => note('before'));
    await job.sleep('nap', 20_000);
  },
  undoesItsStep: async ({ job, note }) => {
    try {
      await job.step('charge', () => (note('charge'), fail()), { maxAttempts: 2, backoffMs: 50 });
    } catch {
      await job.step('refund', () => note('refund'));
    }
  },
  callsAChild: ({ job, children }) => job.call('child', children, job.value),
};

function drawOptions(random: Random, at: number): JobOptions & { id: string } {
  return {
    id: `job${random.chance(0.1) ? 0 : 20 - at}`,
    priority: random.chance(0.7) ? random.pick([1, 1, 9]) : undefined,
    group: random.chance(0.7) ? random.pick(['g', 'g', 'h']) : undefined,
    replace: random.chance(0.2),
  };
}

/** One slot runs prompt jobs, so the order of all of them is certain. */
export const orderedJobs: Scene = (context) => runJobs(context, true);
export const mixedJobs: Scene = (context) => runJobs(context, false);

async function runJobs({ kv, random, seen, sleep }: SceneContext, isOrdered: boolean): Promise<void> {
  const concurrency = isOrdered ? 1 : random.pick([1, 3]);
  // Few kinds in one program, so that each of them meets itself.
  const kinds = random.shuffled(Object.entries(isOrdered ? PROMPT : { ...PROMPT, ...WAITING })).slice(0, 3);
  const handlers = new Map(kinds);
  const options = { keepResultMs: HOUR_MS, maxAttempts: 2, backoffMs: 100 };
  const [queue, children] = [kv.queue('jobs', options), kv.queue('children', options)];
  const planned = Array.from({ length: isOrdered ? 14 : 6 }, (_, at) => drawOptions(random, at));
  for (const [at, one] of planned.entries())
    await seen.call(`jobs: enqueue ${at}`, () => queue.enqueue(random.pick(kinds)[0], one));
  const ids = [...new Set(planned.map(({ id }) => id))];
  if (random.chance(0.3)) await seen.call('jobs: cancel', () => queue.cancel(random.pick(ids)));

  const names = [...handlers.keys()].join(', ');
  const order = isOrdered ? seen.list(`jobs: the order with one slot, of ${names}`) : [];
  const groups = new Map(
    ['g', 'h'].map((group) => [group, seen.list(`jobs: the order in the group ${group}`)]),
  );
  const traces = new Map(ids.map((id) => [id, seen.list(`jobs: the trace of ${id}`)]));
  const started = new Set<string>();
  const handle = (job: Job): unknown => {
    const note = (what: unknown): void => void traces.get(job.id)?.push(what);
    const isFirst = !started.has(job.id);
    started.add(job.id);
    order.push(job.id);
    if (isFirst) groups.get(job.group ?? '')?.push(job.id);
    note(`${job.value}, attempt ${job.attempt}`);
    return handlers.get(job.value)?.({ job, note, isFirst, children, sleep });
  };
  const onError = (error: unknown, job?: { readonly id: string }) =>
    traces.get(job?.id ?? '')?.push(`onError ${describeError(error)}`);
  const workers = [queue.work(handle, { concurrency, onError }), children.work(({ value }) => `${value}!`)];
  for (const id of ids)
    await seen.call(`jobs: the result of ${id}`, () => queue.result(id, { timeoutMs: '2m' }));
  await Promise.all(workers.map((worker) => worker.close()));

  for (const id of ids) {
    await seen.call(`jobs: get ${id}`, () => queue.get(id));
    await seen.call(`jobs: the steps of ${id}`, async () => (await queue.steps(id)).map(({ name }) => name));
  }
  await seen.call('jobs: effects', () => kv.get('effects'));
  await seen.call('jobs: the dead', async () => (await collect(queue.jobs('dead'))).length);
  await seen.call('jobs: retryDead', () => queue.retryDead());
  await seen.call('jobs: stats', async () => ({ ...(await queue.stats()), workers: 0, failing: 0 }));
}

/** A job ends its process. Whichever job is still active then will run again. */
export async function exits({ kv, connect, random, seen, sleep }: SceneContext): Promise<void> {
  for (const [name, handler] of random.shuffled(Object.entries(PROMPT)).slice(0, 3)) {
    const [client, queue] = [connect(), kv.queue(name, { keepResultMs: HOUR_MS })];
    await Promise.all(['first', 'second'].map((id) => queue.enqueue('', { id })));
    await new Promise<void>((resolve) => {
      const handle = (job: Job): unknown =>
        job.id === 'second'
          ? resolve(client.close())
          : handler({ job, note: ignore, isFirst: true, children: queue, sleep });
      client.namespace(SCENE_PREFIX).queue(name).work(handle, { onError: ignore });
    });
    await seen.call(`exits: the earlier job that ${name}`, async () => (await queue.get('first'))?.state);
  }
}

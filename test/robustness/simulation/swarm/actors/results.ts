/**
 * Callers wait for the results of jobs, which complete, die or are cancelled. The wait, the lookup
 * and the events of the queue must all report that end.
 */

import { KVError } from '../../../../../client/errors.js';
import type { Queue } from '../../../../../client/operations/queues/types.js';
import { UnrecoverableError } from '../../../../../client/operations/queues/unrecoverable-error.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';

const HOUR_MS = 3_600_000;
const OPTIONS = { maxAttempts: 100, backoffMs: 20, backoffMaxMs: 200, keepResultMs: HOUR_MS };
const PATIENT = { isPatient: true };

/** The value of a job is the end that it must have. */
type End = 'completed' | 'dead' | 'cancelled';

export const results: Actor = {
  name: 'results',
  weight: 0.7,
  cases: ['awaited a completed job', 'awaited a dead job', 'awaited a cancelled job'],
  async run(context) {
    const { kv, random, swarm } = context;
    const queue = kv.queue<string, never, string>('reports');
    const events = queue.events();
    if ('error' in (await context.call('events', () => events.ready(), PATIENT))) return;
    const ends = new Map<string, End>();
    const announced = new Set<string>();
    const hasEnded = context.follow('events', events, ({ id, state }) => {
      invariant(!announced.has(id), `the end of a job is announced twice: ${id}`);
      invariant(state === ends.get(id), `an event has the wrong end: ${id} is not ${state}`);
      announced.add(id);
    });
    const worker = queue.work(
      async ({ id, value }) => {
        if (context.isActive) await context.sleep(random.pick([0, 30, 700]));
        if (value === 'dead') throw new UnrecoverableError('there is no such report');
        return `result of ${id}`;
      },
      {
        ttlMs: 3000,
        concurrency: 4,
        onError: (error) =>
          error instanceof KVError || error instanceof UnrecoverableError || swarm.cluster.fail(error),
      },
    );
    const ended: string[] = [];
    const order = async (): Promise<void> => {
      const [id, end] = [
        context.nextValue(),
        random.pick<End>(['completed', 'completed', 'dead', 'cancelled']),
      ];
      ends.set(id, end);
      const options = { ...OPTIONS, id, delayMs: end === 'cancelled' ? HOUR_MS : 0 };
      if (
        'error' in (await context.call('enqueue', (limits) => queue.enqueue(end, { ...options, ...limits })))
      )
        return;
      await Promise.all([
        awaitEnd(context, queue, id, end),
        end === 'cancelled' && cancel(context, queue, id),
      ]);
      ended.push(id);
    };
    // More than 25 callers share a watch, and fewer a poll.
    const atOnce = random.choose('atOnce', swarm.plan.has('bulk') ? [40] : [1, 3]);
    const orderAll = () => Promise.all(Array.from({ length: atOnce }, order));
    await (atOnce > 25 ? context.sleepUntilFaults().then(orderAll) : context.repeat(5, orderAll));
    await context.until('the event of a job', () => hasEnded() || ended.every((id) => announced.has(id)));
    await events.return?.();
    await context.call('close a worker', () => worker.close(), PATIENT);
  },
};

async function awaitEnd(
  context: ActorContext,
  queue: Queue<string, string, never, string>,
  id: string,
  end: End,
): Promise<void> {
  const expected = end === 'completed' ? [] : ([`job-${end}`] as const);
  for (;;) {
    const result = await context.call('result', (limits) => queue.result(id, limits), { expected });
    if ('error' in result && result.error.code !== expected[0]) continue;
    invariant(
      'error' in result || (end === 'completed' && result.value === `result of ${id}`),
      `a caller gets the wrong result: ${result.value} for ${id}`,
    );
    break;
  }
  const found = await context.call('get a job', (limits) => queue.get(id, limits));
  invariant(
    'error' in found || found.value?.state === end,
    `a lookup is stale: ${id} is ${found.value?.state}, and not ${end}`,
  );
  context.reached(`awaited a ${end} job`);
}

async function cancel(context: ActorContext, queue: Pick<Queue, 'cancel'>, id: string): Promise<void> {
  do await context.sleep(context.random.between(0, 700));
  while ('error' in (await context.call('cancel', (limits) => queue.cancel(id, limits))));
}

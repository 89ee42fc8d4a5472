/** Queues that an earlier release has filled, for `../upgrade.test.ts` and the samples. */

import type { ExecutionContext } from 'ava';
import type { KVClient } from '../../../client/index.js';
import { messageOf, waitFor } from '../../support/wait-for.js';

/** Nothing in a recorded sample may become due. */
export const FAR_OFF = '9000d';
const WAIT_MS_MAX = 120_000;
/** More than one step of the conversion takes. Their ids don't sort in their order. */
const WAITING = Array.from({ length: 1500 }, (_, at) => String(at));
const toValue = (id: string): string => id.padEnd(id.endsWith('00') ? 5000 : 10);

/** Leaves jobs in every state but `active`, a kept id, and a schedule. */
export async function fillBacklog(kv: KVClient): Promise<void> {
  const queue = kv.queue('backlog', { maxAttempts: 1, keepIdMs: FAR_OFF });
  for (const id of ['done', 'dead']) await queue.enqueue(id, { id });
  const handler = ({ id }: { readonly id: string }): void => {
    if (id === 'dead') throw new Error('broken');
  };
  const worker = queue.work(handler, { onError: () => undefined });
  await waitFor('a dead job', async () => (await queue.stats()).dead === 1, WAIT_MS_MAX);
  await worker.close();
  await queue.enqueue('later', { id: 'later', delayMs: FAR_OFF });
  await kv.queue('calendar').schedule('leap', '0 0 29 2 *', 'day');
  await Promise.all(WAITING.map((id) => queue.enqueue(toValue(id), { id, timeoutMs: WAIT_MS_MAX })));
}

/** @param working the client that takes the waiting jobs */
export async function checkBacklog(t: ExecutionContext, kv: KVClient, working = kv): Promise<void> {
  const queue = kv.queue('backlog');
  t.like(await queue.get('dead'), { state: 'dead', value: 'dead', error: 'broken' });
  t.like(await queue.get('later'), { state: 'delayed', value: 'later' });
  for (const id of ['done', 'dead', '1499']) t.like(await queue.enqueue('', { id }), { duplicate: true }, id);
  await queue.enqueue('newest');
  const values: string[] = [];
  const worker = working.queue('backlog').work(({ value }) => void values.push(value), { concurrency: 100 });
  await waitFor('the backlog', () => values.includes('newest'), WAIT_MS_MAX);
  await worker.close();
  t.deepEqual(values, [...WAITING.map(toValue), 'newest']);
  t.like(await working.queue('backlog').stats(), { waiting: 0, active: 0, delayed: 1, dead: 1 });
  t.like(await kv.queue('calendar').stats(), { schedules: 1 });
}

/**
 * Each client runs a chain of jobs that count up, holds the claim of one job throughout, and takes
 * the jobs of a schedule. Resolves with a function that ends and checks all that.
 */
export async function startJobs(t: ExecutionContext, clients: readonly KVClient[]) {
  const kv = clients[0]!;
  const failures: string[] = [];
  const options = { onError: (error: unknown) => void failures.push(messageOf(error)) };
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const dueTimes: number[] = [];
  const links = clients.map(() => 0);
  const { nextAt } = await kv.queue('ticks').schedule('tick', '* * * * * *', '');
  const workers = clients.flatMap((client, at) => {
    const chain = client.queue(`chain-${at}`);
    return [
      client.queue('ticks').work(({ dueAt }) => void dueTimes.push(Number(dueAt)), options),
      client
        .queue('held')
        .work((job) => finished.then(() => job.atomic().increment('held', job.attempt).commit()), options),
      chain.work(async (job) => {
        if (job.value !== String(links[at])) failures.push(`link ${job.value} came in place of ${links[at]}`);
        links[at] = Number(job.value) + 1;
        const next = { delayMs: links[at] % 3 };
        await job.atomic().increment(`links/${at}`).enqueue(chain, String(links[at]), next).commit();
      }, options),
    ];
  });
  for (const [at, client] of clients.entries())
    await client
      .atomic()
      .enqueue(client.queue(`chain-${at}`), '0')
      .enqueue(client.queue('held'), '')
      .commit();
  await waitFor(
    'the claims',
    async () => (await kv.queue('held').stats()).active === clients.length,
    WAIT_MS_MAX,
  );

  return async (): Promise<void> => {
    const [before, nowMs] = [[...links], Date.now()];
    const hasGoneOn = () =>
      links.every((count, at) => count > before[at]! + 3) && dueTimes.some((dueAt) => dueAt > nowMs);
    await waitFor('further jobs', () => failures.length > 0 || hasGoneOn(), WAIT_MS_MAX);
    finish();
    await Promise.all(workers.map((worker) => worker.close()));
    t.deepEqual(failures, []);
    t.is(await kv.get('held'), String(clients.length), 'each held job has needed one attempt');
    for (const [at, count] of links.entries()) t.is(await kv.get(`links/${at}`), String(count));
    for await (const { dueAt } of kv.queue('ticks').jobs('waiting')) dueTimes.push(Number(dueAt));
    t.deepEqual(
      dueTimes.toSorted((a, b) => a - b),
      dueTimes.map((_, at) => Number(nextAt) + 1000 * at),
    );
  };
}

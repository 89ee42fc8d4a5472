/** Jobs with steps that pass between the workers of two releases. */

import type { ExecutionContext } from 'ava';
import type { Job, KVClient } from '../../../client/index.js';
import { waitFor } from '../../support/wait-for.js';
import { FAR_OFF } from './upgraded-queues.js';

const WAIT_MS_MAX = 120_000;
/** Too long for the key of its job. */
const INVOICE = 'x'.repeat(5000);

async function handleOrder(job: Job, log: string[]): Promise<unknown> {
  const note = (name: string, result?: string) => job.step(name, () => (log.push(name), result));
  const decline = () => Promise.reject(new Error(`declined ${log.push('charge')}`));
  const error = await job.step('charge', decline).catch((thrown: unknown) => note('bill', String(thrown)));
  const first = await Promise.race([job.receive('cancel'), job.receive('early')]);
  const [invoice] = await Promise.all([note('invoice', INVOICE), job.sleep('rest', 20)]);
  const parcel = await job.receive('shipped', { waitMs: FAR_OFF });
  await note('mail');
  await job.receive('review', { waitMs: 20 });
  return [error, first, invoice, parcel, job.attempt];
}

/** Leaves a job waiting between its steps. Resolves with the steps that have run. */
export async function beginOrder(kv: KVClient, name: string): Promise<string[]> {
  const log: string[] = [];
  const queue = kv.queue(name, { keepResultMs: '1h' });
  await kv.atomic().enqueue(queue, '', { id: 'a' }).send(queue, 'a', 'early', 'early').commit();
  const worker = queue.work((job) => handleOrder(job, log));
  await waitFor(name, async () => (await queue.get('a'))?.wakeOn?.includes('shipped') === true, WAIT_MS_MAX);
  await worker.close();
  return log;
}

/** Resolves with the steps that have run for the rest of the job. */
export async function finishOrder(
  t: ExecutionContext,
  kv: KVClient,
  name: string,
  working = kv,
): Promise<string[]> {
  const log: string[] = [];
  const queue = kv.queue(name);
  for (const message of ['cancel', 'shipped']) await queue.send('a', message, message);
  const worker = working.queue(name).work((job) => handleOrder(job, log));
  const result = await queue.result('a', { timeoutMs: WAIT_MS_MAX });
  await worker.close();
  t.deepEqual(result, ['Error: declined 1', 'early', INVOICE, 'shipped', 1], name);
  return log;
}

/** Each client begins a job for each to finish. Resolves with the function that has them do so. */
export async function beginOrders(t: ExecutionContext, clients: readonly KVClient[]) {
  const pairs = clients.flatMap((first) => clients.map((second) => ({ first, second })));
  const begun = pairs.map(async ({ first, second }, at) => {
    const name = `orders ${at}`;
    const earlier = await beginOrder(first, name);
    return async (): Promise<void> => {
      const later = await finishOrder(t, first, name, second);
      t.deepEqual([...earlier, ...later], ['charge', 'bill', 'invoice', 'mail'], name);
    };
  });
  const finishers = await Promise.all(begun);
  return () => Promise.all(finishers.map((finish) => finish()));
}

/** Jobs with steps that pass between the workers of two releases, for `../upgrade.test.ts`. */

import type { ExecutionContext } from 'ava';
import type { Job, KVClient } from '../../../client/index.js';
import { waitFor } from '../../support/wait-for.js';

const WAIT_MS_MAX = 120_000;
/** Too long for the key of its job. */
const INVOICE = 'x'.repeat(5000);

async function handleOrder(job: Job, log: string[]): Promise<unknown> {
  const note = (name: string, result?: string) => job.step(name, () => (log.push(name), result));
  const decline = () => Promise.reject(new Error(`declined ${log.push('charge')}`));
  const error = await job.step('charge', decline).catch((thrown: unknown) => note('bill', String(thrown)));
  const first = await Promise.race([job.receive('cancel'), job.receive('early')]);
  const [invoice] = await Promise.all([note('invoice', INVOICE), job.sleep('rest', 20)]);
  const parcel = await job.receive('shipped', { waitMs: '1d' });
  await note('mail');
  await job.receive('review', { waitMs: 20 });
  return [error, first, invoice, parcel, job.attempt];
}

/** Each client begins a job for each to finish. Resolves with the function that has them do so. */
export async function beginOrders(t: ExecutionContext, clients: readonly KVClient[], label: string) {
  const pairs = clients.flatMap((first) => clients.map((second) => ({ first, second })));
  const begun = pairs.map(async ({ first, second }, at) => {
    const [name, log] = [`orders ${label} ${at}`, [] as string[]];
    const queue = first.queue(name, { keepResultMs: '1h' });
    await first.atomic().enqueue(queue, '', { id: 'a' }).send(queue, 'a', 'early', 'early').commit();
    const starter = queue.work((job) => handleOrder(job, log));
    await waitFor(
      name,
      async () => (await queue.get('a'))?.wakeOn?.includes('shipped') === true,
      WAIT_MS_MAX,
    );
    await starter.close();
    return async (): Promise<void> => {
      for (const message of ['cancel', 'shipped']) await queue.send('a', message, message);
      const finisher = second.queue(name).work((job) => handleOrder(job, log));
      const result = await queue.result('a', { timeoutMs: WAIT_MS_MAX });
      await finisher.close();
      t.deepEqual(result, ['Error: declined 1', 'early', INVOICE, 'shipped', 1], name);
      t.deepEqual(log, ['charge', 'bill', 'invoice', 'mail'], name);
    };
  });
  const finishers = await Promise.all(begun);
  return () => Promise.all(finishers.map((finish) => finish()));
}

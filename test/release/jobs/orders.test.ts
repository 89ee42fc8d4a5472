/**
 * Orders go through their steps, while workers and leaders are killed. `ORDERS` sets the least
 * number of orders; the faults go on until that many have been placed.
 */

import test from 'ava';
import { KVClient, KVError } from '../../../client/index.js';
import { startCluster } from '../../support/cluster.js';
import { rest, WAIT_MS, waitFor } from '../../support/wait-for.js';
import { findFaults, placeOrder, shipOrder, STEPS } from '../../robustness/simulation/jobs/shop.js';
import { startWorker } from '../../real/jobs/start-worker.js';

const ORDERS = Number(process.env['ORDERS'] ?? 100);
const WORKERS = 3;
/** Further orders are placed while fewer are waiting. */
const BACKLOG = Math.max(20, Math.floor(ORDERS / 50));
/** Each round of faults stalls the shop for seconds. */
const ROUNDS_MAX = 20;

function persist<T>(call: () => Promise<T>): Promise<T> {
  return call().catch(async (error: unknown) => {
    await rest();
    if (error instanceof KVError && (error.retryable || error.outcome === 'unknown')) return persist(call);
    throw error;
  });
}

/** Each batch of orders is shipped once the workers have caught up with it. */
function startShop(kv: KVClient) {
  const queue = kv.queue('orders');
  const shop = { count: 0, isStopped: false };
  const run = async (): Promise<void> => {
    while (!shop.isStopped) {
      const batch = Array.from({ length: BACKLOG }, (_, at) => shop.count + at);
      await Promise.all(batch.map((order) => persist(() => placeOrder(kv, order))));
      shop.count += BACKLOG;
      do await rest();
      while ((await queue.stats()).waiting >= BACKLOG);
      await Promise.all(batch.map((order) => persist(() => shipOrder(kv, order))));
      await persist(() => queue.retryDead());
    }
  };
  return Object.assign(shop, { queue, ended: run() });
}

test('every step of every order commits exactly once, while workers and leaders are killed', async (t) => {
  t.timeout(5 * WAIT_MS + 100 * ORDERS);
  const cluster = await startCluster(t);
  const kv = new KVClient(cluster.urls, { timeoutMs: WAIT_MS });
  t.teardown(() => kv.close());
  const workers = Array.from({ length: WORKERS }, () => startWorker(t, 'order-worker.js', cluster));
  const shop = startShop(kv);

  let rounds = 0;
  do {
    // Backwards, so that even a single round interrupts an order with finished steps.
    const step = STEPS.at(-1 - ((rounds += 1) % STEPS.length))!;
    const [victim, sleeper] = [workers.shift()!, workers[0]!];
    const ids = await Promise.all([victim.raise(`SIGKILL ${step}`), sleeper.raise(`SIGSTOP ${step}`)]);
    workers.push(startWorker(t, 'order-worker.js', cluster));
    const leader = await cluster.leader();
    await cluster.kill9(leader);
    for (const id of ids)
      await waitFor(`order ${id} is taken over`, async () => {
        // The fault may have cost it its last attempt, and the shop retries only after its backlog.
        if ((await shop.queue.get(id))?.state === 'dead') await shop.queue.retry(id);
        return kv.has(`shop/${id}/${step}`);
      });
    sleeper.process.signal('SIGCONT');
    await cluster.restart(leader);
    await waitFor('further orders', () => shop.count >= (rounds * ORDERS) / ROUNDS_MAX);
  } while (shop.count < ORDERS);
  shop.isStopped = true;
  await shop.ended;
  await waitFor('no order is left', async () => {
    await persist(() => shop.queue.retryDead());
    const { waiting, delayed, active, dead } = await shop.queue.stats();
    return waiting + delayed + active + dead === 0;
  });
  for (const worker of workers) worker.process.child.stdin!.end();
  for (const worker of workers) t.is((await worker.process.ended).code, 0, worker.process.lastLines());
  t.log(`${shop.count} orders; ${rounds} workers and ${rounds} leaders were killed`);

  const values = new Map<string, string>();
  for await (const { key, value } of kv.list({ prefix: 'shop/' })) values.set(key, value);
  t.deepEqual(findFaults(values, shop.count), []);
  t.is((await shop.queue.stats()).completed, shop.count);
  t.is(await kv.count({ prefix: 'queues/orders/steps/' }), 0);
});

/**
 * A shop whose orders are jobs with steps, for the simulator and for real nodes. Each step counts
 * its commits in a key. The number of an order is its value, and decides what happens to it.
 */

import type { KVClient } from '../../../../client/client.js';
import type { Job } from '../../../../client/operations/queues/worker/types.js';

export const STEPS = ['charge', 'reserve', 'invoice', 'mail', 'review'] as const;
export type Step = (typeof STEPS)[number];

const SHIPPING_MS = 100;
const REVIEW_MS = 50;
/** Too long for the key of its job. */
const LONG_INVOICE = 4100;
/** `early` comes with the order, `awaited` is waited for, and `racing` may miss its time. */
const PARCELS = ['early', 'awaited', 'racing', 'never'] as const;

const parcelOf = (order: number) => PARCELS[order % PARCELS.length];

/** Every fifth order has a customer, whose orders run one after another. */
const customerOf = (order: number) => (order % 5 === 0 ? `c${Math.floor(order / 15)}` : undefined);

/** It may be repeated after any error, and so may `shipOrder`. */
export async function placeOrder(kv: KVClient, order: number): Promise<void> {
  const [orders, id] = [kv.queue('orders', { maxAttempts: 2, backoffMs: 20 }), String(order)];
  const atomic = kv.atomic().enqueue(orders, id, { id, group: customerOf(order) });
  if (parcelOf(order) === 'early') atomic.send(orders, id, 'shipped', `parcel ${id}`);
  await atomic.commit();
}

export async function shipOrder(kv: KVClient, order: number): Promise<void> {
  if (parcelOf(order) !== 'never') await kv.queue('orders').send(String(order), 'shipped', `parcel ${order}`);
}

/**
 * It ignores `job.signal`. `callService` stands for the work of a step: it may stall, throw or end
 * the process, and never returns the same text twice.
 */
export async function handleOrder(job: Job, callService: (step: Step) => Promise<string>): Promise<void> {
  const runStep = (step: Step, input = '') =>
    job.step(step, async ({ atomic }) => {
      const result = `${input}:${await callService(step)}`.padEnd(
        step === 'invoice' && Number(job.value) % 7 === 0 ? LONG_INVOICE : 0,
      );
      atomic.increment(`shop/${job.id}/${step}/commits`).set(`shop/${job.id}/${step}`, result);
      if (step === 'reserve') atomic.increment('shop/stock', -1);
      return result;
    });
  const charge = await runStep('charge');
  const papers = await Promise.all([runStep('reserve'), runStep('invoice')]);
  const waitMs = parcelOf(Number(job.value)) === 'awaited' ? '300d' : SHIPPING_MS;
  const parcel = (await job.receive<string>('shipped', { waitMs })) ?? 'late';
  const mail = await runStep('mail', parcel);
  await job.sleep('before the review', REVIEW_MS);
  await callService('review');
  const review = `shop/${job.id}/review`;
  await job
    .atomic()
    .increment(`${review}/commits`)
    .set(review, [parcel, charge, ...papers, mail].join())
    .commit();
}

/** What is wrong with the keys of a shop that has finished the orders below `count`. */
export function findFaults(values: ReadonlyMap<string, string>, count: number): string[] {
  const faults: string[] = [];
  const expect = (key: string, value: string): void => {
    if (values.get(key) !== value) faults.push(`${key} is ${values.get(key)}, and not ${value}`);
  };
  for (let order = 0; order < count; order += 1) {
    for (const step of STEPS) expect(`shop/${order}/${step}/commits`, '1');
    const results = STEPS.slice(0, -1).map((step) => values.get(`shop/${order}/${step}`));
    const isLate =
      parcelOf(order) === 'racing' ? results.at(-1)?.startsWith('late:') : parcelOf(order) === 'never';
    // The last run of the handler has seen what the earlier ones have committed.
    expect(`shop/${order}/review`, [isLate ? 'late' : `parcel ${order}`, ...results].join());
  }
  expect('shop/stock', String(-count));
  return faults;
}

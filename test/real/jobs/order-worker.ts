/**
 * A worker process of the shop. A line of its input, such as `SIGKILL mail`, makes it raise that
 * signal when it next runs that step. The end of its input closes it.
 */

import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from '../../../client/index.js';
import { handleOrder } from '../../robustness/simulation/jobs/shop.js';

const WORK_MS = 5;
const FAILS_EVERY = 50;
/** Only faults may end a claim. Each job that a busy machine loses would then have to run alone. */
const CLAIM_MS = 15_000;

const kv = new KVClient(process.argv.slice(2));
const faults: string[] = [];
let calls = 0;
const worker = kv.queue('orders').work(
  (job) =>
    handleOrder(job, async (step) => {
      await delay(WORK_MS);
      const [signal, faultyStep] = faults[0]?.split(' ') ?? [];
      if (step === faultyStep) {
        console.log(`${faults.shift()} ${job.id}`);
        process.kill(process.pid, signal);
      } else if ((calls += 1) % FAILS_EVERY === 0) throw new Error(`the service for ${step} is down`);
      return randomUUID();
    }),
  { concurrency: 16, ttlMs: CLAIM_MS, onError: (error) => console.error(String(error)) },
);

for await (const fault of createInterface({ input: process.stdin })) faults.push(fault);
await worker.close();
await kv.close();

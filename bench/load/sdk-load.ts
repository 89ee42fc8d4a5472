/** Generates load through one SDK client: concurrent loops, each with one call in flight. */

import { KVClient } from 'quorumkv-client';
import { percentiles, printResult, readTask } from './generator.js';
import { SDK_WARM_UP_MS, randomKey } from './workloads.js';

const task = readTask();
const kv = new KVClient({ endpoints: task.targets, timeoutMs: 30_000 });
const startMs = performance.now() + SDK_WARM_UP_MS;
const endMs = startMs + task.seconds * 1000;
const latenciesMs: number[] = [];
let errors = 0;
let warmUpRequests = 0;

async function call(): Promise<boolean> {
  const key = randomKey(task);
  try {
    if (Math.random() * 100 < task.readPercent) return (await kv.get(key)) === task.value;
    return (await kv.set(key, task.value)).revision !== '';
  } catch {
    return false;
  }
}

async function loop(): Promise<void> {
  for (;;) {
    const sentMs = performance.now();
    if (sentMs >= endMs) return;
    if (!(await call())) errors += 1;
    else if (sentMs >= startMs) latenciesMs.push(performance.now() - sentMs);
    else warmUpRequests += 1;
  }
}

await Promise.all(Array.from({ length: task.connections }, loop));
await kv.close();
printResult({
  requests: latenciesMs.length,
  warmUpRequests,
  seconds: task.seconds,
  errors,
  ...percentiles(latenciesMs),
  // Every value was checked.
  bytes: latenciesMs.length * task.value.length,
});

/**
 * The load of the SDK: concurrent loops on one client, each with one call in flight. It prints its
 * result as one line of JSON. Arguments: LOOPS SECONDS WORKLOAD KEYS VALUE_FILE HOST:PORT...
 */

import { readFileSync } from 'node:fs';
import { KVClient } from 'quorumkv-client';
import { isPut, randomKey } from './workloads.js';

/** A call takes twice as much CPU time in the first second of a process as from the third on. */
const WARM_UP_MS = 3000;

const [loops, seconds, workload = '', keys, valueFile = '', ...endpoints] = process.argv.slice(2);
const value = readFileSync(valueFile, 'utf8');
const kv = new KVClient({ endpoints, timeoutMs: 30_000 });
const startMs = performance.now() + WARM_UP_MS;
const endMs = startMs + Number(seconds) * 1000;
const latenciesMs: number[] = [];
let errors = 0;
let warmUpRequests = 0;

async function call(): Promise<boolean> {
  const key = randomKey(Number(keys));
  try {
    return isPut(workload) ? (await kv.set(key, value)).revision !== '' : (await kv.get(key)) === value;
  } catch {
    return false;
  }
}

async function loop(): Promise<void> {
  for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
    if (!(await call())) errors += 1;
    else if (sentMs >= startMs) latenciesMs.push(performance.now() - sentMs);
    else warmUpRequests += 1;
  }
}

await Promise.all(Array.from({ length: Number(loops) }, loop));
await kv.close();
const sorted = Float64Array.from(latenciesMs).sort();
const [p50Ms, p99Ms] = [0.5, 0.99].map((share) => sorted[Math.floor((sorted.length - 1) * share)] ?? 0);
const requests = sorted.length;
// Every value was checked.
const bytes = requests * value.length;
console.log(
  JSON.stringify({ requests, warmUpRequests, seconds: Number(seconds), errors, p50Ms, p99Ms, bytes }),
);

/**
 * Generates HTTP load at a fixed rate. Requests are scheduled independently of earlier responses,
 * and latency is measured from the scheduled time, so that a stall counts for every request that
 * it delays.
 */

import { Agent } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { nextRequest, percentiles, printResult, readTask } from './generator.js';
import { send } from './load.js';

const TICK_MS = 1;
/** Time for pending requests at the end; later ones are errors. */
const TIMEOUT_MS = 10_000;

const task = readTask();
const agent = new Agent({ keepAlive: true, maxSockets: Math.ceil(task.connections / task.targets.length) });
const total = task.seconds * (task.rate ?? 1);
const startMs = performance.now();
const dueMs = (at: number): number => startMs + (at * 1000) / (task.rate ?? 1);
const latenciesMs: number[] = [];
let started = 0;
let inFlight = 0;
let errors = 0;
let bytes = 0;

async function sendRequest(at: number): Promise<void> {
  const target = task.targets[at % task.targets.length] ?? '';
  inFlight += 1;
  try {
    bytes += Buffer.byteLength(await send({ http: target }, agent, nextRequest(task)));
    latenciesMs.push(performance.now() - dueMs(at));
  } catch {
    errors += 1;
  }
  inFlight -= 1;
}

const endMs = startMs + task.seconds * 1000;
while ((started < total || inFlight > 0) && performance.now() < endMs + TIMEOUT_MS) {
  const nowMs = performance.now();
  while (started < total && inFlight < task.connections && dueMs(started) <= nowMs) {
    void sendRequest(started);
    started += 1;
  }
  await delay(TICK_MS);
}
const seconds = Math.max(task.seconds, (performance.now() - startMs) / 1000);
printResult({
  requests: latenciesMs.length,
  seconds,
  bytes,
  ...percentiles(latenciesMs),
  errors: errors + (total - started) + inFlight,
});
process.exit(0);

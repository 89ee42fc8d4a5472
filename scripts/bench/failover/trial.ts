/**
 * `trial.js SYSTEM FAULT`: injects one fault into a new cluster, and prints the figures as JSON.
 * `main.ts` runs it in new network, mount and PID namespaces, so the kernel removes its links,
 * disks and processes however it ends.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { quorumkv, type Product } from '../../launcher/cluster.js';
import { runBenchmark } from '../command.js';
import { etcd } from '../systems/etcd.js';
import { connectEtcd, connectSdk, type Client } from './clients.js';
import { FAULTS, type Fault } from './faults.js';
import { calculateFigures, type TimedCall, type Figures } from './figures.js';
import { startMachines } from './machines.js';

const CALL_INTERVAL_MS = 50;
/** Every tenth write needs more than one packet, so that a link that drops large packets shows. */
const CALLS_PER_LARGE_WRITE = 20;
const LARGE_VALUE = 'x'.repeat(2000);
const WARM_UP_MS = 2000;
/** Keeps the fault from always arriving at the same phase of a heartbeat or keep-alive. */
const JITTER_MS = 1000;
const MINUTES_MAX = 1;

/**
 * Alternates writes and reads without waiting for answers. A write's key is its index in `calls`.
 */
function startLoad(client: Client, calls: TimedCall[]): void {
  setInterval(() => {
    const isWrite = calls.length % 2 === 0;
    const call: TimedCall = { operation: isWrite ? 'set' : 'get', startMs: performance.now() };
    const key = String(isWrite ? calls.length : 0);
    // All reads get the first write's value, which stays small.
    const isLarge = calls.length > 0 && calls.length % CALLS_PER_LARGE_WRITE === 0;
    void client(call.operation, key, isLarge ? LARGE_VALUE : key).then((hasSucceeded) =>
      Object.assign(call, { hasSucceeded, endMs: performance.now() }),
    );
    calls.push(call);
  }, CALL_INTERVAL_MS);
}

async function runTrial(product: Product, fault: Fault, signal: AbortSignal): Promise<Figures> {
  const { cluster, setSyncMs } = await startMachines(product, 3, signal);
  const { nodes } = cluster;
  const leader = await cluster.leader();
  const follower = nodes.find((node) => node !== leader) ?? leader;
  const watched = fault.watchesFollower === true ? follower : leader;
  const endpoints = Array.from(new Set([watched, ...nodes]), ({ http }) => http);
  const calls: TimedCall[] = [];
  const client = await (product === etcd ? connectEtcd : connectSdk)(endpoints, (key) => {
    const call = calls[Number(key)];
    // etcd may apply a retried write twice.
    if (call !== undefined) call.eventMs ??= performance.now();
  });
  startLoad(client, calls);
  await delay(WARM_UP_MS + Math.random() * JITTER_MS, undefined, { signal });
  if ((await cluster.leader()) !== leader) throw new Error('the leader changed before the fault');
  if (calls.every(({ eventMs }) => eventMs === undefined))
    throw new Error('the watch received no write before the fault');

  const faultMs = performance.now();
  fault.inject({ nodes, leader, follower, setSyncMs });
  await delay(1000 * fault.seconds, undefined, { signal });
  return calculateFigures(calls, faultMs, performance.now());
}

await runBenchmark(MINUTES_MAX, async (signal) => {
  const [system, faultName] = process.argv.slice(2);
  const fault = FAULTS.find(({ name }) => name === faultName);
  // Outside its own namespaces, a trial would change the machine's routes and mounts.
  if (process.pid !== 1 || fault === undefined) throw new Error('run npm run bench -- failover instead');
  console.log(JSON.stringify(await runTrial(system === 'etcd' ? etcd : quorumkv(), fault, signal)));
  return 0;
});

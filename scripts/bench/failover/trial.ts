/**
 * `trial.js SYSTEM FAULT`: injects one fault into a new cluster, and prints the figures as JSON.
 * `main.ts` runs it in new network, mount and PID namespaces, so the kernel removes its links,
 * disks and processes however it ends.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { quorumkv, startProduct, type NodeAddresses, type Product } from '../../launcher/cluster.js';
import { runBenchmark } from '../command.js';
import { etcd } from '../systems/etcd.js';
import { connectEtcd, connectSdk, type Client } from './clients.js';
import { FAULTS, type Fault } from './faults.js';
import { calculateFigures, type Call, type Figures } from './figures.js';
import { createNetwork } from './network.js';
import { SLOW_DISK, startTool } from './tools.js';

/** The data is kept in memory, so that a sync takes only the time that the trial has set. */
const FOLDER = '/dev/shm';
const HEALTHY_SYNC_MS = 2;
const CALL_INTERVAL_MS = 50;
const WARM_UP_MS = 2000;
/** Keeps the fault from always arriving at the same phase of a heartbeat or keep-alive. */
const JITTER_MS = 1000;
const MINUTES_MAX = 1;

async function startMachines(product: Product, signal: AbortSignal) {
  for (const folder of [FOLDER, '/run/netns']) {
    mkdirSync(folder, { recursive: true });
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', folder]);
  }
  const nodes = createNetwork();
  const disks = new Map<string, (line: string) => void>();
  const setSyncMs = ({ id }: NodeAddresses, ms: number): void => disks.get(id)?.(String(ms));
  for (const node of nodes) {
    const folders = [`${node.id}-source`, node.id].map((name) => path.join(FOLDER, name));
    for (const folder of folders) mkdirSync(folder);
    disks.set(node.id, await startTool([SLOW_DISK, ...folders]));
    setSyncMs(node, HEALTHY_SYNC_MS);
  }
  const command: Product['command'] = (self, peers) =>
    ['ip', 'netns', 'exec', self.id].concat(product.command(self, peers, path.join(FOLDER, self.id)));
  return { cluster: await startProduct({ ...product, command }, nodes, FOLDER, signal), setSyncMs };
}

/**
 * Alternates writes and reads without waiting for answers. A write's key is its index in `calls`.
 */
function startLoad(client: Client, calls: Call[]): void {
  setInterval(() => {
    const isWrite = calls.length % 2 === 0;
    const call: Call = { operation: isWrite ? 'set' : 'get', startMs: performance.now() };
    void client(call.operation, String(isWrite ? calls.length : 0)).then((hasSucceeded) =>
      Object.assign(call, { hasSucceeded, endMs: performance.now() }),
    );
    calls.push(call);
  }, CALL_INTERVAL_MS);
}

async function runTrial(product: Product, fault: Fault, signal: AbortSignal): Promise<Figures> {
  const { cluster, setSyncMs } = await startMachines(product, signal);
  const { nodes } = cluster;
  const leader = await cluster.leader();
  const follower = nodes.find((node) => node !== leader) ?? leader;
  const watched = fault.watchesFollower === true ? follower : leader;
  const endpoints = Array.from(new Set([watched, ...nodes]), ({ http }) => http);
  const calls: Call[] = [];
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

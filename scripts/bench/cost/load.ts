/**
 * `load.js PLAN`: repeats one work with the SDK of a build, and prints its `Cost`. It is a process
 * of its own, so that its CPU time is that of the client.
 */

import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type * as Sdk from 'quorumkv-client';
import { processUse } from '../probes/processes.js';
import { WORKS, type WorkName } from './works.js';

export interface Plan {
  readonly build: string;
  readonly work: WorkName;
  readonly nodes: readonly { readonly http: string; readonly pid: number }[];
  readonly warmUp: number;
  readonly seconds: number;
}

/** The CPU time for one call. */
export interface Cost {
  readonly clientUs: number;
  readonly nodesUs: number;
}

const { build, work, nodes, warmUp, seconds } = JSON.parse(process.argv[2] ?? '') as Plan;
const sdk = (await import(pathToFileURL(path.join(build, 'client/dist/index.mjs')).href)) as typeof Sdk;
const kv = new sdk.KVClient(
  nodes.map(({ http }) => http),
  { timeoutMs: 60_000 },
);
const call = WORKS[work].prepare(kv);
let count = 0;

async function repeat(): Promise<never> {
  for (;;) {
    await call();
    count += 1;
  }
}

const readUse = () => ({
  count,
  client: processUse(process.pid).cpuSeconds,
  nodes: nodes.reduce((sum, { pid }) => sum + processUse(pid).cpuSeconds, 0),
});

await call();
// A call that fails ends the process.
for (let caller = 0; caller < WORKS[work].callers; caller += 1) void repeat();
await delay(warmUp * 1000);
const before = readUse();
await delay(seconds * 1000);
// So that there is one to divide by, however slow the machine is.
await call();
count += 1;
const after = readUse();
const perCall = (who: 'client' | 'nodes'): number =>
  (1e6 * (after[who] - before[who])) / (after.count - before.count);
console.log(JSON.stringify({ clientUs: perCall('client'), nodesUs: perCall('nodes') } satisfies Cost));
process.exit(0);

/**
 * `npm run bench -- grpc`: put and get through etcd's gRPC API, alternately on etcd and quorumkv,
 * each on a fresh cluster, with the same client.
 */

import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { ROOT, startProduct, type Cluster } from './systems/cluster.js';
import { etcd, quorumkvAsEtcd } from './systems/etcd.js';
import { benchCommand, positive } from './load/options.js';
import { cpuTicks, TICKS_PER_SECOND } from './probes/processes.js';
import { tableHead, tableRow } from './report/format.js';

const CALLS = ['put', 'get'] as const;

interface Options {
  readonly connections: number;
  readonly nodes: number;
  readonly seconds: number;
  readonly warmUp: number;
  readonly rounds: number;
  readonly dir: string;
}

const result = z.object({
  calls: z.number(),
  perSecond: z.number(),
  p50Ms: z.number(),
  p99Ms: z.number(),
  errors: z.number(),
  cpuMs: z.number(),
});

function parseOptions(): Options {
  const description =
    'Put and get over gRPC, alternately on etcd and quorumkv: shipped defaults, values of 256 bytes.';
  return benchCommand('bench -- grpc', description)
    .option('--connections <n>', 'connections, each with one call at a time', positive, 64)
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .option('--seconds <n>', 'how long each run takes', positive, 5)
    .option('--warm-up <n>', 'seconds of warm-up before each run', positive, 3)
    .option('--rounds <n>', 'runs of each kind', positive, 3)
    .parse()
    .opts<Options>();
}

async function measure(cluster: Cluster, call: string, options: Options): Promise<(string | number)[]> {
  const { connections, seconds, warmUp } = options;
  const leader = await cluster.leader();
  const load = path.join(ROOT, 'dist/bench/load/grpc-load.js');
  const ticks = (): number => cluster.nodes.reduce((sum, { process: { pid = 0 } }) => sum + cpuTicks(pid), 0);
  const before = ticks();
  const args = [load, leader.http, call, String(connections), String(seconds), String(warmUp)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const { calls, perSecond, p50Ms, p99Ms, errors, cpuMs } = result.parse(JSON.parse(stdout));
  // Including the warm-up, for both products.
  const all = (calls * (seconds + warmUp)) / seconds;
  const perCall = (ms: number): string => ((ms * 1000) / all).toFixed(0);
  const servers = perCall(((ticks() - before) * 1000) / TICKS_PER_SECOND);
  return [perSecond, p50Ms.toFixed(1), p99Ms.toFixed(1), servers, perCall(cpuMs), errors];
}

async function main(): Promise<void> {
  const options = parseOptions();
  const columns = ['calls/s', 'p50 ms', 'p99 ms', 'servers µs/call', 'client µs/call', 'errors'];
  console.log(tableHead(['call', 'product', ...columns]).join('\n'));
  for (let round = 0; round < options.rounds; round += 1) {
    for (const product of [etcd, quorumkvAsEtcd]) {
      const cluster = await startProduct(product, options.nodes, options.dir);
      try {
        for (const call of CALLS)
          console.log(tableRow([call, product.name, ...(await measure(cluster, call, options))]));
      } finally {
        await cluster.stop();
      }
    }
  }
}

await main();

/**
 * `npm run bench -- cost`: the CPU time of a call in this build, divided by that in another. The
 * speed of a shared core can change twofold within seconds, so turns would hide a small saving.
 * Instead, both builds run at the same time on the same core, and get the same changes.
 */

import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT, quorumkv, startProduct, type Cluster, type Product } from '../../launcher/cluster.js';
import { runBenchmark, runProgram } from '../command.js';
import { benchCommand, listOf, oneOf, positive } from '../load/options.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import type { Cost, Plan } from './load.js';
import { WORKS, type WorkName } from './works.js';

interface Options extends Pick<Plan, 'warmUp' | 'seconds'> {
  readonly against: string;
  readonly works: readonly WorkName[];
  readonly nodes: number;
  readonly dir: string;
}

const NAMES = Object.keys(WORKS) as WorkName[];

const options = benchCommand('bench -- cost', 'The CPU time of a call, relative to that in another build.')
  .option('--against <clone>', 'a built clone; this one shows the noise', ROOT)
  .option('--works <list>', 'the works to measure', listOf(oneOf(NAMES)), NAMES)
  .option('--nodes <n>', 'the nodes of each build', positive, 1)
  .option('--warm-up <n>', 'seconds of each work that are not counted', positive, 25)
  .option('--seconds <n>', 'seconds that are counted', positive, 20)
  .parse()
  .opts<Options>();

/** Runs the command on the first core that this process may use. */
function pin(command: readonly string[]): string[] {
  const core = /^Cpus_allowed_list:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
  return ['taskset', '-c', core ?? '0', ...command];
}

function createProduct(build: string): Product {
  const product = quorumkv([path.join(build, 'bin/kv-server.js')]);
  return { ...product, command: (...args) => pin(product.command(...args)) };
}

async function runLoad(build: string, cluster: Cluster, work: WorkName, signal: AbortSignal): Promise<Cost> {
  const nodes = cluster.nodes.map((node) => ({ http: node.http, pid: node.process.pid }));
  const plan: Plan = { build, work, nodes, warmUp: options.warmUp, seconds: options.seconds };
  const command = [process.execPath, path.join(import.meta.dirname, 'load.js'), JSON.stringify(plan)];
  let output = '';
  await runProgram(pin(command), {}, signal, (line) => (output = line));
  return JSON.parse(output) as Cost;
}

async function measure(builds: readonly string[], work: WorkName, signal: AbortSignal): Promise<Cost[]> {
  const started: (readonly [string, Cluster])[] = [];
  try {
    for (const build of builds)
      started.push([build, await startProduct(createProduct(build), options.nodes, options.dir, signal)]);
    return await Promise.all(started.map(([build, cluster]) => runLoad(build, cluster, work, signal)));
  } finally {
    await Promise.all(started.map(([, cluster]) => cluster.stop()));
  }
}

await runBenchmark(options.works.length * (2 + (options.warmUp + options.seconds) / 60), async (signal) => {
  const other = path.resolve(options.against);
  if (!existsSync(path.join(other, 'client/dist')))
    throw new Error(`${other} is no built clone of quorumkv; run npm run build there`);
  console.log(tableHead(['this build / the other', 'client, µs', 'nodes, µs', 'ratio']).join('\n'));
  for (const work of options.works) {
    const costs = await measure([ROOT, other], work, signal);
    const both = (part: keyof Cost): string => costs.map((cost) => integer(cost[part])).join(' / ');
    const [ours = NaN, theirs = NaN] = costs.map(({ clientUs, nodesUs }) => clientUs + nodesUs);
    console.log(tableRow([work, both('clientUs'), both('nodesUs'), (ours / theirs).toFixed(2)]));
  }
  return 0;
});

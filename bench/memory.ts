/**
 * `npm run bench -- memory`: measures the resident memory per node with many small keys, optionally
 * compared with etcd.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { Option } from 'commander';
import { startProduct } from './systems/cluster.js';
import { medianOf } from './report/compare.js';
import { mebibytes } from './report/format.js';
import { processUse } from './probes/processes.js';
import { checkSample, preload } from './load/load.js';
import { benchCommand, positive, systemsToMeasure } from './load/options.js';
import { PEERS, getSystem, type SystemName } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

const NODES = 3;
/** Time for the nodes to flush and free their buffers after loading. */
const SETTLE_MS = 15_000;

interface Options {
  readonly peer?: (typeof PEERS)[number];
  readonly keys: number;
  readonly size: number;
  readonly dir: string;
}

const options = benchCommand(
  'bench -- memory',
  `Resident memory of each of ${NODES} nodes with their defaults, after loading.`,
)
  .addOption(new Option('--peer <name>', 'also measures this system').choices(PEERS))
  .option('--keys <n>', 'number of keys', positive, 1_000_000)
  .option('--size <n>', 'bytes of a value', positive, 64)
  .parse()
  .opts<Options>();

/** The resident bytes of each node. */
async function residentOf(name: SystemName): Promise<number[]> {
  const system = getSystem(name);
  const data = { keys: options.keys, value: randomValue(options.size) };
  const cluster = await startProduct(system.product, NODES, options.dir);
  try {
    const leader = await cluster.leader();
    await preload(system, leader, data, new AbortController().signal);
    await checkSample({ system, workload: 'get', data, targets: [await cluster.leader()] });
    await delay(SETTLE_MS);
    return cluster.nodes.map(({ process: { pid = 0 } }) => processUse(pid).residentBytes);
  } finally {
    await cluster.stop();
  }
}

const medians: number[] = [];
for (const name of systemsToMeasure(options.peer)) {
  const resident = await residentOf(name);
  medians.push(medianOf(resident));
  const each = resident.map(mebibytes).join(', ');
  console.log(`${name}: ${options.keys} keys of ${options.size} B: ${each} MiB resident`);
}
const [ours, theirs] = medians;
if (ours !== undefined && theirs !== undefined)
  console.log(`ratio of medians: ${(ours / theirs).toFixed(2)}`);

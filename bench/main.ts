/**
 * `npm run bench`: measures the throughput of a fresh cluster with default settings, fsync on,
 * alone or alternately with another system.
 */

import { runBenchmark, commandLine, saveResults } from './command.js';
import { etcdVersion } from './systems/etcd.js';
import { loadTool } from './load/load.js';
import { machine } from './probes/machine.js';
import { hasNats, REPLICAS } from './systems/nats.js';
import { parseOptions, type Options } from './load/options.js';
import { updateReadme } from './report/readme.js';
import { markdown, type Results } from './report/report.js';
import { runAll } from './load/runs.js';
import type { PeerName } from './systems/systems.js';
import { hasZookeeper } from './systems/zookeeper.js';

const IS_INSTALLED: Readonly<Record<PeerName, () => boolean>> = {
  etcd: () => etcdVersion() !== undefined,
  zookeeper: hasZookeeper,
  nats: hasNats,
};
const PACKAGES: Readonly<Record<PeerName, string>> = {
  etcd: 'etcd-server',
  zookeeper: 'zookeeper',
  nats: 'nats-server',
};

async function bench(options: Options, args: readonly string[], signal: AbortSignal): Promise<number> {
  const { peer, nodes, keys, target, seconds, warmUp } = options;
  if (peer !== undefined && !IS_INSTALLED[peer]())
    throw new Error(`${peer} is not installed; Debian's package is ${PACKAGES[peer]}`);
  const tool = loadTool(peer);
  if (tool === 'bench/load/callers.ts' && options.beside !== undefined)
    throw new Error(`--beside needs HTTP, which ${peer} does not use`);
  if (peer === 'nats' && nodes < REPLICAS)
    throw new Error(`the bucket of NATS needs --nodes ${REPLICAS} or more`);
  const described = machine(tool, peer === 'etcd');
  console.log(described);
  const runs = await runAll(options, tool, signal, (line) => console.log(line));
  const command = commandLine('bench', args);
  const date = new Date().toISOString();
  const measured = { nodes, keys, target, seconds, warmUp, peer, runs };
  const results: Results = { machine: described, command, date, ...measured };
  const text = markdown(results);
  console.log(`\n${text}`);
  // The documents show what the latest run alone or with etcd has measured.
  const isLatest = peer === undefined || peer === 'etcd';
  if (options.save) saveResults(isLatest ? 'latest' : peer, text, results);
  if (options.save && isLatest) updateReadme();
  return 0;
}

const args = process.argv.slice(2);
const options = parseOptions(args);
await runBenchmark(options.limit, (signal) => bench(options, args, signal));

/**
 * `npm run bench -- etcd`: quorumkv beside etcd, under etcd's Go client and under Kubernetes. It
 * replaces the saved results, the tables and the chart, so that they always show a single run.
 */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { messageOf, originOf, runBenchmark } from '../command.js';
import { benchCommand, listOf, oneOf, positive } from '../load/options.js';
import { machine } from '../probes/machine.js';
import { checkEtcdVersion, usesGrpcFastPath } from '../systems/etcd.js';
import { publish } from './documents.js';
import { buildLoad } from './go-load.js';
import type { Measurement } from './measurements.js';
import { Rounds, type Settings } from './rounds.js';
import { fullTables } from './tables.js';
import { DEFAULT_WORKS, WORKS } from './works.js';

interface Options extends Settings {
  readonly works: readonly string[];
  readonly save: boolean;
  readonly limit: number;
}

const KUBERNETES_PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];

function parseOptions(): Options {
  const names = WORKS.map(({ name }) => name);
  const description = "Measures three nodes of quorumkv and of etcd in turns, under etcd's Go client.";
  return benchCommand('bench -- etcd', description)
    .option(
      '--works <list>',
      'the workloads to measure; a partial run is not saved',
      listOf(oneOf(names)),
      DEFAULT_WORKS,
    )
    .option('--rounds <n>', 'rounds of each work', positive, 5)
    .option('--fresh-rounds <n>', 'rounds of start and kubernetes, each on new clusters', positive, 3)
    .option('--seconds <n>', 'how long a round takes on each system', positive, 3)
    .option('--warm-up <n>', 'seconds of puts and gets before the first work', positive, 15)
    .option('--shrink <n>', 'divides the keys, watches and pods, for a trial; saves nothing', positive, 1)
    .option('--no-save', 'does not change scripts/bench/results/ and the documents')
    .option('--limit <minutes>', 'time limit', positive, 60)
    .parse()
    .opts<Options>();
}

function checkPrograms({ works }: Options): void {
  checkEtcdVersion();
  const missing = KUBERNETES_PROGRAMS.filter((name) => spawnSync('which', [name]).status !== 0);
  if (works.includes('kubernetes') && missing.length > 0)
    throw new Error(
      `the PATH lacks ${missing.join(', ')}; install kubernetes-server from conda-forge, or name the other works with --works`,
    );
}

async function bench(options: Options, signal: AbortSignal): Promise<number> {
  checkPrograms(options);
  buildLoad();
  mkdirSync(options.dir, { recursive: true });
  const origin = originOf('bench -- etcd', machine("etcd's Go client", true));
  console.log(origin.machine);
  const isFullRun = DEFAULT_WORKS.every((name) => options.works.includes(name));
  const shouldSave = options.save && isFullRun && options.shrink === 1 && usesGrpcFastPath;
  const rounds = new Rounds(options, signal);
  const measurements: Measurement[] = [];
  let code = 0;
  try {
    for (const work of WORKS.filter(({ name }) => options.works.includes(name))) {
      try {
        measurements.push({ work: work.name, origin, ...(await rounds.measure(work)) });
      } catch (error) {
        signal.throwIfAborted();
        console.error(`${work.name} has failed: ${messageOf(error)}`);
        code = 1;
      }
    }
  } finally {
    await rounds.stop();
  }
  console.log(fullTables(measurements));
  if (shouldSave && code === 0) publish(measurements);
  return code;
}

const options = parseOptions();
await runBenchmark(options.limit, (signal) => bench(options, signal));

/**
 * `npm run bench -- etcd`: quorumkv beside etcd, under etcd's Go client and under Kubernetes. It
 * saves each work as it ends, and updates the tables and the chart of the documents.
 */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { messageOf, originOf, runBenchmark } from '../command.js';
import { benchCommand, listOf, oneOf, positive } from '../load/options.js';
import { machine } from '../probes/machine.js';
import { etcdVersion, usesGrpcFastPath } from '../systems/etcd.js';
import { publish } from './documents.js';
import { buildLoad } from './go-load.js';
import { readMeasurements, withMeasurement, type Measurement } from './measurements.js';
import { Rounds, type Settings } from './rounds.js';
import { fullTables } from './tables.js';
import { WORKS } from './works.js';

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
    .option('--works <list>', 'the works to measure; others keep their results', listOf(oneOf(names)), names)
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
  const version = etcdVersion();
  if (version === undefined || /^3\.[0-4]\./.test(version)) {
    const found = version === undefined ? 'no etcd' : `etcd ${version}`;
    throw new Error(`the PATH has ${found}, and 3.5 or later is needed; .ci/install-etcd DIR installs it`);
  }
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
  const shouldSave = options.save && options.shrink === 1 && usesGrpcFastPath;
  const rounds = new Rounds(options, signal);
  const measurements: Measurement[] = [];
  let code = 0;
  try {
    for (const work of WORKS.filter(({ name }) => options.works.includes(name))) {
      try {
        const measurement = { work: work.name, origin, ...(await rounds.measure(work)) };
        measurements.push(measurement);
        if (shouldSave) publish(withMeasurement(readMeasurements(), measurement));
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
  return code;
}

const options = parseOptions();
await runBenchmark(options.limit, (signal) => bench(options, signal));

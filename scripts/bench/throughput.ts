/**
 * `npm run bench`: the rates of HTTP and of the SDK on a fresh cluster, alone or in turns with a
 * cluster that has other settings.
 */

import { InvalidArgumentError, Option } from 'commander';
import { quorumkv, startProduct, type Cluster } from '../launcher/cluster.js';
import { runBenchmark } from './command.js';
import { preload } from './load/load.js';
import { benchCommand, listOf, oneOf, positive } from './load/options.js';
import { measure, waitUntilIdle, warmUp, type Outcome, type Plan } from './load/runs.js';
import { WORKLOADS, randomValue, type Workload } from './load/workloads.js';
import { machine } from './probes/machine.js';
import { integer, percent, tableHead, tableRow } from './report/format.js';
import { medianOf, rangeText, ratioOf, ratioText, spreadOf } from './report/spread.js';

interface Options extends Pick<Plan, 'target' | 'seconds'> {
  readonly workloads: readonly Workload[];
  readonly connections: readonly number[];
  readonly size: number;
  readonly keys: number;
  readonly nodes: number;
  readonly warmUp: number;
  readonly rounds: number;
  readonly settings?: object;
  readonly versus?: object;
  readonly dir: string;
  readonly limit: number;
}

/** Less load from other processes is within the noise between runs. */
const DISTURBED_SHARE = 0.05;
const FIGURES = ['per second', 'p50, ms', 'p99, ms', 'CPU of the nodes, µs'];

function parseSettings(text: string): object {
  try {
    const settings: unknown = JSON.parse(text);
    if (typeof settings === 'object' && settings !== null) return settings;
  } catch {
    // The message below has an example.
  }
  throw new InvalidArgumentError('It must be a JSON object, such as {"http":{"fastPath":false}}.');
}

function parseOptions(): Options {
  return benchCommand('bench', 'Measures a fresh cluster on this machine. HTTP needs wrk on the PATH.')
    .option('--workloads <list>', `any of ${WORKLOADS.join(', ')}`, listOf(oneOf(WORKLOADS)), ['put', 'get'])
    .option('--connections <list>', 'each has one request at a time', listOf(positive), [1, 64, 256])
    .option('--size <n>', 'bytes of a value', positive, 256)
    .option('--keys <n>', 'number of keys, loaded first', positive, 100_000)
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .addOption(
      new Option('--target <who>', 'the leader only, or all nodes evenly')
        .choices(['leader', 'all'])
        .default('leader'),
    )
    .option('--seconds <n>', 'how long each run takes', positive, 3)
    .option('--warm-up <n>', 'seconds of warm-up for each workload', positive, 30)
    .option('--rounds <n>', 'runs of each kind', positive, 3)
    .option('--settings <json>', 'sections of the configuration that differ from the defaults', parseSettings)
    .option('--versus <json>', 'also measures a cluster with these further sections, in turns', parseSettings)
    .option('--limit <minutes>', 'time limit', positive, 120)
    .parse()
    .opts<Options>();
}

/** Resolves with the outcomes of each cluster, one for each round. */
async function runInTurns(
  clusters: readonly Cluster[],
  plan: Plan,
  rounds: number,
  signal: AbortSignal,
): Promise<Outcome[][]> {
  const outcomes = clusters.map((): Outcome[] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const [at, cluster] of clusters.entries()) {
      outcomes[at]?.push(await measure(cluster, clusters.toSpliced(at, 1), plan, signal));
      await waitUntilIdle(cluster, signal);
    }
  }
  return outcomes;
}

const calculateRate = ({ measured }: Outcome): number => measured.requests / measured.seconds;

function calculateCpuUs({ cpu, measured }: Outcome): number {
  const cpuSeconds = cpu === undefined ? Number.NaN : cpu.servers * cpu.seconds;
  return (1e6 * cpuSeconds) / (measured.requests + measured.warmUpRequests);
}

function formatFigures(outcomes: readonly Outcome[]): string[] {
  const rates = outcomes.map(calculateRate);
  return [
    integer(medianOf(rates)) + rangeText(spreadOf(rates), integer),
    medianOf(outcomes.map(({ measured }) => measured.p50Ms)).toFixed(2),
    medianOf(outcomes.map(({ measured }) => measured.p99Ms)).toFixed(2),
    integer(medianOf(outcomes.map(calculateCpuUs))),
  ];
}

function formatRow({ workload, connections }: Plan, [first = [], second]: readonly Outcome[][]): string {
  const cells = [workload, connections, ...formatFigures(first)];
  if (second === undefined) return tableRow(cells);
  const ratio = ratioOf(first.map(calculateRate), second.map(calculateRate));
  return tableRow([...cells, ...formatFigures(second), ratioText(ratio)]);
}

/** Prints the reasons why the figures may be too low. */
function printWarnings(outcomes: readonly Outcome[]): void {
  const others = Math.max(...outcomes.map(({ cpu }) => cpu?.others ?? 0));
  if (others > DISTURBED_SHARE)
    console.log(`\nWarning: other programs took up to ${percent(others)} of all cores during a run.`);
  if (outcomes.some(({ hasLeaderChanged }) => hasLeaderChanged))
    console.log('\nWarning: the leader changed during a run.');
}

async function main(options: Options, signal: AbortSignal): Promise<number> {
  const { settings = {}, versus, target, seconds } = options;
  const data = { keys: options.keys, value: randomValue(options.size) };
  console.log(`${machine('wrk and the SDK', false)}\n`);
  const clusters: Cluster[] = [];
  try {
    for (const one of versus === undefined ? [settings] : [settings, { ...settings, ...versus }]) {
      const cluster = await startProduct(quorumkv(undefined, one), options.nodes, options.dir, signal);
      clusters.push(cluster);
      await preload(await cluster.leader(), data, signal);
    }
    const ofSecond = versus === undefined ? [] : [...FIGURES.map((name) => `versus: ${name}`), 'ratio'];
    console.log(tableHead(['workload', 'connections', ...FIGURES, ...ofSecond]).join('\n'));
    const all: Outcome[] = [];
    for (const workload of options.workloads) {
      for (const cluster of clusters) {
        await warmUp(cluster, { data, workload, seconds: options.warmUp }, signal);
        await waitUntilIdle(cluster, signal);
      }
      for (const connections of options.connections) {
        const plan = { workload, data, connections, target, seconds };
        const outcomes = await runInTurns(clusters, plan, options.rounds, signal);
        console.log(formatRow(plan, outcomes));
        all.push(...outcomes.flat());
      }
    }
    printWarnings(all);
    return 0;
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

const options = parseOptions();
await runBenchmark(options.limit, (signal) => main(options, signal));

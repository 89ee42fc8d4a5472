/**
 * `npm run bench -- follower`: compares puts per second with a dead or slow follower to those of
 * the healthy cluster, alternately. A majority does not need the third node, so the throughput must
 * not depend on it.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { runBenchmark, originOf, saveResults } from './command.js';
import { startProduct } from './systems/cluster.js';
import { medianOf, rateOf, spreadOf, type Spread } from './report/compare.js';
import {
  waitUntilCaughtUp,
  disturb,
  DISTURBANCES,
  DISTURBANCE_TITLES,
  type Disturbance,
} from './systems/disturbances.js';
import { loadTool, preload, type Tool } from './load/load.js';
import { machine } from './probes/machine.js';
import {
  listOf,
  oneOf,
  positive,
  reportCommand,
  type ReportOptions,
  systemsToMeasure,
} from './load/options.js';
import { heading, integer, tableHead, tableRow } from './report/format.js';
import { ratioText, warnings } from './report/report.js';
import { measure, PAUSE_MS, warmUp, type Outcome, type RunningSystem } from './load/runs.js';
import { getSystem, type SystemName } from './systems/systems.js';
import { randomValue, type Data } from './load/workloads.js';

/** The required throughput, relative to the healthy cluster. */
const RATIO_MIN = 0.9;

interface FollowerOptions extends ReportOptions {
  readonly only: readonly Disturbance[];
  readonly nodes: number;
  readonly connections: number;
  readonly keys: number;
  readonly size: number;
  readonly seconds: number;
  readonly rounds: number;
}

/** Two consecutive runs. */
export interface Pair {
  readonly system: SystemName;
  readonly disturbance: Disturbance;
  readonly round: number;
  readonly healthy: Outcome;
  readonly disturbed: Outcome;
}

export function followerOptions(args: readonly string[]): FollowerOptions {
  const description = `Puts to the leader with and without a disturbed follower; fails below ${RATIO_MIN} times the healthy throughput.`;
  return reportCommand('bench -- follower', description, 60)
    .option('--only <list>', `any of ${DISTURBANCES.join(', ')}`, listOf(oneOf(DISTURBANCES)), [
      ...DISTURBANCES,
    ])
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .option('--connections <n>', 'keep-alive connections, each with one request at a time', positive, 64)
    .option('--keys <n>', 'number of keys, loaded first', positive, 10_000)
    .option('--size <n>', 'bytes of a value', positive, 256)
    .option('--seconds <n>', 'how long each run takes', positive, 5)
    .option('--rounds <n>', 'pairs of runs of each kind', positive, 5)
    .parse(args, { from: 'user' })
    .opts<FollowerOptions>();
}

/** Measures every disturbance on every system, alternately; `print` is called after each pair. */
export async function measureFollowers(
  options: FollowerOptions,
  tool: Tool,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<Pair[]> {
  if (options.nodes < 3) throw new Error('--nodes must be at least 3, so that a follower may fail');
  const data = { keys: options.keys, value: randomValue(options.size) };
  const running: RunningSystem[] = [];
  const pairs: Pair[] = [];
  try {
    for (const name of systemsToMeasure(options.peer)) {
      const system = getSystem(name);
      const cluster = await startProduct(system.product, options.nodes, options.dir, signal);
      running.push({ system, cluster });
      await preload(system, await cluster.leader(), data, signal);
      await warmUp(
        { system, cluster },
        { data, workload: 'put', seconds: 3 * options.seconds },
        tool,
        signal,
      );
    }
    for (let round = 1; round <= options.rounds; round += 1) {
      for (const disturbance of options.only) {
        for (const one of running) {
          const others = running.filter((other) => other !== one);
          const runs = await measurePair(disturbance, one, others, data, options, tool, signal);
          const pair = { system: one.system.name, disturbance, round, ...runs };
          pairs.push(pair);
          print(lineOf(pair));
        }
      }
    }
  } finally {
    for (const { cluster } of running) await cluster.stop();
  }
  return pairs;
}

async function measurePair(
  disturbance: Disturbance,
  one: RunningSystem,
  others: readonly RunningSystem[],
  data: Data,
  { connections, seconds }: FollowerOptions,
  tool: Tool,
  signal: AbortSignal,
): Promise<Pick<Pair, 'healthy' | 'disturbed'>> {
  const { cluster, system } = one;
  const plan = { workload: 'put', data, connections, target: 'leader', seconds } as const;
  await delay(PAUSE_MS, undefined, { signal });
  const healthy = await measure(one, others, plan, tool, signal);
  const leader = await cluster.leader();
  const follower = cluster.nodes.find(({ id }) => id !== leader.id);
  if (follower === undefined) throw new Error('there is no follower');
  const restore = await disturb(disturbance, cluster, follower);
  let disturbed: Outcome;
  try {
    disturbed = await measure(one, others, plan, tool, signal);
  } finally {
    await restore();
  }
  // The node catches up first, so that this does not affect the next run.
  await waitUntilCaughtUp(system, follower, await cluster.leader(), signal);
  return { healthy, disturbed };
}

const ratioOf = ({ healthy, disturbed }: Pair): number => rateOf(disturbed) / rateOf(healthy);

function lineOf(pair: Pair): string {
  const { system, disturbance, round, healthy, disturbed } = pair;
  const of = (outcome: Outcome): string =>
    `${integer(rateOf(outcome))}/s, p99 ${outcome.measured.p99Ms.toFixed(1)} ms`;
  return `${disturbance}, round ${round}, ${system}: healthy ${of(healthy)}; disturbed ${of(disturbed)}; ${ratioOf(pair).toFixed(2)} times`;
}

/** The ratios of one kind, for the table and the minimum. */
interface Summary {
  readonly system: SystemName;
  readonly disturbance: Disturbance;
  readonly ratio: Spread | undefined;
}

/** One for each kind of disturbance and system. */
function summarize(pairs: readonly Pair[]): Summary[] {
  const kinds = [...new Set(pairs.map(kindOf))];
  return kinds.flatMap((kind) => {
    const all = pairs.filter((pair) => kindOf(pair) === kind);
    return all.slice(0, 1).map(({ system, disturbance }) => {
      return { system, disturbance, ratio: spreadOf(all.map(ratioOf)) };
    });
  });
}

const kindOf = ({ system, disturbance }: Pair | Summary): string => `${system} ${disturbance}`;

const meetsMinimum = ({ ratio }: Summary): boolean => ratio !== undefined && ratio.median >= RATIO_MIN;

/** A Markdown table. */
export function followerTable(pairs: readonly Pair[]): string[] {
  const median = (kind: Summary, of: (pair: Pair) => number): number =>
    medianOf(pairs.filter((pair) => kindOf(pair) === kindOf(kind)).map(of));
  const outcomes = pairs.flatMap(({ healthy, disturbed }) => [healthy, disturbed]);
  return [
    ...tableHead([
      ...['system', 'one follower is', 'healthy puts/s', 'puts/s', 'ratio'],
      ...['healthy p99 ms', 'p99 ms', `at least ${RATIO_MIN}`],
    ]),
    ...summarize(pairs).map((kind) => {
      const cells = [
        ...[kind.system, DISTURBANCE_TITLES[kind.disturbance]],
        integer(median(kind, ({ healthy }) => rateOf(healthy))),
        integer(median(kind, ({ disturbed }) => rateOf(disturbed))),
        ratioText(kind.ratio),
        median(kind, ({ healthy }) => healthy.measured.p99Ms).toFixed(1),
        median(kind, ({ disturbed }) => disturbed.measured.p99Ms).toFixed(1),
        meetsMinimum(kind) ? 'yes' : '**no**',
      ];
      return tableRow(cells);
    }),
    '',
    ...warnings(outcomes).flatMap((line) => [line, '']),
  ];
}

async function main(options: FollowerOptions, signal: AbortSignal): Promise<number> {
  const tool = loadTool();
  const machineInfo = machine(tool, options.peer === 'etcd');
  console.log(machineInfo);
  const pairs = await measureFollowers(options, tool, signal, (line) => console.log(line));
  const origin = originOf('bench -- follower', machineInfo);
  const { nodes, keys, size, connections, seconds, rounds, save } = options;
  const text = [
    ...heading('# With one follower less', origin),
    `${nodes} nodes with their defaults, fsync on; ${integer(keys)} keys of ${size} B; ${connections} connections to the leader; ${rounds} pairs of runs`,
    `of ${seconds} s each, a healthy one and a disturbed one. Figures are medians, ratios those of the pairs, with the smallest and the largest.`,
    '',
    ...followerTable(pairs),
  ].join('\n');
  console.log(`\n${text}`);
  if (save) saveResults('follower', text, { ...origin, pairs });
  return summarize(pairs).every((kind) => kind.system !== 'quorumkv' || meetsMinimum(kind)) ? 0 : 1;
}

if (process.argv[1] === import.meta.filename) {
  const options = followerOptions(process.argv.slice(2));
  await runBenchmark(options.limit, (signal) => main(options, signal));
}

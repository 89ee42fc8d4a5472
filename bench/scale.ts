/**
 * `npm run bench -- scale`: measures throughput and p99 depending on one dimension at a time:
 * nodes, keys, value size, and connections. Each point uses a fresh cluster.
 */

import { readFileSync, existsSync } from 'node:fs';
import path from 'node:path';
import { runBenchmark, originOf, saveResults, messageOf, RESULTS } from './command.js';
import { loadTool, type Tool } from './load/load.js';
import { machine } from './probes/machine.js';
import {
  listOf,
  oneOf,
  positive,
  reportCommand,
  targetOption,
  type Options,
  type ReportOptions,
} from './load/options.js';
import { connectionsFor, runAll } from './load/runs.js';
import {
  scaleMarkdown,
  type Dimension,
  type Point,
  type DimensionResult,
  type ScaleResults,
} from './report/scale-report.js';
import { WORKLOADS, type Workload } from './load/workloads.js';

/** The default points; see `--only`. */
const POINTS: Readonly<Record<Dimension, readonly number[]>> = {
  nodes: [1, 3, 5, 7],
  keys: [1_000, 10_000, 100_000, 1_000_000],
  values: [16, 256, 1_024, 16_384, 65_536, 262_144, 1_048_576],
  connections: [1, 10, 100, 500, 1_000, 2_000],
};

const DIMENSIONS = Object.keys(POINTS) as Dimension[];

/**
 * Limits keys times value size: fewer keys are loaded for large values, unless the number of keys
 * is the dimension.
 */
const LOADED_BYTES_MAX = 256 * 2 ** 20;

interface ScaleOptions extends ReportOptions {
  readonly dimension: readonly Dimension[];
  readonly only?: readonly number[];
  readonly workloads: readonly Workload[];
  readonly nodes: number;
  readonly keys: number;
  readonly size: number;
  readonly connections: number;
  readonly target: 'leader' | 'all';
  readonly seconds: number;
  readonly rounds: number;
}

export function scaleOptions(args: readonly string[]): ScaleOptions {
  const description =
    'Throughput and p99 along one dimension at a time: shipped defaults, real disk, fsync on.';
  const program = reportCommand('bench -- scale', description, 120)
    .option('--dimension <list>', `any of ${DIMENSIONS.join(', ')}`, listOf(oneOf(DIMENSIONS)), DIMENSIONS)
    .option('--only <list>', 'only these points, as in --dimension keys --only 5000000', listOf(positive))
    .option('--workloads <list>', 'as for npm run bench', listOf(oneOf(WORKLOADS)), ['put', 'get'])
    .option('--nodes <n>', 'unless that is the dimension', positive, 3)
    .option('--keys <n>', 'unless that is the dimension', positive, 10_000)
    .option('--size <n>', 'bytes of a value, unless that is the dimension', positive, 256)
    .option('--connections <n>', 'unless that is the dimension', positive, 64)
    .addOption(targetOption())
    .option('--seconds <n>', 'how long each run takes', positive, 5)
    .option('--rounds <n>', 'runs of each kind', positive, 3)
    .parse(args, { from: 'user' });
  const options = program.opts<ScaleOptions>();
  if (options.only !== undefined && options.dimension.length !== 1) program.error('--only needs --dimension');
  return options;
}

/**
 * Measures every point of one dimension. A point that can't be measured gets the reason, and the
 * others are still measured.
 */
export async function measureDimension(
  dimension: Dimension,
  options: ScaleOptions,
  tool: Tool,
  signal: AbortSignal,
  print: (line: string) => void,
): Promise<Point[]> {
  const points: Point[] = [];
  const values = options.only ?? POINTS[dimension];
  for (const value of values) {
    signal.throwIfAborted();
    print(`${dimension}: ${value}`);
    const pointOptions = optionsAt(dimension, value, options);
    const point = { value, keys: pointOptions.keys, connections: pointOptions.connections[0] ?? 1 };
    try {
      points.push({ ...point, runs: await runAll(pointOptions, tool, signal, print) });
    } catch (error) {
      signal.throwIfAborted();
      print(`${dimension} ${value}: ${messageOf(error)}`);
      points.push({ ...point, runs: [], fault: messageOf(error) });
    }
  }
  return points;
}

function keysAt(dimension: Dimension, value: number, { keys, size }: ScaleOptions): number {
  if (dimension === 'keys') return value;
  const valueBytes = dimension === 'values' ? value : size;
  return Math.max(1, Math.min(keys, Math.floor(LOADED_BYTES_MAX / valueBytes)));
}

function connectionsAt(dimension: Dimension, value: number, { connections }: ScaleOptions): number {
  if (dimension === 'connections') return value;
  return dimension === 'values' ? connectionsFor(value, connections) : connections;
}

/** The options of `npm run bench` for one point. */
function optionsAt(dimension: Dimension, value: number, options: ScaleOptions): Options {
  const { nodes, size, seconds } = options;
  return {
    ...options,
    warmUp: 2 * seconds,
    connections: [connectionsAt(dimension, value, options)],
    sizes: [dimension === 'values' ? value : size],
    nodes: dimension === 'nodes' ? value : nodes,
    keys: keysAt(dimension, value, options),
  };
}

/** Saves these dimensions, and keeps the saved results of the others. */
function save(results: readonly DimensionResult[]): void {
  const file = path.join(RESULTS, 'scale.json');
  const before = existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as ScaleResults) : [];
  const all = DIMENSIONS.flatMap((name) => {
    return [...results, ...before].find(({ dimension }) => dimension === name) ?? [];
  });
  saveResults('scale', scaleMarkdown(all), all);
}

async function main(options: ScaleOptions, signal: AbortSignal): Promise<number> {
  const tool = loadTool();
  const machineInfo = machine(tool, options.peer === 'etcd');
  console.log(machineInfo);
  const results: DimensionResult[] = [];
  for (const dimension of options.dimension) {
    const points = await measureDimension(dimension, options, tool, signal, (line) => console.log(line));
    const { nodes, keys, size, connections, target, seconds, rounds, peer } = options;
    const one: DimensionResult = {
      dimension,
      points,
      ...originOf('bench -- scale', machineInfo),
      nodes,
      keys,
      size,
      connections,
      target,
      seconds,
      rounds,
      ...(peer !== undefined && { peer }),
    };
    results.push(one);
    console.log(`\n${scaleMarkdown([one])}`);
    // After each dimension, in case a later one is interrupted.
    if (options.save) save(results);
  }
  return results.every(({ points }) => points.every(({ fault }) => fault === undefined)) ? 0 : 1;
}

if (process.argv[1] === import.meta.filename) {
  const options = scaleOptions(process.argv.slice(2));
  await runBenchmark(options.limit, (signal) => main(options, signal));
}

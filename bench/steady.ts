/**
 * `npm run bench -- steady`: a long steady load with a line per minute, and the drift between the
 * first and the last third.
 */

import path from 'node:path';
import { Option } from 'commander';
import { runBenchmark, originOf, saveResults } from './command.js';
import { startProduct, type Cluster } from './systems/cluster.js';
import { loadTool, preload, runLoad, type Load, type Measured, type Tool } from './load/load.js';
import { machine } from './probes/machine.js';
import { benchCommand, oneOf, positive, targetOption } from './load/options.js';
import { diskBytes, processUse } from './probes/processes.js';
import { heading, integer } from './report/format.js';
import { pidsOf, warmUp, type RunningSystem } from './load/runs.js';
import { driftTable, HEAD, intervalRow, type Interval } from './report/steady-report.js';
import { PEERS, getSystem } from './systems/systems.js';
import { trackCpu } from './probes/cpu.js';
import { randomValue, TITLES, WORKLOADS, type Workload } from './load/workloads.js';

interface SteadyOptions {
  readonly system: 'quorumkv' | (typeof PEERS)[number];
  readonly minutes: number;
  readonly every: number;
  readonly rate?: number;
  readonly workload: Workload;
  readonly connections: number;
  readonly keys: number;
  readonly size: number;
  readonly nodes: number;
  readonly target: 'leader' | 'all';
  readonly save: boolean;
  readonly dir: string;
  readonly limit?: number;
}

/** Additional time for start, loading and checks. */
const EXTRA_MINUTES = 15;

export function steadyOptions(args: readonly string[]): SteadyOptions {
  const description =
    'A long load on a fresh cluster: one line per minute, and the drift from the first third to the last.';
  return benchCommand('bench -- steady', description)
    .option('--minutes <n>', 'duration', positive, 30)
    .option('--every <seconds>', 'interval of the lines', positive, 60)
    .option('--rate <n>', 'requests per second; default: as fast as possible', positive)
    .option('--workload <name>', 'as for npm run bench', oneOf(WORKLOADS), 'put')
    .option('--connections <n>', 'keep-alive connections, each with one request at a time', positive, 64)
    .option('--keys <n>', 'number of keys, loaded first', positive, 100_000)
    .option('--size <n>', 'bytes of a value', positive, 256)
    .option('--nodes <n>', 'number of nodes', positive, 3)
    .addOption(targetOption())
    .addOption(
      new Option('--system <name>', 'the system to measure')
        .choices(['quorumkv', ...PEERS])
        .default('quorumkv'),
    )
    .option('--no-save', 'does not change bench/results/')
    .option('--limit <minutes>', `time limit; default: ${EXTRA_MINUTES} more than --minutes`, positive)
    .parse(args, { from: 'user' })
    .opts<SteadyOptions>();
}

/**
 * Per interval. Each change fails the pending writes, one per connection; with more changes, the
 * load is not steady.
 */
const LEADER_CHANGES_MAX = 2;

/** `print` is called after each line, so that results before an error are not lost. */
export async function measureSteady(
  options: SteadyOptions,
  tool: Tool,
  signal: AbortSignal,
  print: (interval: Interval) => void,
): Promise<void> {
  const { nodes, dir, keys, size, minutes, every } = options;
  const system = getSystem(options.system);
  const data = { keys, value: randomValue(size) };
  const cluster = await startProduct(system.product, nodes, dir, signal);
  const one = { system, cluster };
  try {
    await preload(system, await cluster.leader(), data, signal);
    await warmUp(one, { data, workload: 'put', seconds: every }, tool, signal);
    const lines = Math.max(1, Math.round((minutes * 60) / every));
    for (let line = 1; line <= lines; line += 1) {
      const { workload: name, connections, target, rate } = options;
      const leader = await cluster.leader();
      const load: Load = {
        system,
        workload: name,
        data,
        connections,
        seconds: every,
        targets: target === 'leader' ? [leader] : cluster.nodes,
        errorsMax: LEADER_CHANGES_MAX * connections,
        ...(rate !== undefined && { rate }),
      };
      const endCpu = trackCpu(pidsOf(one));
      const measured = await runLoad(tool, load, signal);
      print(intervalOf(line, one, measured, endCpu()?.others));
    }
  } finally {
    await cluster.stop();
  }
}

function intervalOf(
  line: number,
  one: RunningSystem,
  measured: Measured,
  others: number | undefined,
): Interval {
  const { cluster } = one;
  return {
    line,
    perSecond: measured.requests / measured.seconds,
    p50Ms: measured.p50Ms,
    p99Ms: measured.p99Ms,
    errors: measured.errors,
    residentBytes: pidsOf(one).map((pid) => processUse(pid).residentBytes),
    diskBytes: diskUsage(cluster),
    others,
  };
}

const diskUsage = ({ nodes, directory }: Cluster): number[] =>
  nodes.map(({ id }) => diskBytes(path.join(directory, id)));

async function main(options: SteadyOptions, signal: AbortSignal): Promise<number> {
  const tool = loadTool();
  const machineInfo = machine(
    options.rate === undefined ? tool : 'Node.js at its own pace',
    options.system === 'etcd',
  );
  const intervals: Interval[] = [];
  console.log(`${machineInfo}\n\n${HEAD.join('\n')}`);
  try {
    await measureSteady(options, tool, signal, (interval) => {
      intervals.push(interval);
      console.log(intervalRow(interval));
    });
  } finally {
    if (intervals.length > 0) report(options, machineInfo, intervals);
  }
  return 0;
}

/** Also reports what was measured before an error, or Ctrl-C. */
function report(options: SteadyOptions, machineInfo: string, intervals: readonly Interval[]): void {
  const { system, workload: name, rate, connections, keys, size, nodes, target, every, save } = options;
  const origin = originOf('bench -- steady', machineInfo);
  const sent = rate === undefined ? 'as fast as they are answered' : `${integer(rate)} per second`;
  const text = [
    ...heading('# A steady load', origin),
    `${system}, ${nodes} nodes with their defaults, fsync on; ${TITLES[name]}, ${sent}, ${connections} connections to ${target === 'leader' ? 'the leader' : 'all nodes'};`,
    `${integer(keys)} keys of ${size} B; a line is ${every} s. Memory and disk are in MiB, of each node. Errors are requests that were pending during a leader change.`,
    '',
    ...HEAD,
    ...intervals.map(intervalRow),
    '',
    ...driftTable(intervals),
    '',
  ].join('\n');
  console.log(`\n${driftTable(intervals).join('\n')}`);
  if (save) saveResults('steady', text, { ...origin, minutes: intervals });
}

if (process.argv[1] === import.meta.filename) {
  const options = steadyOptions(process.argv.slice(2));
  await runBenchmark(options.limit ?? options.minutes + EXTRA_MINUTES, (signal) => main(options, signal));
}

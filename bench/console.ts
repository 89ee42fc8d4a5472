/**
 * `npm run bench -- console`: measures the overhead of an open console and a manager, as the
 * servers' CPU time per put, alternately with and without them.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PATHS } from '../api/paths.js';
import { runBenchmark } from './command.js';
import { ask, ROOT, startProduct, type Cluster } from './systems/cluster.js';
import { loadTool, preload, runLoad } from './load/load.js';
import { benchCommand, positive } from './load/options.js';
import { medianOf } from './report/compare.js';
import { tableHead, tableRow } from './report/format.js';
import { processUse } from './probes/processes.js';
import { getSystem } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

interface ConsoleOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly dir: string;
  readonly limit: number;
}

/** Time for the manager to fetch the existing events. */
const SETTLE_MS = 3_000;

/** The requests of the page, and their intervals. */
const POLLS: readonly (readonly [path: () => string, everyMs: number])[] = [
  [() => PATHS.clusterStatus, 400],
  [
    () => `${PATHS.clusterEvents}?limit=500&calls=false&since=${new Date(Date.now() - 10_000).toISOString()}`,
    1_000,
  ],
  [() => `${PATHS.vitals}?since=${Date.now() - 2_000}`, 2_000],
  [() => PATHS.alarms, 5_000],
];

function consoleOptions(args: readonly string[]): ConsoleOptions {
  return benchCommand('bench -- console', 'The cost of puts with and without an open console and a manager.')
    .option('--rounds <n>', 'runs of each kind', positive, 5)
    .option('--seconds <n>', 'how long each run takes', positive, 10)
    .option('--connections <n>', 'connections, each with one put at a time', positive, 64)
    .option('--keys <n>', 'number of keys', positive, 10_000)
    .option('--limit <minutes>', 'time limit', positive, 30)
    .parse(args, { from: 'user' })
    .opts<ConsoleOptions>();
}

/** Starts a manager and polls like a console; the returned function stops both. */
async function startObservers({ nodes, directory }: Cluster): Promise<() => Promise<void>> {
  const endpoints = nodes.map(({ http }) => http).join(',');
  const files = ['--db', path.join(directory, 'events.db'), '--output-dir', path.join(directory, 'events')];
  const manager = spawn(
    process.execPath,
    [path.join(ROOT, 'bin/kv-manager.js'), '--endpoints', endpoints, '--listen', '127.0.0.1:0', ...files],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  const exited = once(manager, 'exit');
  await Promise.race([
    once(manager.stdout, 'data'),
    exited.then(() => Promise.reject(new Error('the manager exited'))),
  ]);
  const [first] = nodes;
  const timers = POLLS.map(([pathOf, everyMs]) =>
    setInterval(() => void (first && ask(first, pathOf())), everyMs),
  );
  return async () => {
    timers.forEach(clearInterval);
    manager.kill();
    await exited;
  };
}

interface Run {
  readonly isObserved: boolean;
  readonly putsPerSecond: number;
  readonly cpuMicrosPerPut: number;
}

async function measureConsole(options: ConsoleOptions, signal: AbortSignal): Promise<readonly Run[]> {
  const system = getSystem('quorumkv');
  const data = { keys: options.keys, value: randomValue(256) };
  const cluster = await startProduct(system.product, 3, options.dir, signal);
  const cpuSeconds = (): number =>
    cluster.nodes.reduce((sum, { process: { pid = 0 } }) => sum + processUse(pid).cpuSeconds, 0);
  const runs: Run[] = [];
  try {
    await preload(system, await cluster.leader(), data, signal);
    // The first run warms the cluster up, and does not count.
    for (let run = -1; run < 2 * options.rounds; run += 1) {
      // With, without, without, with: a drift over time affects both equally.
      const isObserved = run % 4 === 0 || run % 4 === 3;
      const close = isObserved ? await startObservers(cluster) : undefined;
      await delay(SETTLE_MS, undefined, { signal });
      const before = cpuSeconds();
      const load = { system, workload: 'put', data, targets: [await cluster.leader()], ...options } as const;
      const { requests, warmUpRequests, seconds } = await runLoad(loadTool(), load, signal);
      const cpuMicrosPerPut = ((cpuSeconds() - before) * 1e6) / (requests + warmUpRequests);
      await close?.();
      if (run >= 0) runs.push({ isObserved, putsPerSecond: requests / seconds, cpuMicrosPerPut });
    }
  } finally {
    await cluster.stop();
  }
  return runs;
}

function consoleTable(runs: readonly Run[]): string[] {
  const median = (isObserved: boolean, of: (run: Run) => number): number =>
    medianOf(runs.filter((run) => run.isObserved === isObserved).map(of));
  const row = (name: string, of: (run: Run) => number): string => {
    const [without, open] = [median(false, of), median(true, of)];
    const change = (100 * (open / without - 1)).toFixed(1);
    return tableRow([name, without.toFixed(0), open.toFixed(0), `${change} %`]);
  };
  return [
    ...tableHead(['medians', 'without', 'console and manager open', 'change']),
    row('CPU time of the servers for a put, µs', ({ cpuMicrosPerPut }) => cpuMicrosPerPut),
    row('puts/s', ({ putsPerSecond }) => putsPerSecond),
  ];
}

const options = consoleOptions(process.argv.slice(2));
await runBenchmark(options.limit, async (signal) => {
  console.log(consoleTable(await measureConsole(options, signal)).join('\n'));
  return 0;
});

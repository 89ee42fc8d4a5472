/**
 * `npm run bench:console`: what a console and a manager that look at a cluster cost its puts: the
 * CPU time of the servers for each, by turns with and without them.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Command } from 'commander';
import { PATHS } from '../api/paths.js';
import { runBenchmark } from './command.js';
import { ask, ROOT, startProduct, type Cluster } from './systems/cluster.js';
import { loadTool, preload, runLoad } from './load/load.js';
import { DIRECTORY, positive } from './load/options.js';
import { processUse } from './probes/processes.js';
import { systemNamed } from './systems/systems.js';
import { randomValue } from './load/workloads.js';

export interface ConsoleOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly dir: string;
  readonly limit: number;
}

/** The manager first fetches all events that there are. */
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

export function consoleOptions(args: readonly string[]): ConsoleOptions {
  return new Command('npm run bench:console --')
    .description('What puts cost the servers while a console and a manager are open, and without them.')
    .option('--rounds <n>', 'turns of each', positive, 5)
    .option('--seconds <n>', 'of one turn', positive, 10)
    .option('--connections <n>', 'with one put at a time each', positive, 64)
    .option('--keys <n>', 'that are written', positive, 10_000)
    .option('--dir <path>', 'where the data is kept meanwhile; on a real disk', DIRECTORY)
    .option('--limit <minutes>', 'it is ended after so long', positive, 30)
    .parse(args, { from: 'user' })
    .opts<ConsoleOptions>();
}

/** Opens both; the result closes them. */
async function watched({ nodes, directory }: Cluster): Promise<() => Promise<void>> {
  const endpoints = nodes.map(({ http }) => http).join(',');
  const files = ['--db', path.join(directory, 'events.db'), '--output-dir', path.join(directory, 'events')];
  const manager = spawn(
    process.execPath,
    [path.join(ROOT, 'bin/kv-manager.js'), '--endpoints', endpoints, '--listen', '127.0.0.1:0', ...files],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  const gone = once(manager, 'exit');
  await Promise.race([
    once(manager.stdout, 'data'),
    gone.then(() => Promise.reject(new Error('no manager'))),
  ]);
  const [first] = nodes;
  const timers = POLLS.map(([pathOf, everyMs]) =>
    setInterval(() => void (first && ask(first, pathOf())), everyMs),
  );
  return async () => {
    timers.forEach(clearInterval);
    manager.kill();
    await gone;
  };
}

export interface Turn {
  readonly isWatched: boolean;
  readonly putsPerSecond: number;
  readonly cpuMicrosPerPut: number;
}

export async function measureConsole(options: ConsoleOptions, signal: AbortSignal): Promise<readonly Turn[]> {
  const system = systemNamed('quorumkv');
  const data = { keys: options.keys, value: randomValue(256) };
  const cluster = await startProduct(system.product, 3, options.dir, signal);
  const cpuSeconds = (): number =>
    cluster.nodes.reduce((sum, { process: { pid = 0 } }) => sum + processUse(pid).cpuSeconds, 0);
  const turns: Turn[] = [];
  try {
    await preload(system, await cluster.leader(), data, signal);
    // The first one, of a cold cluster, does not count.
    for (let turn = -1; turn < 2 * options.rounds; turn += 1) {
      // With, without, without, with: whatever changes with time is in both alike.
      const isWatched = turn % 4 === 0 || turn % 4 === 3;
      const close = isWatched ? await watched(cluster) : undefined;
      await delay(SETTLE_MS, undefined, { signal });
      const before = cpuSeconds();
      const load = { system, workload: 'put', data, targets: [await cluster.leader()], ...options } as const;
      const { requests, warmUpRequests, seconds } = await runLoad(loadTool(), load, signal);
      const cpuMicrosPerPut = ((cpuSeconds() - before) * 1e6) / (requests + warmUpRequests);
      await close?.();
      if (turn >= 0) turns.push({ isWatched, putsPerSecond: requests / seconds, cpuMicrosPerPut });
    }
  } finally {
    await cluster.stop();
  }
  return turns;
}

export function consoleTable(turns: readonly Turn[]): string[] {
  const medianOf = (isWatched: boolean, of: (turn: Turn) => number): number => {
    const values = turns.filter((turn) => turn.isWatched === isWatched).map(of);
    return values.sort((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN;
  };
  const row = (name: string, of: (turn: Turn) => number): string => {
    const [without, open] = [medianOf(false, of), medianOf(true, of)];
    const change = (100 * (open / without - 1)).toFixed(1);
    return `| ${name} | ${without.toFixed(0)} | ${open.toFixed(0)} | ${change} % |`;
  };
  return [
    '| medians | without | console and manager open | change |',
    '| --- | --- | --- | --- |',
    row('CPU time of the servers for a put, µs', ({ cpuMicrosPerPut }) => cpuMicrosPerPut),
    row('puts/s', ({ putsPerSecond }) => putsPerSecond),
  ];
}

if (process.argv[1] === import.meta.filename) {
  const options = consoleOptions(process.argv.slice(2));
  await runBenchmark(options.limit, async (signal) => {
    console.log(consoleTable(await measureConsole(options, signal)).join('\n'));
    return 0;
  });
}

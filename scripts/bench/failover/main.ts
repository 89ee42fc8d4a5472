/** `npm run bench -- failover`: how long a client of quorumkv or etcd waits during a fault. */

import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { Command } from 'commander';
import { messageOf, originOf, runBenchmark } from '../command.js';
import { listOf, oneOf, positive } from '../load/options.js';
import { machine } from '../probes/machine.js';
import { publishSection } from '../report/pages.js';
import { checkEtcdVersion } from '../systems/etcd.js';
import { FAULTS, type Fault } from './faults.js';
import { formatTables, type FaultRounds, type Figures } from './figures.js';
import { UNSHARE_FLAGS } from './machines.js';
import { buildTools } from './tools.js';

const SYSTEMS = ['quorumkv', 'etcd'] as const;
const NAMES = FAULTS.map(({ name }) => name);

const options = new Command('npm run bench -- failover')
  .description('Injects faults into three nodes of quorumkv and of etcd. Needs root on Linux.')
  .option('--faults <list>', 'the faults to inject; a partial run is not saved', listOf(oneOf(NAMES)), NAMES)
  .option('--rounds <n>', 'rounds of each fault', positive, 3)
  .option('--no-save', 'does not change the documents')
  .option('--limit <minutes>', 'time limit', positive, 60)
  .parse()
  .opts<{ faults: string[]; rounds: number; save: boolean; limit: number }>();

async function runTrial(system: string, fault: Fault, signal: AbortSignal): Promise<Figures> {
  const trial = [process.execPath, path.join(import.meta.dirname, 'trial.js'), system, fault.name];
  const run = () => {
    signal.throwIfAborted();
    const running = promisify(execFile)('unshare', [...UNSHARE_FLAGS, ...trial]);
    // `unshare` ignores SIGTERM.
    const kill = (): void => void running.child.kill('SIGKILL');
    signal.addEventListener('abort', kill);
    return running.finally(() => signal.removeEventListener('abort', kill));
  };
  // A trial fails if its setup is disturbed, for example by an election, but not for a bad result.
  const { stdout } = await run().catch((error: unknown) => {
    signal.throwIfAborted();
    console.error(`Repeating a trial once. ${messageOf(error)}`);
    return run();
  });
  return JSON.parse(stdout) as Figures;
}

await runBenchmark(options.limit, async (signal) => {
  if (spawnSync('unshare', [...UNSHARE_FLAGS, 'ip', 'link']).status !== 0)
    throw new Error("can't create a network namespace; run as root on Linux, with iproute2 installed");
  checkEtcdVersion();
  buildTools();
  const origin = originOf('bench -- failover', machine("the SDK and etcd's Go client", true));
  console.log(origin.machine);
  const faults = FAULTS.filter(({ name }) => options.faults.includes(name));
  const rows = faults.map((fault): FaultRounds => ({ fault, quorumkv: [], etcd: [] }));
  for (let round = 1; round <= options.rounds; round += 1)
    for (const row of rows)
      // The load is light enough to run both systems at once.
      await Promise.all(
        SYSTEMS.map(async (system) => {
          const figures = await runTrial(system, row.fault, signal);
          row[system].push(figures);
          const summary = `a gap of ${figures.gapMs.toFixed(0)} ms, ${figures.slowCalls} slow calls`;
          console.log(`${row.fault.name}, round ${round}, ${system}: ${summary}`);
        }),
      );
  const tables = formatTables(rows);
  console.log(['', ...tables].join('\n'));
  if (options.save && faults.length === FAULTS.length) publishSection('failover', tables, origin);
  return 0;
});

/**
 * `npm run simulate`: replays a seed, searches new seeds for a given time, or checks the mutants.
 * `run.ts` is one run, of the simulated cluster in `apps/testing/`. The folders:
 *
 * - `swarm/`: the main workload, in which each seed draws its features
 * - `workload/`: the clients of the workload `mixed`
 * - `history/`: the clients and the model of the workload `history`
 * - `lifecycle/`: starts, stops and the archive, with machines of their own
 * - `clocks/`: sleeps, boots and corrections of clocks
 * - `liveness/`: faults that last, during which a majority must make progress
 * - `search/`: runs many seeds, in parallel
 * - `mutants/`: known bugs that the simulator must find
 * - `regions/`: five nodes in three regions, for the figures of `docs/operations/regions.md`
 */

import { appendFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { Command, InvalidArgumentError, Option } from 'commander';
import { RARE_MUTANTS } from './mutants/rare.js';
import { MUTANTS } from './mutants/mutants.js';
import { RUNS_MAX, searchAll } from './mutants/search.js';
import { printTables } from './regions/tables.js';
import { compareThrifty } from './regions/thrifty.js';
import { WORKLOADS, type Workload } from './run.js';
import { replaySeed, searchSeeds } from './search/seed-search.js';

interface Options {
  readonly seed?: number;
  readonly workload: Workload;
  readonly minutes: number;
  readonly from?: number;
  readonly keepGoing?: boolean;
  readonly with?: string;
  readonly without?: string;
  readonly jobs: number;
  readonly trace?: string;
  readonly specified?: boolean;
  readonly mutants?: boolean;
  readonly regions?: boolean;
  readonly thrifty?: boolean;
  readonly only?: string;
  readonly seeds: number;
  readonly write?: boolean;
}

/** A prefix of a trace is a valid trace, and longer ones take the model checker too long. */
const TRACE_LINES_MAX = 2999;

function number(text: string): number {
  const value = Number(text);
  if (!Number.isFinite(value) || value < 0) throw new InvalidArgumentError('must be a number, zero or more');
  return value;
}

function count(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1)
    throw new InvalidArgumentError('must be an integer, 1 or more');
  return value;
}

async function main(): Promise<boolean> {
  const program = new Command('simulate')
    .description(
      'Runs whole clusters in one process, on a simulated clock, network and disk. Seeds replay exactly.',
    )
    .option('--seed <n>', 'run this one seed', number)
    .addOption(new Option('--workload <name>', 'what the clients do').choices(WORKLOADS).default('swarm'))
    .option('--minutes <m>', 'search new seeds for this long', number, 1)
    .option('--from <n>', 'the first of the new seeds (default: derived from the time)', number)
    .option('--keep-going', 'name each seed that fails, and go on without reducing it')
    .option('--with <features>', 'search only the seeds that draw these features, separated by commas')
    .option('--without <features>', 'with --seed: leave these features off, separated by commas')
    .option('--jobs <n>', 'the number of processes (default: one per core)', count, availableParallelism())
    .option('--trace <path>', `with --seed: append the Raft trace to a file, up to ${TRACE_LINES_MAX} steps`)
    .option(
      '--specified',
      'with --seed: omit data loss, membership changes and duplicated messages, which the specification of etcd-io/raft does not model; this changes the run',
    )
    .option(
      '--mutants',
      'break the product in each of the listed ways, and check that the simulator finds it',
    )
    .option('--only <names>', 'with --mutants: only these, separated by commas')
    .option('--seeds <n>', 'with --mutants: the most seeds to run on each', count, RUNS_MAX)
    .option(
      '--regions',
      'run five nodes in three regions, and print the tables of docs/operations/regions.md',
    )
    .option('--thrifty', 'compare latencies and failovers with raft.thrifty off and on')
    .option('--write', 'with --regions: update the page')
    .parse();
  const options = program.opts<Options>();
  const { seed, from = Math.floor(Date.now() / 1000) * 1000, workload, minutes, jobs, trace } = options;
  if (options.mutants === true) return searchMutants(options, from);
  if (options.thrifty === true) return compareThrifty(print).then(() => true);
  if (options.regions === true) return printTables(print, options.write === true).then(() => true);
  if (trace !== undefined && seed === undefined) program.error('simulate: --trace requires --seed');
  if (options.specified === true && seed === undefined)
    program.error('simulate: --specified requires --seed');
  if (seed !== undefined)
    return replaySeed(seed, print, {
      workload,
      without: options.without?.split(',') ?? [],
      isSpecified: options.specified === true,
      ...(trace !== undefined && { traceTo: traceInto(trace) }),
    });
  const features = options.with?.split(',') ?? [];
  return searchSeeds({
    from,
    features,
    workload,
    minutes,
    jobs,
    print,
    keepsGoing: options.keepGoing === true,
  });
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function traceInto(path: string): (line: string) => void {
  let lines = 0;
  return (line) => {
    lines += 1;
    if (lines <= TRACE_LINES_MAX) appendFileSync(path, `${line}\n`);
  };
}

/** Returns whether every mutant was found. */
async function searchMutants({ only, seeds, jobs }: Options, from: number): Promise<boolean> {
  const names = only?.split(',');
  const known = [...MUTANTS, ...RARE_MUTANTS];
  const unknown = names?.find((name) => known.every((mutant) => mutant.name !== name));
  if (unknown !== undefined) {
    const all = known.map(({ name }) => name).join(', ');
    process.stderr.write(`there is no mutant ${unknown}; there are: ${all}\n`);
    return false;
  }
  const mutants = names === undefined ? MUTANTS : known.filter(({ name }) => names.includes(name));
  return searchAll(mutants, { from, runsMax: seeds, jobs, print });
}

if (!(await main())) process.exitCode = 1;

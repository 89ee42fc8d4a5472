/** Searches new seeds on all cores, until the time is over or one fails. */

import { withCleanup } from './cleanup.js';
import type { RunOptions, RunReport } from '../run.js';
import { SimulationFailure, describeFailure, describeFeatures, shrink, simulate } from '../run.js';
import { findSeed } from '../swarm/plan.js';
import { COMPILED, SeedRunner } from './seed-runner.js';
import { Totals, minutes } from './totals.js';

/** The interval of progress reports. */
const PROGRESS_EVERY_MS = 30_000;
/** The most runs for shrinking a failure. */
const SHRINK_RUNS_MAX = 200;
const LOG_LINES_MAX = 400;

export interface SeedSearchOptions {
  readonly from: number;
  readonly workload?: RunOptions['workload'];
  /** The features of `swarm` that a seed must draw, or it is skipped. */
  readonly features?: readonly string[];
  readonly minutes: number;
  /** The number of processes. */
  readonly jobs: number;
  /** Whether a failure is only named, and the search goes on. */
  readonly keepsGoing?: boolean;
  readonly print: (line: string) => void;
}

/** Tries consecutive seeds, and prints a report; false if one failed. */
export async function searchSeeds(options: SeedSearchOptions): Promise<boolean> {
  const { from, workload, jobs, print } = options;
  const startMs = performance.now();
  const endMs = startMs + options.minutes * 60_000;
  const runners = Array.from({ length: jobs }, () => new SeedRunner(COMPILED));
  const total = new Totals();
  let next = from;
  let failures = 0;
  let failed: { readonly seed: number; readonly message: string } | undefined;
  const end = (): void => runners.forEach((runner) => runner.end());
  const work = async (runner: SeedRunner): Promise<void> => {
    // Each process runs at least one seed, however short the time is.
    do {
      const seed = findSeed(options.features ?? [], next);
      next = seed + 1;
      const outcome = await runner.run({ seed, workload });
      if (outcome.type === 'passed') total.add(outcome.run);
      else if (
        options.keepsGoing === true &&
        outcome.message.startsWith(`seed ${seed}: `) &&
        outcome.type === 'failed'
      ) {
        failures += 1;
        print(outcome.message.replace(/\n.*/s, ''));
      } else failed ??= { seed, message: outcome.message };
    } while (failed === undefined && performance.now() < endMs);
  };
  const cpuMs = (): number => runners.reduce((sum, runner) => sum + runner.cpuMs, 0);
  const progress = setInterval(
    () => print(`${minutes(performance.now() - startMs)}: ${total.headline()}, ${minutes(cpuMs())} of CPU`),
    PROGRESS_EVERY_MS,
  );
  await withCleanup(end, () => Promise.all(runners.map(work))).finally(() => {
    clearInterval(progress);
    end();
  });
  if (failed !== undefined) {
    print(await explain({ seed: failed.seed, workload }, failed.message));
    return false;
  }
  print(total.report({ tookMs: performance.now() - startMs, cpuMs: cpuMs() }));
  print(`seeds ${from} to ${next - 1}${failures === 0 ? '' : `, of which ${failures} failed`}`);
  return failures === 0;
}

/**
 * Repeats a failed seed in this process, to get its log and shrink its faults. Not if it killed its
 * process.
 */
async function explain({ seed, workload }: RunOptions, message: string): Promise<string> {
  if (!message.startsWith(`seed ${seed}: `)) return `seed ${seed}: ${message}`;
  const failure = await runOne(seed, { workload });
  return failure instanceof SimulationFailure
    ? describeFailure(await shrink(failure, SHRINK_RUNS_MAX), LOG_LINES_MAX)
    : `${message}\nit does not fail again: something in it depends on more than its seed`;
}

/** Returns the report of a run, or its failure. */
async function runOne(
  seed: number,
  options: Omit<RunOptions, 'seed'> = {},
): Promise<RunReport | SimulationFailure> {
  try {
    return await simulate({ seed, ...options });
  } catch (error) {
    if (error instanceof SimulationFailure) return error;
    throw error;
  }
}

/** One seed, in this process; false when it failed. */
export async function replaySeed(
  seed: number,
  print: (line: string) => void,
  options: Omit<RunOptions, 'seed'> = {},
): Promise<boolean> {
  const startMs = performance.now();
  const run = await runOne(seed, options);
  if (run instanceof SimulationFailure) {
    print(describeFailure(await shrink(run, SHRINK_RUNS_MAX), LOG_LINES_MAX));
    return false;
  }
  if (run.features !== undefined) print(['features:', ...describeFeatures(run.features)].join('\n'));
  const total = new Totals();
  total.add(run);
  const { user, system } = process.cpuUsage();
  print(total.report({ tookMs: performance.now() - startMs, cpuMs: (user + system) / 1000 }));
  return true;
}

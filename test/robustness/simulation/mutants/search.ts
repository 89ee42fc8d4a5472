/**
 * Runs the simulator on broken copies of the compiled product, one on each core. No seed is
 * recorded, since every change of the product gives a seed another run.
 */

import { Random } from '../../../../apps/testing/random.js';
import { drawScenario } from '../run.js';
import { withCleanup } from '../search/cleanup.js';
import type { SeedRequest } from '../search/seed-process.js';
import { FEATURES, findSeed } from '../swarm/plan.js';
import type { Mutant } from './mutants.js';
import { copyWith, outOfDate } from './mutated-copy.js';
import { COMPILED, SeedRunner } from '../search/seed-runner.js';
import { minutes } from '../search/totals.js';

/** The interval of progress reports, unless another line was printed. */
const PROGRESS_EVERY_MS = 30_000;
/** A mutant that survives this many runs has escaped. */
export const RUNS_MAX = 3000;
/** For a mutant that names its faults or features, one of this many seeds is run. */
const CANDIDATES = 2000;

export interface SearchOptions {
  /** The first seed; by default 1. */
  readonly from?: number;
  readonly runsMax?: number;
}

export interface SearchResult {
  /** Undefined: it was not found. */
  readonly seed: number | undefined;
  readonly runs: number;
  /** The first line of the failure. */
  readonly message: string;
  readonly cpuMs: number;
}

/**
 * Runs seeds on the mutant until one fails.
 * @throws Error if the mutant's text does not occur exactly once in the product
 */
export async function search(mutant: Mutant, options: SearchOptions = {}): Promise<SearchResult> {
  const copy = copyWith(mutant);
  const runner = new SeedRunner(copy.root, 'ignore');
  const cleanup = (): void => {
    runner.end();
    copy.remove();
  };
  return withCleanup(cleanup, () => searchWith(runner, mutant, options)).finally(cleanup);
}

async function searchWith(
  runner: SeedRunner,
  mutant: Mutant,
  { from = 1, runsMax = RUNS_MAX }: SearchOptions,
): Promise<SearchResult> {
  for (let run = 0; run < runsMax; run += 1) {
    const seed = chooseSeed(mutant, from, run);
    const outcome = await runner.run(createRequest(mutant, seed));
    if (outcome.type === 'passed') continue;
    const [message = ''] = outcome.message.split('\n', 1);
    // Only a failed run proves something. The machine may have stalled, or the copy may not load.
    const found = outcome.type === 'failed' ? seed : undefined;
    return { seed: found, runs: run + 1, message, cpuMs: runner.cpuMs };
  }
  return { seed: undefined, runs: runsMax, message: `it survived ${runsMax} runs`, cpuMs: runner.cpuMs };
}

/** Other features than those which the mutant names would only add to the cost. */
function createRequest({ workload, features }: Mutant, seed: number): SeedRequest {
  if (features === undefined) return { seed, workload };
  return {
    seed,
    workload,
    without: FEATURES.filter((name) => !features.includes(name)),
  };
}

function chooseSeed(mutant: Mutant, from: number, run: number): number {
  if (mutant.features !== undefined) return findSeed(mutant.features, from + run * CANDIDATES);
  return mutant.faults === undefined ? from + run : pickSeed(mutant, from + run * CANDIDATES);
}

/** The candidate that has the most of each of the mutant's faults, and the fewest others. */
function pickSeed({ faults: wanted = [], nodes: size }: Mutant, from: number): number {
  let best = { seed: from, score: 0 };
  for (let seed = from; seed < from + CANDIDATES; seed += 1) {
    const { nodes, faults } = drawScenario(new Random(seed));
    if (size === undefined ? nodes < 3 : nodes !== size) continue;
    const counts = wanted.map((one) => faults.filter(({ kind }) => kind === one).length);
    const others = faults.filter(({ kind }) => !wanted.includes(kind)).length;
    const score = Math.min(...counts) / (others + 2);
    if (score > best.score) best = { seed, score };
  }
  return best.seed;
}

/** On the unchanged product. Most mutants are found by the same few seeds. */
const passedRuns = new Set<string>();

/** A seed that also fails on the unchanged product has found another bug than the mutant. */
async function confirm(control: SeedRunner, mutant: Mutant, result: SearchResult): Promise<SearchResult> {
  const run = `${mutant.workload}/${mutant.features?.join()}/${result.seed}`;
  if (result.seed === undefined || passedRuns.has(run)) return result;
  const outcome = await control.run(createRequest(mutant, result.seed));
  if (outcome.type === 'passed') {
    passedRuns.add(run);
    return result;
  }
  return { ...result, seed: undefined, message: `the product itself fails: ${outcome.message}` };
}

export interface SearchAllOptions extends SearchOptions {
  /** The number of mutants that run at a time. */
  readonly jobs: number;
  readonly print: (line: string) => void;
}

/** Tries each mutant, and reports a line for each as it ends. Returns whether all were found. */
export async function searchAll(
  mutants: readonly Mutant[],
  { jobs, print, ...options }: SearchAllOptions,
): Promise<boolean> {
  const faults = outOfDate(mutants);
  faults.forEach(print);
  if (faults.length > 0) throw new Error(`${faults.length} mutants are out of date`);
  const startMs = performance.now();
  const width = Math.max(...mutants.map(({ name }) => name.length));
  const results: SearchResult[] = [];
  const running = new Set<string>();
  const waiting = mutants.values();
  const where = (): string =>
    `[${results.length}/${mutants.length}, ${minutes(performance.now() - startMs)}]`;
  const progress = setInterval(
    () => print(`${where()} searching ${[...running].join(', ')}`),
    PROGRESS_EVERY_MS,
  );
  const work = async (control: SeedRunner): Promise<void> => {
    for (const mutant of waiting) {
      running.add(mutant.name);
      const result = await confirm(control, mutant, await search(mutant, options));
      running.delete(mutant.name);
      results.push(result);
      progress.refresh();
      const verdict = result.seed === undefined ? 'NOT FOUND' : `run ${result.runs}`;
      print(`${where()} ${mutant.name.padEnd(width)}  ${verdict.padEnd(9)}  ${result.message}`);
    }
  };
  const controls = Array.from({ length: jobs }, () => new SeedRunner(COMPILED));
  try {
    await Promise.all(controls.map(work));
  } finally {
    clearInterval(progress);
    for (const control of controls) control.end();
  }
  print(summary(results, performance.now() - startMs));
  return results.every(({ seed }) => seed !== undefined);
}

function summary(all: readonly SearchResult[], tookMs: number): string {
  const missed = all.filter(({ seed }) => seed === undefined).length;
  const cpuMs = all.reduce((sum, one) => sum + one.cpuMs, 0);
  return `${all.length} mutants, ${missed} of them not found; ${minutes(tookMs)}, ${minutes(cpuMs)} of CPU`;
}

/** Runs the simulator on broken copies of the compiled product, one on each core. */

import { withCleanup } from '../search/cleanup.js';
import type { Mutant } from './mutants.js';
import { boundOf } from './mutants.js';
import { copyWith, outOfDate } from './mutated-copy.js';
import { SeedRunner } from '../search/seed-runner.js';
import { minutes } from '../search/totals.js';

/** The interval of progress reports, unless another line was printed. */
const PROGRESS_EVERY_MS = 30_000;

export interface SearchResult {
  /** Undefined: it was not found. */
  readonly seed: number | undefined;
  /** The first line of the failure. */
  readonly message: string;
  readonly cpuMs: number;
}

/**
 * Tries the seeds from 1 to `seedsMax` on the mutant until one fails.
 * @param tries is called with each seed before it is tried
 * @throws Error if the mutant's text does not occur exactly once in its file
 */
export async function search(
  mutant: Mutant,
  seedsMax = boundOf(mutant),
  tries: (seed: number) => void = () => undefined,
): Promise<SearchResult> {
  const copy = copyWith(mutant);
  const runner = new SeedRunner(copy.root, 'ignore');
  const cleanup = (): void => {
    runner.end();
    copy.remove();
  };
  return withCleanup(cleanup, () => searchWith(runner, mutant, seedsMax, tries)).finally(cleanup);
}

async function searchWith(
  runner: SeedRunner,
  { workload }: Mutant,
  seedsMax: number,
  tries: (seed: number) => void,
): Promise<SearchResult> {
  for (let seed = 1; seed <= seedsMax; seed += 1) {
    tries(seed);
    const outcome = await runner.run(seed, workload);
    if (outcome.type === 'passed') continue;
    const { message, type } = outcome;
    // Being stuck proves nothing: the machine may have stalled.
    const found = type === 'stuck' ? undefined : seed;
    return { seed: found, message: message.split('\n', 1)[0] ?? '', cpuMs: runner.cpuMs };
  }
  return { seed: undefined, message: `not found in ${seedsMax} seeds`, cpuMs: runner.cpuMs };
}

export interface SearchAllOptions {
  /** The number of processes. */
  readonly jobs: number;
  /** The number of seeds to try; by default the mutant's bound. */
  readonly seedsOf?: (mutant: Mutant) => number;
  readonly print: (line: string) => void;
}

/**
 * Tries each mutant, and reports a line for each as it ends. Returns what each was found with, in
 * the order of `mutants`.
 */
export async function searchAll(
  mutants: readonly Mutant[],
  { jobs, print, seedsOf = boundOf }: SearchAllOptions,
): Promise<ReadonlyMap<Mutant, SearchResult>> {
  const faults = outOfDate(mutants);
  faults.forEach(print);
  if (faults.length > 0) throw new Error(`${faults.length} mutants are out of date`);
  const startMs = performance.now();
  const width = Math.max(...mutants.map(({ name }) => name.length));
  const results = new Map<Mutant, SearchResult>();
  const underWay = new Map<Mutant, number>();
  // The longest searches start first, so that all cores finish at about the same time.
  const waiting = [...mutants].sort((a, b) => seedsOf(a) - seedsOf(b));
  const where = (): string => `[${results.size}/${mutants.length}, ${minutes(performance.now() - startMs)}]`;
  const progress = setInterval(() => {
    const now = [...underWay].map(([one, seed]) => `${one.name} at seed ${seed} of ${seedsOf(one)}`);
    print(`${where()} ${now.join('; ')}`);
  }, PROGRESS_EVERY_MS);
  const work = async (): Promise<void> => {
    for (let mutant = waiting.pop(); mutant !== undefined; mutant = waiting.pop()) {
      const one = mutant;
      const seedsMax = seedsOf(one);
      const found = await search(one, seedsMax, (seed) => underWay.set(one, seed));
      underWay.delete(one);
      results.set(one, found);
      progress.refresh();
      const result = found.seed === undefined ? 'NOT FOUND' : `seed ${found.seed} of ${seedsMax}`;
      print(`${where()} ${one.name.padEnd(width)}  ${result.padEnd(17)}  ${found.message}`);
    }
  };
  try {
    await Promise.all(Array.from({ length: jobs }, work));
  } finally {
    clearInterval(progress);
  }
  print(summary(results, performance.now() - startMs));
  return results;
}

function summary(results: ReadonlyMap<Mutant, SearchResult>, tookMs: number): string {
  const all = [...results.values()];
  const missed = all.filter(({ seed }) => seed === undefined).length;
  const cpuMs = all.reduce((sum, one) => sum + one.cpuMs, 0);
  return `${all.length} mutants, ${missed} of them not found; ${minutes(tookMs)}, ${minutes(cpuMs)} of CPU`;
}

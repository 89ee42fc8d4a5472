/** Runs one generated program on two builds, and finds what it sees differently. */

import { Random } from '../../../../apps/testing/random.js';
import { exits, mixedJobs, orderedJobs } from './jobs.js';
import { keys } from './keys.js';
import { locks } from './locks.js';
import { Observations } from './observations.js';
import { type Scene, SCENE_PREFIX } from './scene.js';
import type { Limits, Simulator } from './simulator.js';
import { values } from './values.js';

const SCENES: readonly Scene[] = [keys, orderedJobs, values, mixedJobs, locks, exits];
const LIMITS: readonly Limits[] = [
  { operationsPerSecond: 30 },
  { bytesPerSecond: 3000 },
  { requestsPerSecond: 20 },
];
/** The writes that wait behind a limit when the scene begins. */
const BURST = 80;
/** Two timings agree on the outcome of a race quite often, so a difference is tried with more. */
const TIMINGS_MAX = 8;

type Facts = ReadonlyMap<string, string>;

export interface Difference {
  readonly label: string;
  readonly before: string;
  readonly after: string;
}

export interface CompareOptions {
  readonly hasLimit?: boolean;
  /** Whether a fact is known to differ. */
  readonly isListed?: (label: string) => boolean;
}

export interface Comparison {
  /** The facts on which two runs of the earlier build agree. */
  readonly facts: number;
  readonly differences: readonly Difference[];
}

/** The seed decides the program. The timing decides the size of the cluster, and all delays. */
async function runProgram(
  simulator: Simulator,
  seed: number,
  hasLimit: boolean,
  timing: number,
): Promise<Facts> {
  const [random, seen] = [new Random(seed), new Observations()];
  const limits = random.pick(LIMITS);
  const cluster = simulator.start(
    { seed: 100 * seed + timing, nodes: timing % 4 === 1 ? 3 : 1 },
    hasLimit ? limits : {},
  );
  const client = cluster.client({ autoPipeline: random.chance(0.85) });
  const burst = random.pick([0, BURST]);
  const scene = SCENES[seed % SCENES.length]!;
  const sleep = (ms: number) => cluster.sleep(ms);
  const run = async (): Promise<void> => {
    await client.set('start', '');
    const writes = Array.from({ length: burst }, (_, at) => client.set(`burst/${at}`, 'x'.repeat(100)));
    await Promise.all([
      scene({
        kv: client.namespace(SCENE_PREFIX),
        connect: () => cluster.client(),
        codecs: simulator.codecs,
        random,
        seen,
        sleep,
      }),
      ...writes,
    ]);
    await client.close();
  };
  await cluster.until(run, '5m').catch((cause: unknown) => {
    throw new Error(`the program ${seed} has failed with the timing ${timing}: ${String(cause)}`, { cause });
  });
  return seen.toFacts();
}

/**
 * A fact differs if the earlier build gives it with every timing, and the later build gives another
 * one with at least half of them. Rarer outcomes are for the swarm, which knows what is right.
 */
export async function compare(
  earlier: Simulator,
  later: Simulator,
  seed: number,
  { hasLimit = false, isListed }: CompareOptions,
): Promise<Comparison> {
  const run = (simulator: Simulator, timing: number) => runProgram(simulator, seed, hasLimit, timing);
  const [first, second, changed] = [await run(earlier, 0), await run(earlier, 1), [await run(later, 0)]];
  const agreed = [...first].filter(
    ([label, fact]) => second.get(label) === fact && isListed?.(label) !== true,
  );
  const findOthers = (label: string, fact: string) => changed.filter((facts) => facts.get(label) !== fact);
  let suspects = agreed.filter(([label, fact]) => findOthers(label, fact).length > 0);
  for (let timing = 2; timing < TIMINGS_MAX && suspects.length > 0; timing += 1) {
    const again = await run(earlier, timing);
    suspects = suspects.filter(([label, fact]) => again.get(label) === fact);
  }
  for (let timing = 1; timing < TIMINGS_MAX / 2 && suspects.length > 0; timing += 1)
    changed.push(await run(later, timing));
  const differences = suspects.flatMap(([label, before]) => {
    const others = findOthers(label, before);
    return 2 * others.length < changed.length
      ? []
      : { label, before, after: others[0]?.get(label) ?? 'nothing' };
  });
  return { facts: agreed.length, differences };
}

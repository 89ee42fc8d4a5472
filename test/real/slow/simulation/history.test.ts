import '../../../robustness/simulation/v8-flags.js';
import test, { type ExecutionContext } from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../robustness/simulation/run.js';
import { CASES } from '../../../robustness/simulation/history/parts.js';
import { releaseTest } from '../../matrix.js';

/** `npm run simulate -- --workload history` tries further ones. */
const SEEDS_MIN = 12;
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 200;

/** Resolves with the cases that the run has reached. */
async function runSeed(t: ExecutionContext, seed: number): Promise<string[]> {
  try {
    const { cases } = await simulate({ seed, workload: 'history' });
    return [...cases.keys()];
  } catch (error) {
    if (!(error instanceof SimulationFailure)) throw error;
    return t.fail(describeFailure(error, 200));
  }
}

test.serial('past reads, pages, versions and watches agree with the model under faults', async (t) => {
  for (const seed of [1, 2, 3]) t.notDeepEqual(await runSeed(t, seed), []);
});

releaseTest.serial('the history agrees with the model in each of its rare cases', async (t) => {
  const missing = new Set<string>(CASES);
  for (let seed = 1; seed <= (missing.size > 0 ? SEEDS_MAX : SEEDS_MIN); seed += 1)
    for (const name of await runSeed(t, seed)) missing.delete(name);
  t.deepEqual([...missing], [], 'the runs must reach every case');
});

import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../robustness/simulation/run.js';
import { LIFECYCLE_CASES } from '../../../robustness/simulation/lifecycle/ledger.js';

/** One for each layout. `npm run simulate -- --workload lifecycle` tries further ones. */
const SEEDS_MIN = 7;
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 60;

test.serial(
  'no stop loses a write in silence, and no start replaces a cluster with newer data',
  async (t) => {
    const missing = new Set<string>(LIFECYCLE_CASES);
    for (let seed = 1; seed <= (missing.size > 0 ? SEEDS_MAX : SEEDS_MIN); seed += 1) {
      try {
        for (const name of (await simulate({ seed, workload: 'lifecycle' })).cases.keys())
          missing.delete(name);
      } catch (error) {
        if (!(error instanceof SimulationFailure)) throw error;
        t.fail(describeFailure(error, 200));
      }
    }
    t.deepEqual([...missing], [], 'the runs must reach every case');
  },
);

test.serial('the same seed gives the same starts and stops', async (t) => {
  const options = { seed: 6, workload: 'lifecycle' } as const;
  t.deepEqual(await simulate(options), await simulate(options));
});

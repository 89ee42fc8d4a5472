import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../robustness/simulation/run.js';
import { RIGHTS_CASES } from '../../../robustness/simulation/rights/workload.js';
import { isFullMatrix } from '../../matrix.js';

/** `npm run simulate -- --workload rights` tries further ones. */
const SEEDS_MIN = isFullMatrix ? 15 : 3;
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 60;

test('nothing takes effect or is read for a caller who has lost its rights, under faults', async (t) => {
  const reached = new Set<string>();
  const missing = () => RIGHTS_CASES.filter((name) => !reached.has(name));
  for (let seed = 1; seed <= (missing().length > 0 ? SEEDS_MAX : SEEDS_MIN); seed += 1) {
    try {
      const { cases } = await simulate({ seed, workload: 'rights' });
      for (const name of cases.keys()) reached.add(name);
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(error, 200));
    }
  }
  t.deepEqual(missing(), [], 'the runs must reach every case');
});

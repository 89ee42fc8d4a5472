import '../../../simulation/v8-flags.js';
import test from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../simulation/run.js';
import { CASES } from '../../../simulation/history/parts.js';
import { isFullMatrix } from '../../matrix.js';

/** `npm run simulate -- --workload history` tries further ones. */
const SEEDS_MIN = isFullMatrix ? 12 : 3;
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 200;

test('past reads, pages, versions and watches agree with the model under faults', async (t) => {
  const reached = new Set<string>();
  const missing = () => CASES.filter((name) => !reached.has(name));
  for (let seed = 1; seed <= (missing().length > 0 ? SEEDS_MAX : SEEDS_MIN); seed += 1) {
    try {
      const { cases } = await simulate({ seed, workload: 'history' });
      for (const name of cases.keys()) reached.add(name);
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(error, 200));
    }
  }
  t.deepEqual(missing(), [], 'the runs must reach every case');
});

import '../../../simulation/v8-flags.js';
import test from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../simulation/run.js';
import { LOCK_CASES } from '../../../simulation/locks/workload.js';

/** `npm run simulate -- --workload locks` tries further ones. */
const SEEDS_MIN = 5;
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 60;

test('no lock or permit has two holders, and waiters get them in order, under faults', async (t) => {
  const missing = new Set<string>(LOCK_CASES);
  for (let seed = 1; seed <= (missing.size > 0 ? SEEDS_MAX : SEEDS_MIN); seed += 1) {
    try {
      for (const name of (await simulate({ seed, workload: 'locks' })).cases.keys()) missing.delete(name);
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(error, 200));
    }
  }
  t.deepEqual([...missing], [], 'the runs must reach every case');
});

import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { MODEL_CASES } from '../../../robustness/simulation/jobs/model.js';
import { QUOTA_CASES } from '../../../robustness/simulation/quotas/workload.js';
import { SimulationFailure, describeFailure, simulate } from '../../../robustness/simulation/run.js';
import { QUEUE_CASES } from '../../../robustness/simulation/queues/workload.js';
import { isFullMatrix } from '../../matrix.js';

/** `npm run simulate -- --workload NAME` tries further ones. */
const SEEDS_MIN = isFullMatrix ? { queues: 5, jobs: 5, quotas: 2 } : { queues: 2, jobs: 2, quotas: 1 };
/** Every change of the product gives a seed another run, so a rare case may take more of them. */
const SEEDS_MAX = 60;

const simulateSeeds = test.macro(async (t, workload: keyof typeof SEEDS_MIN, wanted: readonly string[]) => {
  const reached = new Set<string>();
  const missing = () => wanted.filter((name) => !reached.has(name));
  for (let seed = 1; seed <= (missing().length > 0 ? SEEDS_MAX : SEEDS_MIN[workload]); seed += 1) {
    try {
      const { cases } = await simulate({ seed, workload });
      for (const name of cases.keys()) reached.add(name);
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(error, 200));
    }
  }
  t.deepEqual(missing(), [], 'the runs must reach every case');
});

test.serial('every job moves its money exactly once, under faults', simulateSeeds, 'queues', QUEUE_CASES);
test.serial('no write exceeds a quota, under faults', simulateSeeds, 'quotas', QUOTA_CASES);
test.serial('a queue agrees with its model, under faults', simulateSeeds, 'jobs', MODEL_CASES);

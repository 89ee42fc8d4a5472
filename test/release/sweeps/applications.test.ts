/** The examples as long-lived applications in the simulator, on many seeds. */

import test from 'ava';
import { runApplications } from '../../robustness/simulation/applications/run.js';

const SEEDS = 200;

for (let seed = 1; seed <= SEEDS; seed += 1)
  test.serial(`the examples recover without a restart, seed ${seed}`, async (t) => {
    await t.notThrowsAsync(runApplications(seed));
  });

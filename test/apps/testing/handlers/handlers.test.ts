import { simulateCluster } from '../../../../apps/testing/index.js';
import { bySize, longTest } from '../../../support/size.js';
import { simulateTrial } from './simulated.js';

longTest(
  'generated handlers keep their ways and limits, and end, through kills, closes and cancels',
  async (t) => {
    for (let seed = 0; seed < bySize({ short: 1, long: 3 }); seed += 1)
      t.deepEqual(await simulateTrial(simulateCluster, seed), []);
  },
);

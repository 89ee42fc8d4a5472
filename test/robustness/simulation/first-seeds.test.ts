import test from 'ava';
import { bySize, longTest } from '../../support/size.js';
import { SimulationFailure, describeFailure, simulate } from './run.js';
import { testSeeds } from './search/test-seeds.js';

// `test/release/sweeps/` has further seeds.
testSeeds(1, bySize({ short: 3, long: 10 }));

test.serial('programs that use many features at once get what they were promised', async (t) => {
  let acknowledged = 0;
  // Seed 9 draws many features for a short run on one node, so it is cheap.
  for (const seed of bySize({ short: [9], long: [1, 2, 3, 4, 5, 6, 9] })) {
    try {
      acknowledged += (await simulate({ seed, workload: 'swarm' })).acknowledged;
    } catch (error) {
      if (!(error instanceof SimulationFailure)) throw error;
      t.fail(describeFailure(error, 200));
    }
  }
  t.true(acknowledged > bySize({ short: 30, long: 100 }), `${acknowledged} calls were acknowledged`);
});

longTest.serial(
  'a seed of the swarm gives the same run again, and leaves the real clock in place',
  async (t) => {
    const real = [Date.now, Math.random, setTimeout];
    const first = await simulate({ seed: 6, workload: 'swarm' });
    t.deepEqual(await simulate({ seed: 6, workload: 'swarm' }), first);
    t.deepEqual([Date.now, Math.random, setTimeout], real);
  },
);

longTest('the same seed gives the same run, another seed a different one', async (t) => {
  const first = await simulate({ seed: 42 });
  t.deepEqual(await simulate({ seed: 42 }), first);
  t.not((await simulate({ seed: 43 })).digest, first.digest);
});

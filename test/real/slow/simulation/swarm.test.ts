import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { SimulationFailure, describeFailure, simulate } from '../../../robustness/simulation/run.js';
import { ACTORS } from '../../../robustness/simulation/swarm/actors/actors.js';
import { Plan, findSeed } from '../../../robustness/simulation/swarm/plan.js';

/** Every change of the product gives a seed another run, so a rare case may take several. */
const SEEDS_MAX = 60;

for (const { name, cases } of ACTORS) {
  if (cases === undefined) continue;
  // Without the other actors, which would only add to the cost. `npm run simulate` combines them.
  test.serial(`the actor ${name} passes under faults, and reaches each of its cases`, async (t) => {
    const missing = new Set(cases);
    const wanted = [name, 'users'];
    for (let [count, seed] = [0, 0]; count < SEEDS_MAX && missing.size > 0; count += 1) {
      seed = findSeed(wanted, seed + 1);
      const without = [...new Plan(seed).features.keys()].filter((feature) => !wanted.includes(feature));
      try {
        for (const reached of (await simulate({ seed, workload: 'swarm', without })).cases.keys())
          missing.delete(reached);
      } catch (error) {
        if (!(error instanceof SimulationFailure)) throw error;
        t.fail(describeFailure(error, 200));
      }
    }
    t.deepEqual([...missing], [], 'the runs must reach every case');
  });
}

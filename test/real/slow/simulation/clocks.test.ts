import '../../../robustness/simulation/v8-flags.js';
import test from 'ava';
import { simulate } from '../../../robustness/simulation/run.js';
import { LAYOUTS } from '../../../robustness/simulation/clocks/run.js';

// `npm run simulate -- --workload clocks` tries further seeds.
for (const [seed, { nodes, wrong }] of LAYOUTS.entries())
  test.serial(`durations, dates and schedules hold with ${wrong} wrong clocks of ${nodes}`, async (t) => {
    const { acknowledged } = await simulate({ seed, workload: 'clocks' });
    t.true(acknowledged > 100, `${acknowledged}`);
  });

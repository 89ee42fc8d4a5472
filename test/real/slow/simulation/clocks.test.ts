import '../../../simulation/v8-flags.js';
import test from 'ava';
import { simulate } from '../../../simulation/run.js';
import { LAYOUTS } from '../../../simulation/clocks/run.js';

// `npm run simulate -- --workload clocks` tries further seeds.
for (const [seed, { nodes, wrong }] of LAYOUTS.entries())
  test.serial(`durations, dates and schedules hold with ${wrong} wrong clocks of ${nodes}`, async (t) => {
    const { acknowledged } = await simulate({ seed, workload: 'clocks' });
    t.true(acknowledged > 100, `${acknowledged}`);
  });

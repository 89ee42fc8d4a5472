/** The simulator finds some mutants, and none where there is no fault. */

import test from 'ava';
import { LIFECYCLE_MUTANTS } from '../../robustness/simulation/mutants/lifecycle.js';
import { MUTANTS } from '../../robustness/simulation/mutants/mutants.js';
import { search } from '../../robustness/simulation/mutants/search.js';

/** Found with the first seeds. The whole list takes minutes: `npm run simulate -- --mutants`. */
const QUICK = [
  'own-disk-counted-early',
  'read-ahead-of-applied',
  'candidate-forgets-votes',
  'slow-leader-always-leaves',
  ...LIFECYCLE_MUTANTS.map(({ name }) => name),
];

for (const name of QUICK) {
  test(`${name} is found within 100 runs`, async (t) => {
    const mutant = MUTANTS.find((one) => one.name === name);
    if (mutant === undefined) throw new Error(`there is no mutant ${name}`);
    const { seed, message } = await search(mutant, { runsMax: 100 });
    t.not(seed, undefined, message);
    t.regex(message, /^seed \d+: /);
  });
}

test('a mutant without a fault is not found', async (t) => {
  const [first] = MUTANTS;
  if (first === undefined) throw new Error('there are mutants');
  const { seed } = await search({ ...first, replacement: first.original }, { runsMax: 2 });
  t.is(seed, undefined);
});

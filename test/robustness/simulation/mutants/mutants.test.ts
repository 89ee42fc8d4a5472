import test from 'ava';
import { REVERT_MUTANTS } from './plans.js';
import { RARE_MUTANTS } from './rare.js';
import { MUTANTS } from './mutants.js';
import { outOfDate } from './mutated-copy.js';
import { search } from './search.js';

test('the text of every mutant occurs in the product', (t) => {
  t.deepEqual(outOfDate([...MUTANTS, ...RARE_MUTANTS, ...REVERT_MUTANTS]), []);
  t.is(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
});

test('a mutant with a missing text is refused', async (t) => {
  const [first] = MUTANTS;
  if (first === undefined) throw new Error('there are mutants');
  await t.throwsAsync(search({ ...first, original: 'no such text' }), { message: /is out of date/ });
});

/** The model of `kv revert --prefix` finds no fault in many seeds, but each one that is planted. */

import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { checkReverts } from '../../apps/cli/config/revert-model.js';
import { REVERT_MUTANTS } from '../../robustness/simulation/mutants/plans.js';
import { copyWith } from '../../robustness/simulation/mutants/mutated-copy.js';

const SEEDS = 60;
const SWEEP_MS_MAX = 600_000;

test.serial('reverts of a prefix agree with their model', async (t) => {
  t.timeout(SWEEP_MS_MAX);
  const counts = await checkReverts(t, SEEDS);
  t.log(counts);
  t.true(counts.planned > SEEDS);
});

for (const mutant of REVERT_MUTANTS) {
  test.serial(`the model of reverts finds the mutant ${mutant.name}`, async (t) => {
    t.timeout(SWEEP_MS_MAX);
    const copy = copyWith(mutant);
    t.teardown(() => copy.remove());
    const { href } = pathToFileURL(path.join(copy.root, 'test/apps/cli/config/revert-model.js'));
    const mutated = (await import(href)) as { checkReverts: typeof checkReverts };
    const { message } = await t.throwsAsync(mutated.checkReverts(t, SEEDS), { message: /has a wrong plan/ });
    t.log(message.split('\n')[0]);
  });
}

/** `SEED=1000 SEEDS=5000` searches further. */

import test from 'ava';
import { bySize, longTest } from '../../support/size.js';
import { checkSeed, FAULTS } from './generator.js';

const FIRST = Number(process.env['SEED'] ?? 1);
const COUNT = Number(process.env['SEEDS'] ?? bySize({ short: 2, long: 8 }));

test('no write reaches another cluster, or is applied by two', async (t) => {
  for (let seed = FIRST; seed < FIRST + COUNT; seed += 1)
    await t.notThrowsAsync(checkSeed(seed), `seed ${seed}`);
});

for (const fault of FAULTS)
  longTest(`the generator notices if ${fault}`, async (t) => {
    const search = async () => {
      for (let seed = 1; seed <= 100; seed += 1)
        await checkSeed(seed, fault).catch((error: unknown) => {
          // It must find the harm to data, and not only a call that fails.
          if (!String(error).includes('has not followed')) throw error;
        });
    };
    await t.throwsAsync(search, { message: /^a write/ });
  });

/** `SEED=100 RETENTION_SEEDS=500` searches further. */

import test from 'ava';
import { bySize } from '../../support/size.js';
import { runRetention } from './retention-generator.js';

const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['RETENTION_SEEDS'] ?? bySize({ short: 1, long: 2 }));
const DAYS = bySize({ short: 30, long: 90 });

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1)
  test.serial(`retention keeps neither less nor more than it promises, seed ${seed}`, async (t) => {
    t.true((await runRetention(seed, DAYS)) > 0);
  });

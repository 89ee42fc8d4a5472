import test from 'ava';
import { thinOut } from '../../support/size.js';
import { simulate } from './run.js';

for (const seed of thinOut([1, 2, 3], 3))
  test(`a thrifty leader uses its spares in time, with seed ${seed}`, async (t) => {
    t.true((await simulate({ seed, workload: 'thrifty' })).acknowledged > 0);
  });

import test from 'ava';
import { simulate } from './run.js';
import { testSeeds } from './search/test-seeds.js';

// `test/real/sweeps/` has further seeds.
testSeeds(1, 10);

test('the same seed gives the same run, another seed a different one', async (t) => {
  const first = await simulate({ seed: 42 });
  t.deepEqual(await simulate({ seed: 42 }), first);
  t.not((await simulate({ seed: 43 })).digest, first.digest);
});

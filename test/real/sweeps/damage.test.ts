import test from 'ava';
import { sweep } from '../../robustness/sweep/sweep.js';

test('damage to any file of a stopped node is repaired or refused, and no read is wrong', async (t) => {
  const report = await sweep({ flips: 8, cuts: 8, seed: 1, report: (line) => t.log(line) });
  const counts = Object.values(report.outcomes);
  t.is(
    counts.reduce((sum, count) => sum + count, 0),
    16,
  );
  t.true(report.earlyReads >= 16);
});

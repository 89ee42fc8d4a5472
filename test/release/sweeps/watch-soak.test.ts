import test from 'ava';
import { soakWatches } from '../../robustness/soak/watch-soak.js';

test('watches during kills, restarts, pauses and partitions: no gaps, duplicates or reordering', async (t) => {
  const { faults, acknowledged, events, comparedWithLog } = await soakWatches(12, 1);
  t.true(Object.keys(faults).length >= 3, JSON.stringify(faults));
  t.true(acknowledged > 50);
  t.true(events >= acknowledged);
  t.true(comparedWithLog > 50);
});

import test from 'ava';
import { RecentSyncs } from '../../../server/metrics/recent-syncs.js';

test('the sync time follows the disk, on a quiet node and on a busy one', (t) => {
  const syncs = new RecentSyncs();
  t.is(syncs.summarize(), undefined);
  for (const endMs of [1, 2, 10]) syncs.record(0, endMs);
  t.deepEqual(syncs.summarize(), { medianMs: 2, maxMs: 10 });
  syncs.record(70_000, 70_150);
  t.deepEqual(syncs.summarize(), { medianMs: 150, maxMs: 150 });
  for (let startMs = 71_000; startMs < 71_100; startMs += 1) syncs.record(startMs, startMs + 1);
  t.deepEqual(syncs.summarize(), { medianMs: 1, maxMs: 1 });
});

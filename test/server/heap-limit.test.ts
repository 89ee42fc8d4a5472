import { getHeapStatistics } from 'node:v8';
import test from 'ava';
import { readHeapLimitBytes } from '../../server/common/heap-limit.js';

test('the heap limit is the last one that a flag gives, without the young generation', (t) => {
  t.is(readHeapLimitBytes('--max-old-space-size=100'), 100 * 2 ** 20);
  t.is(readHeapLimitBytes('--max-old-space-size=100 --max_old_space_size=120'), 120 * 2 ** 20);
  for (const flags of ['', '--max-old-space-size=0', '--max-old-space-size=99999999'])
    t.is(readHeapLimitBytes(flags), getHeapStatistics().heap_size_limit);
});

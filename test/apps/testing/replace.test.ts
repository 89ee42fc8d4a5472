/** `replace` of a running job through the SDK. */

import test from 'ava';
import { setUp } from './simulated-queue.js';

const REPLACE = { id: 'a', replace: true, keepResultMs: '1h' } as const;

test('a value that replaces a running job runs afterwards, and its caller gets its result', async (t) => {
  const { cluster, queue, work, runUntil } = setUp(1);
  const [first, last] = ['1'.repeat(2000), '3'.repeat(2000)];
  const runs: unknown[] = [];
  work(
    async ({ value }) => {
      runs.push(value);
      await cluster.sleep(1000);
      return runs.length;
    },
    { concurrency: 2 },
  );
  await cluster.until(() => queue.enqueue(first, REPLACE));
  await runUntil(() => runs.length === 1);
  for (const value of ['2', last])
    t.like(await cluster.until(() => queue.enqueue(value, REPLACE)), { duplicate: false, replaced: true });
  t.is(await cluster.until(() => queue.result('a')), 2);
  t.deepEqual(runs, [first, last]);
  t.like(await cluster.until(() => queue.get('a')), { value: last });
});

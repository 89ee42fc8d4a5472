import test from 'ava';
import fc from 'fast-check';
import { READY_HEADS_MAX, READY_HEAD_ROWS_MAX, ReadyHeads } from '../../../kv/queues/cache/ready-heads.js';
import { TestQueue, job } from './test-queue.js';

const anyRound = fc.record({
  added: fc.constantFrom(1, 3, READY_HEAD_ROWS_MAX + 1),
  priority: fc.nat(1),
  claimed: fc.constantFrom(1, 2, 100, READY_HEAD_ROWS_MAX + 2),
  action: fc.constantFrom('complete', 'release' as const),
});

test('claims get the same jobs with and without cached heads, also from longer lists', (t) => {
  fc.assert(
    fc.property(fc.array(anyRound, { minLength: 8, maxLength: 12 }), (rounds) => {
      const [cached, plain] = [true, false].map((usesCaches) => {
        const queue = new TestQueue();
        queue.machine.usesCaches = usesCaches;
        return rounds.map(({ added, priority, claimed, action }) => {
          queue.enqueue(...Array.from({ length: added }, () => job('', { priority })));
          const jobs = queue.claim(claimed);
          queue.settle(...jobs.map(({ id, claim }) => ({ action, id, claim })));
          return jobs.map(({ id }) => id).join();
        });
      });
      t.deepEqual(cached, plain);
    }),
    { numRuns: 8, seed: 1 },
  );
});

test('the heads are bounded in length and in number', (t) => {
  const heads = new ReadyHeads();
  for (let at = 0; at <= READY_HEAD_ROWS_MAX; at += 1) heads.add('a', { row: `a${1000 + at}`, id: '' }, at);
  t.is(heads.find('a', READY_HEAD_ROWS_MAX)?.[0]?.row, 'a1000');
  t.is(heads.find('a', READY_HEAD_ROWS_MAX + 1), undefined);
  for (let at = 0; at < READY_HEADS_MAX; at += 1) heads.add(`b${at}`, { row: `b${at}/`, id: '' }, 0);
  t.deepEqual([heads.find('a', 1), heads.find('b0', 1)], [undefined, [{ row: 'b0/', id: '' }]]);
});

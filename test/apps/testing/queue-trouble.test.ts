import test from 'ava';
import { findTroubles, isFailing } from '../../../api/queue-trouble.js';
import { setUp } from './simulated-queue.js';
import { longTest } from '../../support/size.js';

longTest('a queue is failing while its jobs back off, until one completes or none is left', async (t) => {
  const { cluster, queue, work, stats } = setUp(1);
  const add = (value: string, id: string) => queue.enqueue(value, { id, backoffMs: '1h' });
  const ids = Array.from({ length: 12 }, (_, at) => String(at));
  const readTroublesAfter = async (time: string) => {
    await cluster.skip(time);
    return findTroubles(await stats());
  };
  work(({ value }) => (value === 'bad' ? Promise.reject(new Error('no')) : undefined));
  await cluster.until(() => Promise.all(ids.map((id) => add('bad', id))));
  t.deepEqual(await readTroublesAfter('20m'), ['failing']);
  await cluster.until(() => add('good', 'good'));
  t.deepEqual(await readTroublesAfter('1m'), []);
  t.deepEqual(await readTroublesAfter('40m'), ['failing']);
  t.deepEqual(await readTroublesAfter('1d'), ['dead jobs']);
});

test('only the latest attempts tell whether a queue is failing', (t) => {
  const judge = (...minutes: [completed: number, failed: number][]) =>
    isFailing(minutes.map(([completed, failed], at) => ({ at, completed, failed })));
  t.true(judge([1e6, 0], [2, 30]));
  t.true(judge([0, 9], [0, 1]));
  t.false(judge([0, 1e6], [30, 2]));
  t.false(judge([500, 0], [0, 1]));
  t.false(judge([0, 3]));
});

/** An upsert of a job scheduler whose job has been promoted. */

import { Queue } from 'bullmq';
import { bullmqBackend } from '../../../client/adapters/bullmq.js';
import { longTest } from '../../support/size.js';
import { simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

simulate('an upsert leaves the job that waits in a paused queue', async (t, { queue }) => {
  await queue.pause();
  await (await queue.upsertJobScheduler('s', { pattern: '0 0 1 1 *' })).promote();
  await queue.upsertJobScheduler('s', { pattern: '0 0 1 7 *' });
  t.like(await queue.getJobCounts(), { waiting: 1, delayed: 1 });
});

simulateLong('an upsert does not repeat a time whose job was promoted', async (t, { queue, take }) => {
  const upsert = () => queue.upsertJobScheduler('leap', { pattern: '0 0 29 2 *' });
  await (await upsert()).promote();
  await take();
  const [next] = await queue.getDelayed();
  t.is((await upsert()).id, next!.id);
  t.like(await queue.getJobCounts(), { active: 1, delayed: 1 });
});

simulate('with repeatPromotedJobs it does, and the scheduler goes on', async (t, one) => {
  const queue = new Queue('mail', { connection: {} }, bullmqBackend(one.kv, { repeatPromotedJobs: true }));
  const upsert = (data: object, by = queue) =>
    by.upsertJobScheduler('leap', { pattern: '0 0 29 2 *' }, { data });
  const readNext = async () => (await queue.getJobScheduler('leap'))?.next;
  const first = await upsert({ version: 1 });
  const due = await readNext();
  await first.promote();
  const running = (await one.take())!;
  const later = await readNext();
  await upsert({ version: 2 });
  // A queue without the option leaves that time, too.
  await upsert({ version: 3 }, one.queue);
  t.is(await readNext(), due);
  await running.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJobCounts(), { completed: 1, delayed: 1 });
  await queue.promoteJobs();
  t.like(await one.take(), { data: { version: 3 } });
  t.is(await readNext(), later);
  t.like(await queue.getDelayed(), [{ id: `repeat:leap:${later}` }]);
});

simulateLong(
  'with repeatPromotedJobs, a scheduler passes all the times that were promoted',
  async (t, one) => {
    const queue = new Queue('mail', { connection: {} }, bullmqBackend(one.kv, { repeatPromotedJobs: true }));
    const upsert = () => queue.upsertJobScheduler('leap', { pattern: '0 0 29 2 *' });
    const runThree = async () => {
      const times: unknown[] = [];
      while (times.length < 3) {
        times.push((await queue.getJobScheduler('leap'))?.next);
        await queue.promoteJobs();
        await (await one.take())!.moveToCompleted(1, TOKEN, false);
      }
      return times;
    };
    await upsert();
    const times = await runThree();
    await upsert();
    t.deepEqual(await runThree(), times);
    t.like(await queue.getJobCounts(), { completed: 6, delayed: 1 });
  },
);

simulate('an unknown or invalid option of the backend throws', (t, { kv }) => {
  t.throws(() => bullmqBackend(kv, { prefix: 'app' } as never), { message: /prefix/ });
  t.throws(() => bullmqBackend(kv, { repeatPromotedJobs: 'false' } as never), { message: /true or false/ });
  return Promise.resolve();
});

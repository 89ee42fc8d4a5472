/** Arguments that JavaScript passes in spite of their types, and that Redis takes. */

import { longTest } from '../../support/size.js';
import { simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

const text = (value: number) => String(value) as unknown as number;

simulateLong('an interval may be text', async (t, { queue, take }) => {
  const first = await queue.upsertJobScheduler('tick', { every: text(3_600_000) });
  await take();
  const [next] = await queue.getJobSchedulers();
  t.is(next!.next, Number(first.id!.split(':')[2]) + 3_600_000);
});

simulateLong('a delay may be text, or longer than a time to live', async (t, { queue }) => {
  const delays = [Number.MAX_SAFE_INTEGER, 4e12, text(7_200_000), 3_600_000.5, Infinity];
  for (const [at, delay] of delays.entries()) await queue.add(String(at), {}, { delay });
  t.deepEqual(
    (await queue.getDelayed()).map(({ name }) => name),
    ['3', '2', '1', '0', '4'],
  );
});

simulate('the numbers of a retention, a log and a deduplication may be text', async (t, { queue, take }) => {
  const options = { removeOnComplete: { count: text(0) }, keepLogs: text(1) };
  await queue.add('job', {}, { ...options, deduplication: { id: 'one', ttl: text(60_000) } });
  const job = (await take())!;
  t.deepEqual([await job.log('first'), await job.log('second')], [1, 1]);
  await job.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJobCounts(), { completed: 0 });
});

simulateLong('null is no option', async (t, { queue, take }) => {
  const names = ['delay', 'priority', 'removeOnComplete', 'deduplication', 'keepLogs', 'jobId', 'parent'];
  await queue.add('job', {}, Object.fromEntries(names.map((name) => [name, null])));
  await (await take())!.moveToCompleted(1, TOKEN, false);
  t.like(await queue.getJobCounts(), { completed: 1 });
});

simulateLong('priorities go up to 2,097,151', async (t, { queue, engine, take }) => {
  const priorities = [2 ** 21 - 1, 1001, 100, 70_000, 1000, 1];
  for (const priority of priorities) await queue.add('job', {}, { priority, jobId: `p${priority}` });
  t.like(await engine.get('p70000'), { priority: -70_000 });
  for (const priority of priorities.toSorted((a, b) => a - b)) t.is((await take())!.priority, priority);
});

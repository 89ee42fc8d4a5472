/** Errors and results that are too long for one key. */

import { once } from 'node:events';
import { longTest } from '../../support/size.js';
import { createFlow, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

/** Its quotes are escaped again at each level of JSON. */
const createResult = (kilobytes: number) => Array.from({ length: kilobytes * 100 }, () => ({ a: 'b' }));

simulate('an error of 600 kB is stored and reported whole', async (t, { queue, take, listen }) => {
  const { id } = await queue.add('job', {});
  const error = new Error('é'.repeat(300_000));
  await (await take())!.moveToFailed(error, TOKEN);
  const { failedReason, stacktrace } = (await queue.getJob(id!))!;
  t.true(failedReason === error.message && stacktrace![0] === error.stack);
  const listener = listen('0-0');
  const [event] = (await once(listener, 'failed')) as [{ failedReason: string }];
  t.true(event.failedReason === error.message);
  await listener.close();
});

simulateLong('ten errors of 120 kB are all kept, and go with their job', async (t, { kv, queue, take }) => {
  const job = await queue.add('job', {}, { attempts: 10 });
  const errors = Array.from({ length: 10 }, (_, at) => new Error(String(at).repeat(120_000)));
  for (const error of errors) await (await take())!.moveToFailed(error, TOKEN);
  t.is(await job.getState(), 'failed');
  t.true(String((await queue.getJob(job.id!))!.stacktrace) === String(errors.map(({ stack }) => stack)));
  await job.remove();
  t.is(await kv.count({ prefix: 'bullmq/bull/queues/mail/adapter/part/' }), 0);
});

simulateLong(
  'a result of 760 kB reaches getters, listeners and the parent',
  async (t, { kv, queue, flows, take, listen }) => {
    const result = createResult(76 * 10);
    const isWhole = (value: unknown) => JSON.stringify(value) === JSON.stringify(result);
    await flows.add(createFlow('parent', 1));
    await (await take())!.moveToCompleted(result, TOKEN, false);
    const child = (await queue.getJob('parent-0'))!;
    const listener = listen('0-0');
    const [event] = (await once(listener, 'completed')) as [{ returnvalue: unknown }];
    const values = [event.returnvalue, child.returnvalue, await child.waitUntilFinished(listener)];
    await child.remove();
    const parent = (await queue.getJob('parent'))!;
    values.push(...Object.values<unknown>(await parent.getChildrenValues()));
    values.push(...Object.values<unknown>((await parent.getDependencies()).processed!));
    t.deepEqual(values.map(isWhole), [true, true, true, true, true]);
    await parent.remove();
    t.is(await kv.count({ prefix: 'bullmq/bull/queues/mail/adapter/part/' }), 0);
    await listener.close();
  },
);

simulateLong('a job whose progress fills its key still ends', async (t, { queue, take }) => {
  const { id } = await queue.add('job', {});
  const job = (await take())!;
  const progress = { text: 'x'.repeat(2 ** 20 - 900) };
  await job.updateProgress(progress);
  await job.moveToCompleted('y'.repeat(900), TOKEN, false);
  t.true(JSON.stringify((await queue.getJob(id!))!.progress) === JSON.stringify(progress));
});

simulateLong('beyond a request, an error is cut, and a result fails for good', async (t, { queue, take }) => {
  const huge = 'x'.repeat(9 * 2 ** 20);
  const { id } = await queue.add('job', {}, { attempts: 5 });
  await (await take())!.moveToFailed(new Error(huge), TOKEN);
  const job = (await take())!;
  t.regex(job.failedReason, /^x{1000,10000}$/);
  const error = await t.throwsAsync(job.moveToCompleted(huge, TOKEN, false), { code: 'too-large' });
  await job.moveToFailed(error, TOKEN);
  t.is(await job.getState(), 'failed');
  t.regex((await queue.getJob(id!))!.failedReason, /result .* too large/);
});

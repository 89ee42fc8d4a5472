/** What a run holds while it waits, when its worker closes, and after its timeout. */

import test from 'ava';
import type { Job } from 'quorumkv-client';
import { LOANS_MAX } from '../../../client/operations/queues/worker/slots.js';
import { longTest } from '../../support/size.js';
import { never, setUp, setUpJob } from './simulated-queue.js';

/** After the first approval, the worker can't see whether that branch has ended. */
const awaitApprovals = (job: Job, approve: (who: string) => unknown = () => undefined) =>
  Promise.all(
    ['anna', 'ben'].map(async (who) => {
      await job.receive(who);
      await job.step(`thank ${who}`, () => approve(who));
    }),
  );

test('a job in doubt lends out its slot, and waits for one before it goes on', async (t) => {
  const { cluster, log, errors, enqueue, work, send, get } = await setUpJob();
  await send('anna');
  work(async (job) => {
    job.defer(() => log.push(`released ${job.id}`));
    if (job.id === 'a') return awaitApprovals(job, (who) => log.push(who));
    log.push(job.id);
    return cluster.sleep(3000);
  });
  await enqueue('b', 'c');
  await cluster.run(500);
  t.deepEqual([log, (await get())?.state], [['anna', 'b'], 'active']);
  await send('ben');
  await cluster.run(4000);
  t.deepEqual([log, errors], [['anna', 'b', 'released b', 'ben', 'released a', 'c'], []]);
});

longTest('with idleMs, a job keeps its slot', async (t) => {
  const { cluster, log, enqueue, work, send } = await setUpJob();
  await send('anna');
  work((job) => (job.id === 'a' ? awaitApprovals(job) : log.push(job.id)), { idleMs: '2s' });
  await enqueue('b');
  await cluster.run(1500);
  t.deepEqual(log, []);
  await cluster.run(1000);
  t.deepEqual(log, ['b']);
});

longTest('a job that gets no slot back releases what the holder of its slot waits for', async (t) => {
  const { cluster, kv, log, errors, enqueue, work, send } = await setUpJob();
  await send('anna');
  work(async (job) => {
    const lock = await kv.lock('printer', { waitMs: '1h' });
    job.defer(() => lock.release());
    if (job.id === 'a') await awaitApprovals(job);
    log.push(`${job.id} in attempt ${job.attempt}`);
  });
  await enqueue('b');
  await cluster.run(500);
  await send('ben');
  await cluster.run(61_000);
  t.deepEqual([log, errors], [['b in attempt 1', 'a in attempt 1'], []]);
});

longTest('a job that gets no slot for its step releases what it has deferred', async (t) => {
  const { cluster, kv, log, errors, enqueue, work, note } = await setUpJob();
  const print = async (job: Job) => {
    const lock = await kv.lock('printer', { waitMs: '1h' });
    job.defer(() => lock.release());
    await cluster.sleep(100);
    await note(job, `print ${job.id}`);
  };
  await enqueue('b');
  work((job) => (job.id === 'a' ? Promise.all([job.receive('answer'), print(job)]) : print(job)));
  await cluster.run(62_000);
  t.deepEqual([log, errors], [['print b', 'print a'], []]);
});

longTest('a job with plain work beside a wait gets on, though long jobs keep taking its slot', async (t) => {
  const { cluster, log, enqueue, work, note } = await setUpJob();
  await enqueue('b', 'c', 'd');
  work(async (job) => {
    if (job.id !== 'a') return cluster.sleep(61_000);
    return Promise.all([job.receive('answer'), cluster.sleep(100).then(() => note(job, 'ask'))]);
  });
  await cluster.run(63_000);
  t.deepEqual(log, ['ask']);
});

longTest('the time in doubt does not make a later step reach runTimeoutMs', async (t) => {
  const { cluster, queue, errors, work } = setUp(1);
  await cluster.until(() => queue.enqueue('', { id: 'a', runTimeoutMs: '10s' }));
  await cluster.until(() => queue.send('a', 'anna'));
  work((job) => awaitApprovals(job, (who) => who === 'ben' && cluster.sleep(6000)));
  await cluster.run(6000);
  await cluster.until(() => queue.send('a', 'ben'));
  await cluster.run(8000);
  t.deepEqual([errors, (await cluster.until(() => queue.get('a')))?.state], [[], 'completed']);
});

longTest(
  'a worker keeps a bounded number of jobs in doubt, and the others wait in the cluster',
  async (t) => {
    const { cluster, enqueue, work, stats } = setUp(1);
    await enqueue(...Array.from({ length: LOANS_MAX + 3 }, (_, at) => String(at)));
    work((job) => Promise.all([job.receive('answer'), never()]), { concurrency: 100 });
    await cluster.run(900);
    t.like(await stats(), { waiting: 0, active: LOANS_MAX, delayed: 3 });
  },
);

longTest('a job that waits for a dropped step holds up no other', async (t) => {
  const { cluster, log, enqueue, work, note, send } = await setUpJob();
  const old = work(async (job) => {
    await cluster.sleep(10);
    await note(job, 'dropped');
    await job.receive('go');
  });
  await cluster.run(500);
  await cluster.until(() => old.close());
  await send('go');
  await enqueue('b');
  work((job) => (job.id === 'a' ? job.receive('go') : log.push(job.id)));
  await cluster.run(500);
  t.deepEqual(log, ['dropped', 'b']);
});

longTest('a close does not wait for a job that has been in doubt for some seconds', async (t) => {
  const { cluster, log, work, send, get } = await setUpJob();
  await send('anna');
  const worker = work((job) => awaitApprovals(job).catch(() => log.push('caught')));
  await cluster.run(5500);
  const startMs = cluster.nowMs;
  await cluster.until(() => worker.close());
  t.deepEqual([cluster.nowMs - startMs < 500, log, (await get())?.state], [true, [], 'delayed']);
});

for (const [timeoutMs, stepMs, state, steps] of [
  [undefined, 1000, 'completed', ['first', 'second']],
  [undefined, 6000, 'completed', ['first', 'second']],
  [10_000, 1000, 'completed', ['first', 'second']],
  [10_000, 6000, 'waiting', ['first']],
] as const)
  longTest(
    `a close with the limit ${timeoutMs} during a step of ${stepMs} ms releases the lock`,
    async (t) => {
      const { cluster, kv, log, errors, work, get } = await setUpJob();
      const worker = work(async (job) => {
        const lock = await kv.lock('account');
        job.defer(() => lock.release());
        for (const name of ['first', 'second'])
          await job.step(name, () => (log.push(name), cluster.sleep(stepMs)));
      });
      await cluster.run(500);
      await cluster.until(() => worker.close({ timeoutMs }));
      t.false(await cluster.until(() => kv.has('account')));
      t.deepEqual([log, errors], [steps, []]);
      t.like(await get(), { state, attempt: state === 'completed' ? 1 : 0 });
    },
  );

for (const limit of ['group', 'concurrency'])
  // The claim is renewed every 2 s, which must not end it just at a timeout of 2 s or 4 s.
  for (const runTimeoutMs of limit === 'group' ? [500, 1990, 2000, 4000] : [500])
    longTest(
      `a job that times out after ${runTimeoutMs} ms keeps its ${limit} until its handler or its claim has ended`,
      async (t) => {
        const { cluster, queue, errors, work, runUntil } = setUp(1);
        const options = { runTimeoutMs, maxAttempts: 1, group: limit === 'group' ? 'g' : undefined };
        await cluster.until(async () => {
          if (limit === 'concurrency') await queue.configure({ concurrency: 1 });
          for (const id of ['slow', 'hangs', 'last']) await queue.enqueue('', { id, ...options });
        });
        const log: string[] = [];
        work(
          async ({ id }) => {
            log.push(id);
            if (id === 'last') return;
            await (id === 'hangs' ? never() : cluster.sleep(runTimeoutMs + 1500));
            log.push('ended');
          },
          { concurrency: 3, ttlMs: '6s' },
        );
        await runUntil(() => log.includes('last'));
        t.deepEqual([log, errors.length], [['slow', 'ended', 'hangs', 'last'], 2]);
        for (const id of ['slow', 'hangs'])
          t.like(await cluster.until(() => queue.get(id)), { state: 'dead', error: errors[0] });
      },
    );

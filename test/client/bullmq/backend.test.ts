/** What a comparison with Valkey can't show: the engine below BullMQ, limits and outages. */

import { once } from 'node:events';
import { ConnectionClosedError, Job, type JobJson } from 'bullmq';
import { Store } from '../../../client/adapters/bullmq/store/store.js';
import { longTest } from '../../support/size.js';
import { createFlow, createInstance, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

simulate('a job of a busy queue takes three commits, and leaves no key', async (t, { kv }, cluster) => {
  const { worker, queue, take } = createInstance(kv, { concurrency: 2 });
  const JOBS = 10;
  const add = () => queue.add('job', {}, { removeOnComplete: true });
  const measure = async () => [Number((await kv.set('mark', '')).revision), await kv.count()] as const;
  await Promise.all([add(), add(), add()]);
  let job = (await take())!;
  // The job that was claimed for the second slot goes back.
  await cluster.sleep(100);
  const [revision, keys] = await measure();
  for (let count = 0; count < JOBS; count += 1) {
    await add();
    const [next] = (await job.moveToCompleted(1, TOKEN, true)) as [JobJson];
    job = Job.fromJSON(worker, next);
  }
  t.deepEqual(await measure(), [revision + 3 * JOBS + 1, keys]);
});

simulate(
  'a failed job is dead in the engine, where an operator can retry it',
  async (t, { queue, engine, take }) => {
    const { id } = await queue.add('greet', { to: 'Ada' });
    await (await take())!.moveToFailed(new Error('no route'), TOKEN);
    const dead = (await engine.get(id!))!;
    t.like(dead, { state: 'dead', error: 'no route' });
    t.like(JSON.parse(dead.value!), { name: 'greet', data: { to: 'Ada' } });
    await engine.retry(id!);
    await (await take())!.moveToCompleted(1, TOKEN, false);
    t.like(await queue.getJobCounts(), { completed: 1, failed: 0 });
  },
);

simulate(
  'a job that an operator cancels fails, and a foreign one is dead',
  async (t, { queue, worker, engine, take }) => {
    const { id } = await queue.add('job', {});
    await engine.cancel(id!);
    await engine.enqueue('', { id: 'foreign' });
    t.is(await take(), undefined);
    await worker.getBackend().moveStalledJobsToWait();
    t.regex((await queue.getJob(id!))!.failedReason, /cancelled/);
    t.regex((await engine.get('foreign'))!.error!, /belongs to BullMQ/);
  },
);

simulateLong('what is not supported throws, and fails no other call', async (t, { queue }) => {
  await Promise.all([
    t.throwsAsync(queue.add('job', {}, { priority: -1 }), { message: /from 0 to 2097151/ }),
    t.throwsAsync(queue.setGlobalConcurrency(0), { message: /concurrency/ }),
    t.throwsAsync(
      queue.addBulk([{ name: 'job', data: {}, opts: { parent: { id: 'none', queue: 'bull:mail' } } }]),
      { message: /Missing key for parent/ },
    ),
    t.throwsAsync(queue.trimEvents(1), { message: /does not support trimEvents/ }),
    queue.add('job', {}),
    t.throwsAsync(queue.add('job', 'x'.repeat(2 ** 20)), {
      code: 'too-large',
      message: /^bull\/queues\/mail\/adapter\/data\/\d+: .*valueBytes.*store a reference$/,
    }),
    queue.add('job', {}),
  ]);
  t.is(await queue.count(), 2);
});

simulate(
  'an outage is an error of the connection, after which a worker tries again',
  async (t, { queue, take }, cluster) => {
    await queue.add('job', {});
    const job = (await take())!;
    cluster.crash('n1');
    await t.throwsAsync(job.moveToCompleted(1, TOKEN), { instanceOf: ConnectionClosedError });
  },
);

simulate('ids that were reserved before an obliterate drop no job', async (t, { queue }, cluster) => {
  const other = createInstance(cluster.client()).queue;
  await queue.add('job', {});
  await other.obliterate();
  for (const one of [other, other, queue, other, queue]) await one.add('job', {});
  t.is(await queue.count(), 5);
});

simulateLong(
  'the parent of a flow that was cut short waits until it is added again',
  async (t, { queue, flows, take }) => {
    const flow = createFlow('parent', 120);
    const children = flow.children.map((child, at) =>
      at === 110 ? { ...child, data: 'x'.repeat(2 ** 20) } : child,
    );
    const workOff = async () => {
      const jobs = await Promise.all(children.map(() => take()));
      await Promise.all(jobs.flatMap((job) => job?.moveToCompleted(1, TOKEN, false) ?? []));
    };
    await t.throwsAsync(flows.add({ ...flow, children }), { code: 'too-large' });
    await workOff();
    t.like(await queue.getJobCounts(), { completed: 99, waiting: 0, 'waiting-children': 1 });
    await flows.add(flow);
    await workOff();
    t.is(Object.keys(await (await take())!.getChildrenValues()).length, 120);
  },
);

simulate('events resume after an id, also within one transaction', async (t, { queue, listen }) => {
  await queue.addBulk(['first', 'second'].map((name) => ({ name, data: {} })));
  let lastId = '0-0';
  for (const name of ['first', 'second']) {
    const listener = listen(lastId);
    const [event, id] = (await once(listener, 'added')) as [object, string];
    t.like(event, { name });
    lastId = id;
    await listener.close();
  }
});

simulateLong('lifo puts a job before those of its priority', async (t, { queue, take }) => {
  for (const name of 'abcd') await queue.add(name, {}, { lifo: name === 'b' || name === 'd' });
  for (const name of 'dbac') t.is((await take())!.name, name);
});

simulate('the engine refuses lifo with a group or a delay', async (t, { kv }) => {
  for (const option of [{ group: 'g' }, { delayMs: 1 }, { runAt: 1 }]) {
    const op = { op: 'enqueue', key: 'queues/q/', value: '', lifo: true, ...option };
    await t.throwsAsync(new Store(kv as never).engine.transact([], [op]), {
      message: /lifo can't be combined/,
    });
  }
});

simulateLong(
  'a job of an idle queue takes four commits, with the event drained',
  async (t, { kv, queue, take, listen }) => {
    const run = async () => {
      await queue.add('job', {});
      await (await take())!.moveToCompleted(1, TOKEN, true);
      return Number((await kv.set('mark', '')).revision);
    };
    const revision = await run();
    t.is(await run(), revision + 4 + 1);
    const listener = listen(`${revision}-0`);
    await once(listener, 'drained');
    await listener.close();
  },
);

simulateLong(
  'a worker sees what others have changed before and during a run',
  async (t, { queue, take }, cluster) => {
    const other = await createInstance(cluster.client()).queue.add('job', 'old');
    await other.updateData('new');
    const job = (await take())!;
    t.is(job.data, 'new');
    await other.updateProgress(7);
    await job.moveToCompleted(1, TOKEN, false);
    t.like(await queue.getJob(other.id!), { data: 'new', progress: 7, returnvalue: 1 });
  },
);

simulate(
  'the end of a job passes a backlog of calls, behind which its lock might run out',
  async (t, { kv }) => {
    const store = new Store(kv as never);
    const order: string[] = [];
    const run = (name: string, isUrgent: boolean) => store.run(() => order.push(name), { isUrgent });
    for (let count = 0; count < 1000; count += 1) void run('add', false);
    await Promise.all([run('log', true), run('finish', true), store.idle()]);
    t.deepEqual([order.indexOf('log'), order.indexOf('finish'), order.length], [128, 130, 1002]);
  },
);

simulate('a job that is added and removed in one commit leaves nothing', async (t, { queue, engine }) => {
  const options = { delay: 60_000, deduplication: { id: 'one', replace: true } };
  await Promise.all([queue.add('first', {}, options), queue.add('last', {}, options)]);
  t.like(await engine.stats(), { delayed: 1 });
});

simulateLong("a bulk retry or promotion doesn't overtake a more urgent job", async (t, { queue, take }) => {
  await queue.add('retried', {}, { priority: 5 });
  await (await take())!.moveToFailed(new Error('no route'), TOKEN);
  await queue.add('promoted', {}, { priority: 3, delay: 3_600_000 });
  await queue.add('urgent', {}, { priority: 1 });
  await queue.retryJobs();
  await queue.promoteJobs();
  t.like(await queue.getJobCounts(), { prioritized: 3, waiting: 0 });
  for (const name of ['urgent', 'promoted', 'retried']) t.is((await take())?.name, name);
});

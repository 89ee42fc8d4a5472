/** A worker's results reach the cluster, whatever happens to the other calls of its client. */

import test, { type ExecutionContext } from 'ava';
import type { Job, KVClientOptions, WorkOptions } from '../../../client/index.js';
import type { Exchange, Request } from '../../../client/transport/transport.js';
import { longTest, tableTest } from '../../support/size.js';
import { addNetwork, intercept, overdraw, start } from './sdk-cluster.js';

const ignore = (): void => undefined;
const never = () => new Promise<never>(ignore);

/** The answer of a proxy. */
const refuse = (status: number): Promise<Exchange> =>
  Promise.resolve({ kind: 'response', status, headers: {}, body: Buffer.from('<html>') });

const NOT_APPLIED: Exchange = {
  kind: 'response',
  status: 413,
  headers: { 'content-type': 'application/problem+json' },
  body: Buffer.from(
    JSON.stringify({ code: 'too-large', detail: '', retryable: false, outcome: 'not-applied' }),
  ),
};

async function setUp(t: ExecutionContext, options: Partial<KVClientOptions> = {}) {
  const { clientOf, clock, run } = await start(t, { sweeping: true });
  const [root, kv] = [clientOf('root'), clientOf('ann', options)];
  const queue = root.queue('q', { keepResultMs: '1h', maxAttempts: 1 });
  /** The messages of the errors that concern a job. */
  const errors: string[] = [];
  const onError = (error: unknown, job: unknown) => job && errors.push((error as Error).message);
  const work = (handler: (job: Job) => unknown, more: WorkOptions = {}) =>
    kv.queue('q').work(handler, { onError, ttlMs: 10_000, ...more });
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  const proxy = (
    handle: (body: string, pass: () => Promise<Exchange>, request: Request) => Promise<Exchange>,
  ) =>
    intercept(kv, (request, send) => {
      const body = request.body?.();
      const pass = () => send(body === undefined ? request : { ...request, body: () => body });
      return handle(Buffer.from(body ?? '').toString(), pass, request);
    });
  const fill = (length: number) => run(Promise.all(Array.from({ length }, () => queue.enqueue(''))));
  return { root, kv, queue, clock, run, errors, work, sleep, proxy, fill };
}

/** Starts the job `a`, whose handler goes on with `rest` when `resume` is called. */
async function startJob(t: ExecutionContext, rest: (job: Job) => unknown = ignore) {
  const scene = await setUp(t);
  const { root, kv, queue, clock, run, work } = scene;
  await run(queue.enqueue('', { id: 'a' }));
  let resume = ignore;
  const worker = work((job) => new Promise<void>((resolve) => (resume = resolve)).then(() => rest(job)));
  await clock.when(() => resume !== ignore, 'the job to start');
  const obstacles = {
    'two slow writes': async () => {
      addNetwork(kv, ({ url }) => (url.endsWith('/set') ? 2500 : 0));
      for (const key of ['x', 'y']) {
        kv.set(key, '').catch(ignore);
        await clock.run(10);
      }
    },
    'a limit': async () => {
      addNetwork(kv);
      await run(root.auth.setUser('ann', { operationsPerSecond: 10 }));
      await run(overdraw(kv, 200));
    },
  };
  return { ...scene, worker, resume, obstacles, get: () => run(queue.get('a')) };
}

const ENDS: Record<string, readonly [(job: Job) => unknown, string]> = {
  hangs: [never, 'waiting'],
  'reports and hangs': [(job) => job.progress(1).then(never), 'waiting'],
  returns: [ignore, 'completed'],
  'reports and returns': [(job) => void job.progress(1), 'completed'],
};

for (const obstacle of ['two slow writes', 'a limit'] as const)
  for (const [name, [rest, state]] of Object.entries(ENDS))
    longTest(`after a shutdown behind ${obstacle}, a job whose handler ${name} is ${state}`, async (t) => {
      const { kv, clock, run, worker, resume, obstacles, get, errors } = await startJob(t, rest);
      await obstacles[obstacle]();
      resume();
      await clock.run(10);
      await run(worker.close({ timeoutMs: 100 }).then(() => kv.close()));
      t.like(await get(), { state });
      await clock.run(12_000);
      t.like(await get(), { state });
      t.deepEqual(errors, []);
    });

for (const isCloseFirst of [false, true])
  longTest(
    `a close waits while a limit holds a commit that ${isCloseFirst ? 'follows' : 'precedes'} it`,
    async (t) => {
      const commit = (job: Job) => job.atomic().set('done', '').commit();
      const { clock, run, worker, resume, obstacles, get, errors } = await startJob(t, commit);
      await obstacles['a limit']();
      clock.after(isCloseFirst ? 20 : 0, resume);
      await clock.run(10);
      await run(worker.close());
      t.like(await get(), { state: 'completed' });
      t.deepEqual(errors, []);
    },
  );

longTest('a close gives all jobs back over a slow network, also those of a claim under way', async (t) => {
  for (const closeAtMs of [1400, 1500, 1570]) {
    const { kv, queue, clock, run, work, sleep } = await setUp(t);
    await run(Promise.all(Array.from({ length: 60 }, (_, at) => queue.enqueue(String(at)))));
    intercept(kv, (request, send) => send(request).finally(() => sleep(200)));
    addNetwork(kv, () => 200);
    const handler = ({ value }: Job) => (Number(value) < 3 ? never() : sleep((Number(value) * 37) % 300));
    const worker = work(handler, { concurrency: 10 });
    await clock.run(closeAtMs);
    await run(worker.close({ timeoutMs: 0 }).then(() => kv.close()));
    await clock.run(1500);
    t.like(await run(queue.stats()), { active: 0, dead: 0 });
  }
});

test('a close whose time is up reports the jobs that the cluster has not confirmed', async (t) => {
  const { kv, clock, run, work, proxy, fill } = await setUp(t);
  await fill(2);
  const reported: unknown[] = [];
  const worker = work(never, { concurrency: 2, onError: (error) => reported.push(error) });
  await clock.run(100);
  proxy(() => refuse(502));
  await run(worker.close({ timeoutMs: 100 }).then(() => kv.close()));
  t.regex(reported.join(), /before the cluster confirmed 2 of its jobs/);
});

test('a close ends although an outage holds an earlier result', async (t) => {
  const { clock, run, worker, resume, proxy, errors } = await startJob(t);
  proxy(() => refuse(502));
  resume();
  await clock.run(10);
  const startMs = clock.nowMs();
  await run(worker.close());
  t.true(clock.nowMs() - startMs <= 10_100);
  t.is(errors.length, 1);
});

longTest('a result that a limit holds back is sent again in the lane, and counts once', async (t) => {
  const { queue, clock, run, resume, obstacles, get, errors, fill } = await startJob(t);
  await obstacles['a limit']();
  resume();
  await clock.run(2100);
  t.like(await get(), { state: 'completed' });
  await fill(1);
  await clock.run(25_000);
  t.like(await run(queue.stats()), { completed: 1, failed: 0, active: 1 });
  t.deepEqual(errors, []);
});

test('a job is completed although a proxy refuses another write of its batch', async (t) => {
  const { kv, clock, run, resume, proxy, get, errors } = await startJob(t);
  proxy((body, pass) => (body.length > 50_000 ? refuse(413) : pass()));
  resume();
  await run(t.throwsAsync(kv.set('large', 'x'.repeat(60_000)), { code: 'too-large' }));
  await clock.run(100);
  t.like(await get(), { state: 'completed' });
  t.deepEqual(errors, []);
});

for (const slow of ['request', 'answer'])
  test(`of two copies of a result, one counts and none is reported, if the first has a slow ${slow}`, async (t) => {
    const { queue, clock, run, worker, resume, proxy, sleep, errors } = await startJob(t);
    let copies = 0;
    proxy((body, pass) => {
      if (!body.includes('"complete"') || (copies += 1) > 1) return pass();
      return slow === 'request' ? sleep(2000).then(pass) : pass().finally(() => sleep(2000));
    });
    resume();
    await clock.run(10);
    await run(worker.close({ timeoutMs: 0 }));
    await clock.run(3000);
    t.deepEqual([copies, errors], [2, []]);
    t.like(await run(queue.stats()), { completed: 1, failed: 0 });
  });

for (const [fate, message] of [
  ['is refused', /^the job is lost/],
  ['has no answer', /^the job may be lost/],
] as const)
  tableTest(`a job whose claim runs out is reported, if the first copy of its result ${fate}`, async (t) => {
    const { clock, run, worker, resume, proxy, sleep, get, errors } = await startJob(t);
    let copies = 0;
    proxy((body, pass) => {
      if (body.includes('"extend"')) return refuse(502);
      if (!body.includes('"complete"') || (copies += 1) > 1) return pass();
      return fate === 'is refused' ? sleep(12_000).then(() => NOT_APPLIED) : never();
    });
    resume();
    await clock.run(13_000);
    await run(worker.close({ timeoutMs: 0 }));
    t.like(await get(), { state: 'dead' });
    t.deepEqual([copies, errors.length], [2, 1]);
    t.regex(errors.join(), message);
  });

test('a result does not pass its report by joining the result of another worker', async (t) => {
  const { queue, clock, run, resume, obstacles, work, sleep } = await startJob(t);
  await run(queue.enqueue('', { id: 'b' }));
  work((job) => sleep(500).then(() => void job.progress(100)));
  await clock.run(100);
  await obstacles['two slow writes']();
  resume();
  await clock.run(3000);
  t.like(await run(queue.get('b')), { state: 'completed', progress: 100 });
});

for (const autoPipeline of [true, false])
  longTest(
    `free slots are filled while jobs end faster than a round trip (pipelines: ${autoPipeline})`,
    async (t) => {
      const { kv, clock, run, work, sleep, fill } = await setUp(t, { autoPipeline });
      await fill(200);
      addNetwork(kv, () => 20);
      let [started, running, fewest] = [0, 0, Infinity];
      const handle = async (): Promise<void> => {
        running += 1;
        await sleep(10 * Math.min((started += 1), 80));
        fewest = Math.min(fewest, (running -= 1));
      };
      const worker = work(handle, { concurrency: 80 });
      await clock.when(() => started === 200, 'all jobs to start');
      t.true(fewest >= 65, `${fewest} slots were in use`);
      await run(worker.close());
    },
  );

for (const [name, handle] of Object.entries({
  returns: ignore,
  commits: (job: Job) => job.atomic().commit(),
}))
  tableTest(`a worker with one slot makes one request for each job whose handler ${name}`, async (t) => {
    const { kv, queue, clock, run, work, proxy, fill } = await setUp(t);
    await fill(20);
    await run(kv.set('session', 'is open'));
    let requests = 0;
    proxy((_body, pass, { isLongPoll }) => ((requests += Number(!isLongPoll)), pass()));
    work(handle);
    await clock.run(1000);
    t.like(await run(queue.stats()), { completed: 20 });
    // The first claim has a request of its own.
    t.is(requests, 21);
  });

for (const runTimeoutMs of [undefined, 1000, 60_000])
  longTest(
    `a claim that outlasts 30 s of 502 does not waste the rate (runTimeoutMs: ${runTimeoutMs})`,
    async (t) => {
      const { kv, queue, clock, run, work, proxy } = await setUp(t);
      await run(queue.configure({ rate: { max: 1, perMs: 3_600_000 } }));
      await run(queue.enqueue('', { runTimeoutMs }));
      await run(kv.set('session', 'is open'));
      const endMs = clock.nowMs() + 30_000;
      proxy((_body, pass) => (clock.nowMs() < endMs ? refuse(502) : pass()));
      work(ignore);
      await clock.run(35_000);
      t.like(await run(queue.stats()), { completed: 1, failed: 0 });
    },
  );

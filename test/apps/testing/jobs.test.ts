/** A job by its id, the limits of a queue, and what keeps workers sound, on a simulated cluster. */

import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { codecs, type Job, type StoredJob, UnrecoverableError } from 'quorumkv-client';
import { KVClient } from '../../../client/client.js';
import { createNamespace } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { Random } from '../../../apps/testing/random.js';
import { longTest, tableTest } from '../../support/size.js';
import { EMPTY, never, setUp } from './simulated-queue.js';

const EIGHT = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

test('a job shows its progress, and its result is awaited across the loss of the leader', async (t) => {
  const { cluster, kv, runUntil } = setUp();
  const queue = kv.queue('sums', { resultCodec: codecs.json<number>(), keepResultMs: '1h' });
  queue.work(
    async (job) => {
      if (job.value === 'atomic') return job.atomic({ result: 7 }).set('k', 'v').commit();
      for (const done of [1, 2, 3]) void job.progress({ done });
      await cluster.sleep(3000);
      return job.value.length;
    },
    { name: 'adder' },
  );
  const { id } = await cluster.until(() => queue.enqueue('four'));
  const result: Promise<number> = queue.result(id);
  await runUntil(async () => (await queue.get(id))?.progress);
  t.like(await cluster.until(() => queue.get(id)), {
    state: 'active',
    progress: { done: 3 },
    worker: 'adder',
  });
  cluster.crash(cluster.leader!);
  t.is(await cluster.until(() => result), 4);
  t.like(await cluster.until(() => queue.get(id)), {
    state: 'completed',
    value: 'four',
    result: 4,
    failures: [],
  });
  t.is(await cluster.until(async () => queue.result((await queue.enqueue('atomic')).id)), 7);
});

longTest('result says why there is none', async (t) => {
  const { cluster, queue, work } = setUp(1);
  work(({ id }) => {
    if (id === 'dead') throw new UnrecoverableError('declined');
    return id;
  });
  const keepResultMs = '1m';
  await cluster.until(async () => {
    for (const id of ['dead', 'old']) await queue.enqueue('', { id, keepResultMs });
    await queue.enqueue('', { id: 'later', delayMs: '1h', keepResultMs });
    await queue.enqueue('', { id: 'unkept', delayMs: '1h' });
    await t.throwsAsync(queue.result('dead'), { code: 'job-dead', message: /declined/ });
    await t.throwsAsync(queue.result('unkept'), { message: /enqueue it with keepResultMs/ });
    await t.throwsAsync(queue.result('none'), { code: 'job-not-found' });
    await t.throwsAsync(queue.result('later', { timeoutMs: 1500 }), { code: 'timeout' });
    await t.throwsAsync(queue.result('later', { signal: AbortSignal.abort() }), { code: 'aborted' });
    void cluster.sleep(500).then(() => queue.cancel('later'));
    await t.throwsAsync(queue.result('later'), { code: 'job-cancelled' });
    t.is(await queue.result('old'), 'old');
  });
  await cluster.skip('2m');
  await t.throwsAsync(
    cluster.until(() => queue.result('old')),
    { code: 'job-not-found' },
  );
});

test('cancel aborts the handler and forbids its commit, also within a transaction', async (t) => {
  const { cluster, kv, queue, errors, enqueue, work, stats } = setUp(1);
  await enqueue('a', 'b', 'waits');
  const refused: string[] = [];
  work(
    async (job) => {
      await once(job.signal, 'abort');
      await t.throwsAsync(job.atomic().set('k', 'v').commit(), { code: 'job-lost' });
      refused.push(job.id);
    },
    { concurrency: 2 },
  );
  await cluster.run(500);
  await cluster.until(async () => {
    t.deepEqual(
      [await queue.remove('waits'), await queue.remove('a'), await queue.cancel('a')],
      [true, false, true],
    );
    t.like(await kv.atomic().cancel(queue, 'b').set('c', '').cancel(queue, 'a').commit(), {
      cancelled: [true, false],
    });
  });
  await cluster.run(1500);
  t.deepEqual([refused, errors], [['a', 'b'], []]);
  t.like(await stats(), EMPTY);
});

test('pause, priority, group, replace and concurrency decide what runs next', async (t) => {
  const { cluster, queue, work } = setUp(1);
  await cluster.until(async () => {
    await queue.pause();
    const limits = await queue.configure({ concurrency: 1, rate: { max: 100, perMs: '1s' } });
    t.deepEqual(limits, { paused: true, concurrency: 1, rate: { max: 100, perMs: 1000 } });
    for (const value of ['fails', 'follows']) await queue.enqueue(value, { group: 'g' });
    await queue.enqueue('draft', { id: 'x', delayMs: '1h' });
    t.like(await queue.enqueue('urgent', { id: 'x', replace: true, priority: 1 }), { replaced: true });
  });
  const ran: string[] = [];
  work(
    ({ value, attempt }) => {
      ran.push(value);
      if (value === 'fails' && attempt === 1) throw new Error('once');
    },
    { concurrency: 8, name: 'only' },
  );
  await cluster.run(1500);
  t.is(ran.length, 0);
  await cluster.until(() => queue.resume());
  await cluster.run(2000);
  t.deepEqual(ran, ['urgent', 'fails', 'fails', 'follows']);
  const { workers, minutes } = await cluster.until(() => queue.activity());
  t.like([workers, minutes.at(-1)], [[{ name: 'only' }], { at: new Date(0), completed: 3, failed: 1 }]);
});

test('a handler that hangs ends at runTimeoutMs, frees its slot and commits nothing', async (t) => {
  const { cluster, queue, errors, enqueue, work } = setUp(1);
  await cluster.until(() => queue.enqueue('', { id: 'hangs', runTimeoutMs: '2s', maxAttempts: 1 }));
  await enqueue('next');
  const jobs: Job[] = [];
  work((job) => (jobs.push(job), job.id === 'hangs' ? never() : undefined));
  await cluster.run(2500);
  t.like(jobs, [{ id: 'hangs' }, { id: 'next' }]);
  t.like(jobs[0]!.signal.reason, { code: 'timeout' });
  await t.throwsAsync(jobs[0]!.atomic().commit(), { code: 'job-lost' });
  t.regex(errors.join('\n'), /^.*timed out after 2000 ms.*runTimeoutMs.*$/);
  t.like(await cluster.until(() => queue.get('hangs')), { state: 'dead', error: errors[0] });
});

test('a snooze uses no attempt', async (t) => {
  const { cluster, errors, enqueue, work, stats } = setUp(1);
  await enqueue('a');
  const runs: string[] = [];
  work((job) =>
    runs.push(`${job.attempt} at ${cluster.now.getUTCHours()}`) < 4 ? job.snooze('1h') : undefined,
  );
  await cluster.skip('5h');
  t.deepEqual([runs, errors], [['1 at 0', '1 at 1', '1 at 2', '1 at 3'], []]);
  t.like(await stats(), EMPTY);
});

longTest('a failure names its causes, and keeps their stacks within bounds', async (t) => {
  const { cluster, queue, enqueue, work } = setUp(1);
  await enqueue('a');
  work(function sendMail() {
    const refused = Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' });
    const error = new TypeError('fetch failed', {
      cause: new AggregateError([refused, new Error('x'.repeat(1e5))]),
    });
    refused.cause = error;
    throw error;
  });
  await cluster.run(4000);
  const dead = (await cluster.until(() => queue.jobs('dead').next())).value as StoredJob;
  t.is(dead.error, 'fetch failed: AggregateError: no route: '.padEnd(500, 'x'));
  const { failures } = (await cluster.until(() => queue.get('a')))!;
  t.like(failures, [{ attempt: 1 }, { attempt: 2 }, { attempt: 3 }]);
  t.regex(
    failures[2]!.stack!,
    /^TypeError: fetch failed\n +at .*sendMail[^]*Caused by: Error \[EHOSTUNREACH\]: no route\n +at [^]*Caused by: Error: x+\n/,
  );
});

longTest('a job that crashes its process takes no sound job with it', async (t) => {
  const { cluster, queue, enqueue, work, stats } = setUp(1);
  await enqueue(...EIGHT);
  const startProcess = (): void => {
    const client = cluster.client();
    const handler = ({ id }: Job) => (id === 'c' ? client.close().then(startProcess) : cluster.sleep(100));
    work(handler, { concurrency: 8, ttlMs: 1000 }, client);
  };
  startProcess();
  await cluster.run(12_000);
  t.like(await stats(), { ...EMPTY, dead: 1 });
  t.like(await cluster.until(() => queue.get('c')), { state: 'dead' });
});

/** Runs eight jobs, each of which blocks the event loop for the time that `compute` returns. */
async function runComputingJobs(compute: (job: Job) => number): Promise<string[]> {
  const cluster = new SimulatedCluster(1, new Random(1));
  const queue = new KVClient(createNamespace<string>('client', cluster, new Random(2), {})).queue('jobs');
  const runs: string[] = [];
  const handler = (job: Job): void => {
    runs.push(job.id + String(job.attempt));
    const ms = compute(job);
    for (const { node } of cluster.hostList) node?.skipTime(ms);
    cluster.world.leap(ms);
  };
  void Promise.all(EIGHT.map((id) => queue.enqueue('', { id }))).then(() =>
    queue.work(handler, { concurrency: 8, ttlMs: 1200, onError: () => undefined }),
  );
  await cluster.run(8000, () => false, setImmediate);
  return runs;
}

longTest('claims are renewed between handlers that compute', async (t) => {
  t.deepEqual(
    await runComputingJobs(() => 200),
    EIGHT.map((id) => `${id}1`),
  );
});

longTest('no handler starts on a claim that has ended', async (t) => {
  const runs = await runComputingJobs(({ id, attempt }) => (id === 'a' && attempt === 1 ? 2000 : 0));
  t.deepEqual(
    runs
      .map((run) => run[0]!)
      .filter((id) => id !== 'a')
      .sort(),
    EIGHT.slice(1),
  );
});

longTest('a worker says so if its claims keep running out before they are answered', async (t) => {
  const { cluster, errors, enqueue, work } = setUp(1);
  await enqueue(...EIGHT);
  work(never, { ttlMs: 100 });
  while (errors.length === 0 && cluster.nowMs < 20_000) {
    cluster.pause('n1', 150);
    await cluster.run(151);
  }
  t.regex(errors.join(), /^jobs are arriving too late to start/);
});

for (const isShared of [false, true])
  tableTest(`four idle workers of ${isShared ? 'one client' : 'four clients'} share a burst`, async (t) => {
    const { cluster, kv, enqueue, work } = setUp(1);
    const counts = [0, 0, 0, 0];
    for (const at of counts.keys())
      work(() => ((counts[at]! += 1), never()), { concurrency: 8 }, isShared ? kv : undefined);
    await cluster.run(2500);
    await enqueue(...EIGHT);
    await cluster.run(200);
    t.deepEqual(counts, [2, 2, 2, 2]);
  });

longTest('a worker soon leaves a leader that is paused', async (t) => {
  const { cluster, work, runUntil } = setUp();
  let startedMs = 0;
  work(() => (startedMs = cluster.nowMs));
  await cluster.run(2000);
  const pausedMs = cluster.nowMs;
  cluster.pause(cluster.leader!, '20s');
  await cluster.until(() =>
    cluster
      .client({ retry: { attemptTimeoutMs: 300 } })
      .queue('jobs')
      .enqueue(''),
  );
  await runUntil(() => startedMs);
  t.true(startedMs - pausedMs < 3000, `after ${startedMs - pausedMs} ms`);
});

test('a handler that goes on after its commit keeps its slot, and holds back no job', async (t) => {
  const { cluster, queue, enqueue, work } = setUp(1);
  await enqueue('a', 'b');
  work((job) => job.atomic().commit().then(never));
  await cluster.run(1000);
  t.like(await cluster.until(() => queue.get('b')), { state: 'waiting', attempt: 0 });
});

longTest('an enqueue does not overtake the job of an earlier transaction', async (t) => {
  const { cluster, kv, queue, work } = setUp(1);
  await cluster.until(() =>
    Promise.all([
      kv.update('k', () => cluster.sleep(500).then(() => 'slow')),
      kv.atomic().set('k', 'v').enqueue(queue, 'first').commit(),
      queue.enqueue('second'),
      kv.atomic().enqueue(queue, 'third').commit(),
    ]),
  );
  const ran: string[] = [];
  work(({ value }) => ran.push(value));
  await cluster.run(500);
  t.deepEqual(ran, ['first', 'second', 'third']);
});

for (const limit of ['group', 'concurrency'])
  longTest(`a cancelled job keeps its ${limit} until its handler or its claim has ended`, async (t) => {
    const { cluster, queue, work, runUntil, stats } = setUp();
    const options = { id: 'a', group: limit === 'group' ? 'g' : undefined };
    const restart = (value: string) =>
      cluster.until(() => queue.cancel('a').then(() => queue.enqueue(value, options)));
    if (limit === 'concurrency') await cluster.until(() => queue.configure({ concurrency: 1 }));
    const log: string[] = [];
    work(
      async ({ value, signal }) => {
        log.push(value);
        if (value === 'last') return;
        await new Promise((resolve) => signal.addEventListener('abort', resolve));
        await (value === 'hangs' ? never() : cluster.sleep(500));
        log.push('cleaned');
      },
      { concurrency: 3, ttlMs: '6s' },
    );
    await restart('first');
    await runUntil(() => log.length > 0);
    await restart('hangs');
    await cluster.run(2500);
    await restart('last');
    await cluster.run(2500);
    t.deepEqual(log, ['first', 'cleaned', 'hangs']);
    await cluster.run(4000);
    t.is(log.at(-1), 'last');
    t.like(await stats(), EMPTY);
  });

import test from 'ava';
import type { JobEvent } from 'quorumkv-client';
import { longTest } from '../../support/size.js';
import { EMPTY, never, setUp } from './simulated-queue.js';

async function collect<T>(items: AsyncIterable<T>, limit = Infinity): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) if (all.push(item) === limit) break;
  return all;
}

const describe = ({ state, id }: JobEvent): string => `${state} ${id}`;

longTest('events have each end once, also through a crash, and resume within a revision', async (t) => {
  const { cluster, kv, queue, enqueue, work } = setUp();
  await enqueue('a', 'b', 'c', 'd', 'e');
  const collecting = collect(queue.events(), 5);
  await cluster.until(() => cluster.sleep(100));
  await cluster.until(() => kv.atomic().cancel(queue, 'a').cancel(queue, 'b').commit());
  cluster.crash(cluster.leader!);
  await cluster.until(() => queue.remove('c'));
  work(({ id }) => (id === 'e' ? Promise.reject(new Error('no')) : undefined));
  const events = await cluster.until(() => collecting);
  t.deepEqual(events.map(describe), ['cancelled a', 'cancelled b', 'removed c', 'completed d', 'dead e']);
  t.is(events[4]?.error, 'no');
  t.deepEqual(
    await cluster.until(() => collect(queue.events({ after: events[0]?.cursor }), 4)),
    events.slice(1),
  );
  t.throws(() => queue.events({ after: '7' }), { message: /cursor/ });
});

test('a kept result holds no id, and kept jobs are listed until their time is up', async (t) => {
  const { cluster, queue, work } = setUp(1);
  work(({ value }) => (value === 'bad' ? Promise.reject(new Error('no')) : value));
  const list = async () => (await collect(queue.jobs('completed'))).map(({ value }) => value);
  await cluster.until(async () => {
    await queue.enqueue('bad', { maxAttempts: 1, keepDeadMs: '5s' });
    for (const value of ['a1', 'a2', 'b1', 'a3']) {
      const { id } = await queue.enqueue(value, { id: value[0], keepIdMs: 0, keepResultMs: '5s' });
      t.is(await queue.result(id), value);
    }
    t.deepEqual([await list(), (await queue.stats()).dead], [['a3', 'b1'], 1]);
    await cluster.sleep(6000);
    t.deepEqual([await list(), (await queue.stats()).dead], [[], 0]);
  });
});

test('any number of changes during a run give one more run, with the last value', async (t) => {
  const { cluster, kv, queue, work, runUntil } = setUp(1);
  const runs: string[] = [];
  const change = (value: string, keepLast = true) =>
    queue.enqueue(value, { dedupe: { key: 'doc/1', keepLast } });
  await cluster.until(() => Promise.all([change('1'), queue.enqueue('other'), change('2')]));
  work(
    async ({ value }) => {
      runs.push(value);
      if (value !== '2') return;
      for (const next of ['3', '4', '5']) await change(next);
      t.true((await change('6', false)).duplicate);
      runs.push('end');
    },
    { concurrency: 4 },
  );
  await runUntil(async () => (await queue.stats()).completed === 3);
  t.deepEqual(runs, ['2', 'other', 'end', '5']);
  t.is(await cluster.until(() => kv.count({ prefix: 'queues/' })), 1);
});

test('a drain keeps active jobs, schedules and limits', async (t) => {
  const { cluster, queue, work, runUntil } = setUp(1);
  await cluster.until(async () => {
    await queue.configure({ concurrency: 1 });
    await queue.schedule('s', '@every 3650d', '');
    await queue.enqueue('', { delayMs: '1h' });
    await Promise.all(Array.from({ length: 300 }, (_, at) => queue.enqueue('', { group: `g${at % 2}` })));
  });
  work(never);
  await runUntil(async () => (await queue.stats()).active === 1);
  await cluster.until(async () => {
    t.deepEqual([await queue.drain(), await queue.drain({ delayed: true })], [299, 1]);
    t.like(await queue.stats(), { ...EMPTY, active: 1, schedules: 1, concurrency: 1 });
  });
});

test('a schedule by interval has a job at each multiple of it', async (t) => {
  const { cluster, queue, work, runUntil } = setUp(1);
  const times: number[] = [];
  work(({ dueAt }) => void times.push(Number(dueAt)));
  const first = Number((await cluster.until(() => queue.schedule('s', '@every 7s', ''))).nextAt);
  await runUntil(() => times.length === 3);
  t.deepEqual([first % 7000, ...times], [0, first, first + 7000, first + 14_000]);
  for (const cron of ['@every', '@every 0s', '@every 1500ms', '@every 5', `@every ${'9'.repeat(400)}d`])
    await t.throwsAsync(
      cluster.until(() => queue.schedule('s', cron, '')),
      { message: /@every 90s/ },
    );
});

test('the oldest job is found among many priorities', async (t) => {
  const { cluster, queue } = setUp(1);
  await cluster.until(async () => {
    await queue.enqueue('', { id: 'old', priority: 3 });
    await cluster.sleep(5000);
    await Promise.all([-1, 0, 1, 5].map((priority) => queue.enqueue('', { priority })));
    t.true((await queue.stats()).oldestAgeMs! >= 5000);
    await queue.remove('old');
    t.true((await queue.stats()).oldestAgeMs! < 1000);
  });
});

longTest('many callers get their results soon, though their leader hangs', async (t) => {
  const { cluster, queue, work } = setUp();
  const jobs = await cluster.until(() =>
    Promise.all(
      Array.from({ length: 60 }, (_, at) =>
        queue.enqueue('', { keepResultMs: '1h', delayMs: at < 40 ? '1h' : 0 }),
      ),
    ),
  );
  for (const { id } of jobs.slice(0, 40)) queue.result(id).catch(() => undefined);
  await cluster.until(() => cluster.sleep(1000));
  const results = Promise.all(jobs.slice(40).map(({ id }) => queue.result(id, { timeoutMs: '15s' })));
  await cluster.until(() => cluster.sleep(1000));
  cluster.pause(cluster.leader!, '1m');
  work(() => 1, { concurrency: 20 });
  t.deepEqual(await cluster.until(() => results), Array(20).fill(1));
});

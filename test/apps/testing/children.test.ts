import test from 'ava';
import { codecs, type Job, type KVError } from 'quorumkv';
import { bySize, longTest, thinOut } from '../../support/size.js';
import { EMPTY, setUp } from './simulated-queue.js';

/** The job `p` of the queue `jobs`, and a queue for its children in another namespace. */
async function setUpParent() {
  const base = setUp(1);
  const { cluster, kv, queue } = base;
  const parts = kv.namespace('other/').queue('parts', { maxAttempts: 1 });
  await cluster.until(() => queue.enqueue('', { id: 'p', keepResultMs: '1h', backoffMs: 1 }));
  return {
    ...base,
    parts,
    result: () => cluster.until(() => queue.result('p', { timeoutMs: '3m' })),
    callMany: (job: Job, length: number) =>
      Array.from({ length }, (_, at) => job.call(`c${at}`, parts, String(at))),
    findChild: () => cluster.until(async () => (await queue.steps('p'))[0]!.child!.id),
  };
}

const QUIET = { concurrency: 50, onError: () => undefined };
const readCode = (error: unknown): string => (error as KVError).code;

test('a call gives the result of its child, by the codec of its queue', async (t) => {
  const { cluster, kv, queue, parts, work, result, errors } = await setUpParent();
  const bytes = kv.queue('bytes', { codec: codecs.json<number>(), resultCodec: codecs.bytes });
  bytes.work(({ value }) => Uint8Array.of(value));
  parts.work((job) => (job.value === 'atomic' ? job.atomic({ result: 7 }).commit() : undefined));
  await cluster.until(() => queue.send('p', 'atomic', 'no report'));
  work(async (job) => {
    const [byte] = await job.call('bytes', bytes, 255);
    return [byte, await job.call('atomic', parts, 'atomic'), typeof (await job.call('none', parts, ''))];
  });
  t.deepEqual([await result(), errors], [[255, 7, 'undefined'], []]);
  t.like(await cluster.until(() => parts.stats()), { ...EMPTY, completed: 2 });
  t.like(await cluster.until(() => queue.get('p')), { children: 3, attempt: 1 });
});

longTest('a call throws however its child ends without a result', async (t) => {
  type Parts = Awaited<ReturnType<typeof setUpParent>>['parts'];
  const ends: [string, (parts: Parts, id: string) => unknown][] = [
    ['job-dead', (parts) => parts.work(() => Promise.reject(new Error('no')), QUIET)],
    ['job-cancelled', (parts, id) => parts.cancel(id)],
    ['job-not-found', (parts) => parts.drain()],
    ['job-not-found', (parts) => parts.delete()],
    ['job-not-found', (parts, id) => parts.enqueue('', { id, replace: true })],
  ];
  for (const [code, end] of ends) {
    const { cluster, queue, parts, work, findChild } = await setUpParent();
    work((job) => job.call('c', parts, '').catch(readCode));
    await cluster.run('1s');
    const id = await findChild();
    t.like(await cluster.until(() => parts.get(id)), { parent: { key: 'queues/jobs/', id: 'p', name: 'c' } });
    await cluster.until(() => Promise.resolve(end(parts, id)));
    t.is(await cluster.until(() => queue.result('p', { timeoutMs: '2s' })), code);
  }
});

longTest('a child in the group of its parent is dead at once', async (t) => {
  const { cluster, kv } = setUp(1);
  const queue = kv.queue('q', { group: 'g', keepResultMs: '1h' });
  queue.work((job) => job.call('c', queue, ''), QUIET);
  const waiting = cluster.until(async () => queue.result((await queue.enqueue('')).id));
  await t.throwsAsync(waiting, { message: /give it another group/ });
});

longTest('a child in the group of its grandparent is dead at once', async (t) => {
  const { cluster, kv } = setUp(1);
  const [queue, between] = [kv.queue('q', { group: 'g', keepResultMs: '1h' }), kv.queue('b', { group: 'g' })];
  queue.work((job) => job.call('child', between, ''), QUIET);
  between.work((job) => job.call('grandchild', queue, ''), QUIET);
  const waiting = cluster.until(async () => queue.result((await queue.enqueue('')).id));
  await t.throwsAsync(waiting, { message: /"grandchild" is dead.*give it another group/ });
});

longTest('a tree of jobs ends with its root, and the loser of a race with its parent', async (t) => {
  const { cluster, queue, parts, work, stats, enqueue } = await setUpParent();
  work(async (job) => {
    if (job.id === 'race') return Promise.race([job.call('c', parts, ''), job.sleep('limit', 100)]);
    return Promise.all(
      ['a', 'b'].map((name) => job.call(name, job.value.length < 2 ? queue : parts, job.value + name)),
    );
  });
  await enqueue('race');
  await cluster.run('3s');
  t.like(await cluster.until(() => parts.stats()), { waiting: 8 });
  await cluster.until(() => queue.cancel('p'));
  await cluster.run('1s');
  t.like([await stats(), await cluster.until(() => parts.stats())], [EMPTY, EMPTY]);
});

const JOINS: Record<string, (calls: Promise<unknown>[], job: Job) => Promise<unknown>> = {
  'Promise.all': (calls) => Promise.all(calls),
  'a step after each': (calls, job) =>
    Promise.all(calls.map((call, at) => call.then(() => job.step(`after ${at}`, () => at)))),
  'an error of its own': async (calls) => {
    if ((await Promise.allSettled(calls)).some(({ status }) => status === 'rejected'))
      throw new Error('some');
  },
  'a step that undoes': (calls, job) =>
    Promise.all(calls).catch(async (error: unknown) => {
      await job.step('undo', () => 0);
      throw error;
    }),
};

for (const [name, join] of thinOut(Object.entries(JOINS), 4))
  test(`one retry of a dead parent repeats all children that have failed, and no other: ${name}`, async (t) => {
    const { cluster, queue, parts, work, result, callMany, findChild } = await setUpParent();
    const children = bySize({ short: 6, long: 40 });
    const runs: string[] = [];
    parts.work(({ value }) => {
      if (runs.push(value) <= children && Number(value) % 2 === 0) throw new Error('down');
    }, QUIET);
    work((job) => join(callMany(job, children), job), { idleMs: 0 });
    await t.throwsAsync(result(), { code: 'job-dead', message: /the child "c\d+" is dead: down|some/ });
    t.is((await cluster.until(() => queue.get('p')))?.attempt, name.includes('own') ? 3 : 1);
    const first = await findChild();
    await cluster.until(() => (name === 'Promise.all' ? parts.retry(first) : parts.remove(first)));
    await cluster.run('1s');
    await cluster.until(() => queue.retry('p'));
    await result();
    t.is(runs.length, 1.5 * children);
    t.like(await cluster.until(() => parts.stats()), { ...EMPTY, completed: children });
  });

longTest('a parent of many children runs a few times, and lists each of them once', async (t) => {
  const length = bySize({ short: 40, long: 150 });
  const { cluster, queue, parts, work, result, callMany } = await setUpParent();
  parts.work(({ value }) => cluster.sleep(50).then(() => value.padEnd(30_000)), { concurrency: 10 });
  let runs = 0;
  work(async (job) => {
    runs += 1;
    return (await Promise.all(callMany(job, length))).map(Number);
  });
  const numbers = Array.from({ length }, (_, at) => at);
  t.deepEqual(await result(), numbers);
  t.true(runs <= 3, `${runs} runs`);
  t.deepEqual(
    (await cluster.until(() => queue.steps('p'))).map(({ name, end, value }) => [name, end, Number(value)]),
    numbers.map((at) => [`c${at}`, 'completed', at]),
  );
});

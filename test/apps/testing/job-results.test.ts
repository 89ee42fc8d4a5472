import test from 'ava';
import { codecs, type KVError } from 'quorumkv';
import { longTest } from '../../support/size.js';
import { setUp } from './simulated-queue.js';

test('a result that is not JSON is read as it is, unless the queue names a codec', async (t) => {
  const { cluster, kv, queue } = setUp(1);
  kv.queue('jobs', { resultCodec: codecs.bytes }).work(({ value }) => Buffer.from(value, 'latin1'));
  const results = { '{"a":1}': { a: 1 }, 'sent to Ada': 'sent to Ada', '': '', ÿ: Uint8Array.of(255) };
  await cluster.until(async () => {
    for (const [text, expected] of Object.entries(results)) {
      const { id } = await queue.enqueue(text, { id: `id ${text}`, keepResultMs: '1h' });
      t.deepEqual(await queue.result(id), expected);
      t.deepEqual((await queue.get(id))?.result, expected);
    }
    const strict = kv.queue('jobs', { resultCodec: codecs.json() });
    await t.throwsAsync(strict.result('id sent to Ada'), { code: 'bad-response' });
  });
});

const circular = { self: {} };
circular.self = circular;
const UNSTORABLE: [unknown, RegExp][] = [
  [new Set([1]), /can't represent a Set/],
  [NaN, /can't represent NaN/],
  [1n, /can't represent a bigint/],
  [circular, /circular/],
  ['x'.repeat(300_000), /300002 bytes/],
];

longTest("a result that can't be stored fails no job, and throws when it is read", async (t) => {
  const { cluster, queue, errors, work } = setUp(1);
  const results: unknown[] = [];
  let effects = 0;
  work(async (job) => {
    const [value] = UNSTORABLE[Number(job.value)]!;
    results.push(await job.step('s', () => ((effects += 1), value)));
    await job.sleep('until the next run', '1s');
    return value;
  });
  await cluster.until(async () => {
    for (const [at, [, message]] of UNSTORABLE.entries()) {
      const { id } = await queue.enqueue(String(at), { keepResultMs: '1d' });
      const ofJob = [await queue.result(id), (await queue.get(id))?.result];
      t.is(results.length, 2);
      for (const result of [...results.splice(0), ...ofJob])
        t.throws(() => JSON.stringify(result), { message });
    }
  });
  t.deepEqual([effects, errors], [UNSTORABLE.length, []]);
});

longTest("the rest of a result is readable beside a part that can't be stored", async (t) => {
  const { cluster, kv, errors, work } = setUp(1);
  const value = { id: 'ch_1', stats: { mean: NaN } };
  const children = kv.queue('children', { resultCodec: codecs.json<typeof value>() });
  children.work(() => value);
  const results: (typeof value)[] = [];
  work(async (job) => void results.push(await job.step('s', () => value), await job.call('c', children, '')));
  await cluster.until(async () => {
    for (const queue of [kv.queue('jobs'), children])
      await queue.enqueue('', { id: 'a', keepResultMs: '1h' });
    await kv.queue('jobs').result('a');
    results.push(await children.result('a'));
  });
  t.deepEqual([results.map(({ id }) => id), errors], [['ch_1', 'ch_1', 'ch_1'], []]);
  for (const { stats } of results) {
    t.throws(() => stats.mean, { code: 'invalid-argument', message: /NaN in "mean"/ });
    stats.mean = 0;
    t.deepEqual(stats, { mean: 0 });
  }
});

test('a result that its codec rejects fails no job', async (t) => {
  const { cluster, kv } = setUp(1);
  const queue = kv.queue('jobs', { resultCodec: codecs.bytes, keepResultMs: '1h' });
  queue.work(() => 'text' as never);
  const [result] = await cluster.until(async () => [await queue.result((await queue.enqueue('')).id)]);
  t.throws(() => result.length, { message: /was not stored: value must be a Uint8Array/ });
});

/** So many callers await jobs that are due in a day. Each logs its result or its error. */
async function setUpWaiters(count: number) {
  const parts = setUp(1);
  const { cluster, queue } = parts;
  const ids = Array.from({ length: count }, (_, at) => `j${at}`);
  await cluster.until(() =>
    Promise.all(ids.map((id) => queue.enqueue('', { id, delayMs: '1d', keepResultMs: '1h' }))),
  );
  const log: unknown[] = [];
  for (const id of ids)
    void queue
      .result(id)
      .catch((error: unknown) => (error as KVError).code)
      .then((one) => log.push(one));
  await cluster.run('3s');
  return { ...parts, log };
}

longTest('many callers learn of a result, a cancel, a deleted record and a deleted queue', async (t) => {
  const { cluster, kv, queue, work, log } = await setUpWaiters(200);
  work(() => 'done');
  const changes: [() => Promise<unknown>, number, string[]][] = [
    [() => queue.retry('j199'), 500, ['done']],
    [() => queue.cancel('j100'), 500, ['job-cancelled']],
    [() => kv.delete('queues/jobs/records/j7'), 10_000, ['job-not-found']],
    [() => queue.delete(), 1000, Array<string>(197).fill('job-not-found')],
  ];
  for (const [change, withinMs, expected] of changes) {
    await cluster.until(change);
    await cluster.run(withinMs);
    t.deepEqual(log.splice(0), expected);
  }
});

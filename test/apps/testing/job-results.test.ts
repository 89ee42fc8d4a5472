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

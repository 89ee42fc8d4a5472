import test from 'ava';
import { codecs } from 'quorumkv';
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

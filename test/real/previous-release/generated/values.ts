/** How often each way of writing a value calls its getters, its `toJSON`, and its codec. */

import type { Codec } from 'quorumkv';
import { z } from 'zod';
import { collect, HOUR_MS, type SceneContext } from './scene.js';

const FIELDS = { number: 1.5, null: null, empty: {}, list: [[], 'a'], date: new Date(0), set: new Set([1]) };

export async function values({ kv: outer, codecs, random, seen }: SceneContext): Promise<void> {
  const [kind, field] = random.pick(Object.entries(FIELDS));
  const json = codecs.json();
  const codecCalls = seen.list('values: calls of its own codec');
  const [codecName, codec] = random.pick(
    Object.entries<Codec<unknown>>({
      json,
      schema: codecs.schema<unknown>(z.looseObject({})),
      own: {
        encode: (value) => (codecCalls.push('encode'), JSON.stringify(value)),
        decode: (bytes) => (codecCalls.push('decode'), json.decode(bytes)),
      },
    }),
  );
  const kv = outer.namespace('values/', { codec });
  const queue = kv.queue('jobs', { keepResultMs: HOUR_MS, maxAttempts: 1 });
  const writes: Record<string, (value: object) => Promise<unknown>> = {
    set: (value) => kv.set('key', value),
    atomic: (value) => kv.atomic().set('key', value).commit(),
    update: (value) => kv.update('key', () => value).then(() => undefined),
    transact: (value) => kv.transact((tx) => void tx.set('key', value)),
    publish: (value) => kv.publish('news', value),
    async job(value) {
      await queue.enqueue(value, { id: 'job' });
      await queue.send('job', 'message', value);
      const worker = queue.work(async (job) => {
        await job.progress(value);
        return [await job.step('step', () => value), await job.receive('message'), value];
      });
      return queue.result('job').finally(() => worker.close());
    },
  };
  for (const [name, write] of Object.entries(writes)) {
    const label = `values: ${name} with the codec ${codecName} and the field ${kind}`;
    const calls = seen.list(`${label} calls`);
    const value = {
      get getter() {
        return calls.push('getter') > 0;
      },
      nested: { toJSON: () => calls.push('toJSON') > 0 },
      field,
    };
    await seen.call(label, () => write(value));
    await seen.call(`${label}, then a list`, () => collect(kv.list({ prefix: 'key' })));
  }
}

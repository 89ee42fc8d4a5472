/** The works of `npm run bench -- cost`. They must also run on the previous SDK. */

import type { Job, KVClient, Queue } from 'quorumkv-client';

const CALLERS = 64;
const KEYS = 2000;
const VALUE = 'v'.repeat(100);

interface Work {
  readonly callers: number;
  /** Returns the call that each caller repeats. */
  readonly prepare: (kv: KVClient) => () => Promise<unknown>;
}

const anyKey = (prefix: string): string => `${prefix}/${Math.floor(Math.random() * KEYS)}`;

function calls(call: (kv: KVClient) => Promise<unknown>, callers = CALLERS): Work {
  return { callers, prepare: (kv) => () => call(kv) };
}

/** The whole life of jobs: a caller enqueues one, and waits until its handler has ended. */
function jobs(
  enqueue: (kv: KVClient, queue: Queue, value: string, number: number) => Promise<unknown>,
  handle?: (job: Job) => Promise<unknown>,
): Work {
  const prepare: Work['prepare'] = (kv) => {
    const queue = kv.queue('cost');
    const waiting = new Map<string, () => void>();
    const handler = async (job: Job): Promise<void> => {
      await handle?.(job);
      waiting.get(job.value)?.();
      waiting.delete(job.value);
    };
    queue.work(handler, { concurrency: CALLERS });
    let count = 0;
    return () =>
      new Promise<void>((resolve, reject) => {
        count += 1;
        const value = `${count}${VALUE}`;
        waiting.set(value, resolve);
        enqueue(kv, queue, value, count).catch(reject);
      });
  };
  return { callers: CALLERS, prepare };
}

export const WORKS = {
  set: calls((kv) => kv.set(anyKey('a'), VALUE)),
  'set-alone': calls((kv) => kv.set(anyKey('a'), VALUE), 1),
  'hot-counter': calls((kv) => kv.increment('hits')),
  counters: calls((kv) => kv.increment(anyKey('hits'))),
  transaction: calls((kv) => kv.atomic().set(anyKey('a'), VALUE).set(anyKey('b'), VALUE).commit()),
  job: jobs((_, queue, value) => queue.enqueue(value)),
  'job-with-data': jobs(
    (kv, queue, value, number) => kv.atomic().set(`order/${number}`, VALUE).enqueue(queue, value).commit(),
    (job) => job.atomic().set(`result/${job.id}`, VALUE).commit(),
  ),
};

export type WorkName = keyof typeof WORKS;

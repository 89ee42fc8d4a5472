/** What queues send, over HTTP. `test/apps/testing/queues.test.ts` has what depends on time. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { type CallTrace, codecs, type Job, type KVError } from 'quorumkv-client';
import { waitFor } from '../support/wait-for.js';
import { longTest, tableTest } from '../support/size.js';
import { clientOf, errorOf, held } from './helpers.js';
import { startProxiedNode, VALUE_BYTES_MAX } from './proxied-node.js';
import type { Seen } from './scripted-server.js';

async function setUp(t: ExecutionContext) {
  const node = await startProxiedNode(t);
  const server = await node.serve();
  const kv = clientOf(t, server.address, { autoPipeline: true, timeoutMs: 600_000 });
  const countRequests = (path: RegExp): number => server.seen.filter((seen) => path.test(seen.path)).length;
  return { node, server, kv, countRequests };
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const NUMBERS = Array.from({ length: 640 }, (_, index) => index);

longTest(
  'queue: concurrent enqueues, claims and completions share requests, and keep their order',
  async (t) => {
    const { kv, countRequests } = await setUp(t);
    const queue = kv.queue('numbers', { codec: codecs.json<number>() });
    const { signal } = new AbortController();
    const jobs = await Promise.all(NUMBERS.map((n) => queue.enqueue(n, n === 300 ? { signal } : {})));
    t.is(new Set(jobs.map(({ id }) => id)).size, NUMBERS.length);
    t.is(countRequests(/enqueue/), 3);
    const listed = await collect(queue.jobs('waiting'));
    t.deepEqual(
      listed.map(({ value }) => value),
      NUMBERS,
    );

    const ran: number[] = [];
    const worker = queue.work(({ value }) => ran.push(value), { concurrency: 64, ttlMs: '1h' });
    await waitFor('all jobs have run', () => ran.length === NUMBERS.length);
    await worker.close();
    t.deepEqual(ran, NUMBERS);
    t.is(countRequests(/claim|settle|pipeline/), 11);
    t.like(await queue.stats(), { waiting: 0, active: 0, oldestAgeMs: null });
  },
);

longTest('queue: enqueues that wait for an earlier request share the next one, unless aborted', async (t) => {
  const { node, server, kv, countRequests } = await setUp(t);
  const { step, release } = held(node.step);
  server.script(step);
  const stop = new AbortController();
  const abortable = (value: string) => errorOf(t, kv.queue('mail').enqueue(value, { signal: stop.signal }));
  const aborted = [abortable('sent')];
  await waitFor('the first one is sent', () => countRequests(/enqueue/) === 1);
  const later: Promise<unknown>[] = [];
  for (const value of ['a', 'b', 'c']) {
    later.push(kv.queue('mail').enqueue(value, { id: value }));
    aborted.push(abortable('not sent'));
    await setImmediate();
  }
  later.push(kv.queue('mail').enqueue('', { id: 'd', delayMs: '1h' }), kv.queue('mail').remove('d'));
  stop.abort();
  const outcomes = (await Promise.all(aborted)).map(({ outcome }) => outcome);
  t.deepEqual(outcomes, ['unknown', 'not-applied', 'not-applied', 'not-applied']);
  release();
  t.true((await Promise.all(later)).at(-1));
  const values = (await collect(kv.queue('mail').jobs('waiting'))).map(({ value }) => value);
  t.deepEqual([values, countRequests(/enqueue|settle|pipeline/)], [['sent', 'a', 'b', 'c'], 2]);
});

longTest('queue: a job that is refused does not fail those that were enqueued with it', async (t) => {
  const { kv } = await setUp(t);
  const queue = kv.queue('mail');
  const results = await Promise.allSettled([
    queue.enqueue('first'),
    queue.enqueue('far', { delayMs: Number.MAX_SAFE_INTEGER }),
    queue.enqueue('x'.repeat(VALUE_BYTES_MAX + 1)),
    queue.enqueue('last'),
  ]);
  t.deepEqual(
    results.map((result) => (result.status === 'rejected' ? (result.reason as KVError).code : 'ok')),
    ['ok', 'bad-request', 'too-large', 'ok'],
  );
  t.like(await queue.stats(), { waiting: 2 });
});

test('queue: lost responses double no job and use up no attempt', async (t) => {
  const { node, server, kv } = await setUp(t);
  const queue = kv.queue('mail', { codec: codecs.bytes });
  const answered = new Set<string>();
  server.script((response, seen, socket) => {
    (answered.has(seen.path) ? node.step : node.loseResponse)(response, seen, socket);
    answered.add(seen.path);
  });
  await queue.enqueue(Uint8Array.of(255, 0));
  const events: unknown[] = [];
  const worker = queue.work(({ value, attempt }) => events.push([value, attempt]), {
    onError: (error) => events.push(error),
  });
  await waitFor('the job has run', () => events.length > 0);
  await worker.close();
  t.deepEqual(events, [[Uint8Array.of(255, 0), 1]]);
  t.like(await queue.stats(), { waiting: 0, active: 0 });
});

longTest('queue: the workers of 1,000 queues share a few connections', async (t) => {
  const { node, server, kv } = await setUp(t);
  const sockets = new Set<unknown>();
  server.script((response, seen, socket) => {
    sockets.add(socket);
    node.step(response, seen, socket);
  });
  const ran: string[] = [];
  const workers = Array.from({ length: 1000 }, (_, at) =>
    kv.queue(String(at)).work(({ value }) => ran.push(value)),
  );
  const isLastWait = ({ query, bytes }: Seen) =>
    /999(%2F|[^}]*"slots":1)/.test(`${new URLSearchParams(query).toString()}${bytes.toString()}`);
  const hasFewConnections = () => sockets.size < 50;
  await waitFor('the last one waits', () => !hasFewConnections() || server.seen.some(isLastWait));
  t.true(hasFewConnections(), `${sockets.size} connections`);
  await kv.queue('139').enqueue('wake up');
  await waitFor('the job has run', () => ran.length > 0);
  await Promise.all(workers.map((worker) => worker.close()));
  t.deepEqual(ran, ['wake up']);
  t.true(hasFewConnections(), `${sockets.size} connections`);
});

for (const [ending, end] of Object.entries({
  returns: () => undefined,
  commits: (job: Job) => job.atomic().increment('done').commit(),
}))
  tableTest(`queue: when a handler ${ending}, its result and the next claim share a request`, async (t) => {
    const { kv, countRequests } = await setUp(t);
    const queue = kv.queue('mail');
    await Promise.all(NUMBERS.slice(0, 20).map(() => queue.enqueue('')));
    let count = 0;
    const worker = queue.work((job) => ((count += 1), end(job)));
    await waitFor('all jobs have run', () => count === 20);
    await worker.close();
    t.is(countRequests(/claim|settle|txn|pipeline/), 21);
  });

test('queue: each job begins in the asynchronous context in which its worker was started', async (t) => {
  const { kv } = await setUp(t);
  const storage = new AsyncLocalStorage<string>();
  t.teardown(() => storage.disable());
  await Promise.all(['a', 'b', 'c'].map((value) => kv.queue('mail').enqueue(value)));
  const seen: unknown[] = [];
  const handler = ({ value }: Job) => {
    seen.push(storage.getStore());
    storage.enterWith(value);
  };
  const worker = storage.run('worker', () => kv.queue('mail').work(handler, { concurrency: 2 }));
  await waitFor('all jobs have run', () => seen.length === 3);
  await worker.close();
  t.deepEqual(seen, ['worker', 'worker', 'worker']);
});

/** Gives the calls that `task` makes at once a trace with this digit, which it gets. */
function traced<T>(digit: string, task: (traceparent: string) => T): T {
  const traceparent = `00-${digit.repeat(32)}-${digit.repeat(16)}-01`;
  const start = (trace: unknown): void => void Object.assign(trace as CallTrace, { traceparent });
  subscribe('tracing:quorumkv.call:start', start);
  try {
    return task(traceparent);
  } finally {
    unsubscribe('tracing:quorumkv.call:start', start);
  }
}

longTest('queue: jobs that share a request each carry the trace of their own call', async (t) => {
  const { kv } = await setUp(t);
  const queue = kv.queue('mail');
  await Promise.all([
    traced('a', (value) => queue.enqueue(value)),
    traced('b', (value) => queue.enqueue(value)),
    traced('c', (value) => kv.atomic().enqueue(queue, value).commit()),
    queue.enqueue('none'),
  ]);
  const jobs: Job[] = [];
  const worker = queue.work((job) => jobs.push(job));
  await waitFor('all jobs have run', () => jobs.length === 4);
  await worker.close();
  for (const { traceparent = 'none', value } of jobs) t.is(traceparent, value);
});

longTest('queue: an error without a working onError becomes a warning', async (t) => {
  const { kv } = await setUp(t);
  const queue = kv.queue('mail', { maxAttempts: 1 });
  const fail = (): Promise<never> => Promise.reject(new Error('no mailbox'));
  for (const [id, options, end] of [
    ['a', {}, ''],
    ['b', { onError: fail }, '; then onError threw: no mailbox'],
  ] as const) {
    await queue.enqueue('', { id });
    const worker = queue.work(fail, options);
    const [warning] = (await once(process, 'warning')) as [Error];
    await worker.close();
    t.is(warning.message, `queue "mail", job "${id}", attempt 1 of 1: no mailbox${end}`);
  }
});

longTest('queue: a namespace has queues of its own, and a transaction may enqueue into any', async (t) => {
  const { node, kv } = await setUp(t);
  const shop = kv.namespace('shop:', { codec: codecs.json<number>() });
  const [inner, outer] = [shop.queue('mail'), kv.queue('mail')];
  const atomic = shop
    .atomic()
    .enqueue(inner, 1, { id: 'a' })
    .increment('n')
    .enqueue(outer, 'one', { id: 'a' });
  t.like(await atomic.commit(), {
    counters: [1],
    jobs: [{ id: 'a', duplicate: false }, { duplicate: false }],
  });
  t.like(await atomic.commit(), { counters: [2], jobs: [{ duplicate: true }, { duplicate: true }] });
  t.false((await shop.atomic().check('n', null).enqueue(inner, 2).commit()).ok);
  t.like(await collect(shop.queues()), [{ name: 'mail', namespace: '', waiting: 1 }]);
  t.like(await collect(kv.queues()), [{ namespace: '' }, { name: 'mail', namespace: 'shop:' }]);

  const worker = inner.work((job) => job.atomic().set('result', job.value).commit());
  t.is(await waitFor('the job is done', () => kv.get('shop:result')), '1');
  await worker.close();
  await Promise.all([inner.delete(), outer.delete()]);
  t.deepEqual([...(await node.entries()).keys()], ['shop:n', 'shop:result']);
});

test('queue: a wrong argument is named', async (t) => {
  const { kv } = await setUp(t);
  const queue = kv.queue('mail');
  const calls: readonly (readonly [string, () => unknown])[] = [
    ['name', () => kv.queue('a/b')],
    ['name', () => kv.queue('')],
    ['name', () => kv.queue('x'.repeat(2000))],
    ['attempts', () => kv.queue('mail', { attempts: 3 } as never)],
    ['maxAttempts', () => kv.queue('mail', { maxAttempts: 0 })],
    ['value', () => queue.enqueue({} as never)],
    ['id', () => queue.enqueue('', { id: 7 as never })],
    ['id', () => queue.enqueue('', { id: 'a\nb' })],
    ['delayMs', () => queue.enqueue('', { delayMs: Number.NaN })],
    ['queue', () => kv.atomic().enqueue('mail' as never, '')],
    ['group', () => queue.enqueue('', { group: 7 as never })],
    ['priority', () => queue.enqueue('', { priority: 0.5 })],
    ['runTimeoutMs', () => queue.enqueue('', { runTimeoutMs: 0 })],
    ['replace', () => queue.enqueue('', { replace: true })],
    ['rate', () => queue.configure({ rate: { max: 5 } as never })],
    ['name', () => queue.send('a', '')],
    ['handler', () => queue.work({} as never)],
    ['concurrency', () => queue.work(() => undefined, { concurrency: 0 })],
    ['state', () => queue.jobs('failed' as never).next()],
    ['cron', () => queue.schedule('digest', 'daily at 7', '')],
    ['timeZone', () => queue.schedule('digest', '0 7 * * *', '', { timeZone: 'Berlin' })],
  ];
  for (const [field, call] of calls)
    t.like(await t.throwsAsync(Promise.resolve().then(call)), { name: 'InvalidArgumentError', field });
});

longTest('queue: many callers that await results share one watch, and one short poll', async (t) => {
  const { kv, node, server } = await setUp(t);
  const queue = kv.queue('slow', { keepResultMs: '1h' });
  const jobs = await Promise.all(NUMBERS.slice(0, 80).map(() => queue.enqueue('')));
  for (const { id } of jobs) queue.result(id).catch(() => undefined);
  const isShortPoll = ({ body = {} }: Seen): boolean => JSON.stringify(body).match(/@\d+/g)?.length === 25;
  await waitFor('nothing but short polls is sent', async () => {
    await node.pass(1000);
    return node.watches.length > 0 && server.seen.slice(-3).every(isShortPoll);
  });
  t.is(node.watches[0]?.query.get('key'), 'queues/slow/@ends');
});

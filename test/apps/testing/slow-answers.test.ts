/** What a client leaves behind if answers take longer than its time limit. */

import test from 'ava';
import type { Job, KVClient, KVError } from '../../../client/index.js';
import type { Exchange } from '../../../client/transport/transport.js';
import { longTest, tableTest } from '../../support/size.js';
import { isClaim, setUpWired } from './wired-queue.js';

const OUTAGE_MS = 15_000;

const BROKEN: Exchange = { kind: 'failed', sent: true, timedOutMs: undefined, cause: new Error('reset') };

/** The first request that matches is applied. From then on, none is answered for `OUTAGE_MS`. */
function setUpOutage(isLast: (text: string) => boolean) {
  let over: Promise<unknown> | undefined;
  let isDown = false;
  let onDown = (): void => undefined;
  const down = new Promise<void>((resolve) => (onDown = resolve));
  const scene = setUpWired(async (text, send) => {
    if (isDown) return BROKEN;
    const answer = await send();
    if (over !== undefined || !isLast(text)) return answer;
    isDown = true;
    over = scene.sleep(OUTAGE_MS).then(() => (isDown = false));
    onDown();
    return BROKEN;
  });
  return { ...scene, down };
}

longTest('a job whose claim is answered only after an outage keeps its attempt', async (t) => {
  const { queue, kv, until } = setUpOutage(isClaim);
  const { id } = await until(queue.enqueue('', { maxAttempts: 1, keepResultMs: '1h' }));
  const errors: KVError[] = [];
  kv.queue('jobs').work((job) => job.attempt, { onError: (error) => void errors.push(error as KVError) });
  t.is(await until(queue.result(id, { timeoutMs: '1m' })), 1);
  t.like(errors, [{ retryable: true, outcome: 'unknown' }]);
});

longTest("a close waits for an unanswered claim no longer than the client's time limit", async (t) => {
  const { cluster, queue, kv, until, down } = setUpOutage(isClaim);
  await until(queue.enqueue(''));
  const worker = kv.queue('jobs').work(() => undefined, { onError: () => undefined });
  await until(down);
  const startMs = cluster.world.nowMs;
  await until(worker.close());
  t.true(cluster.world.nowMs - startMs <= 10_000);
});

longTest('a lock that an aborted request has taken is given back after an outage', async (t) => {
  const { kv, until, sleep, down } = setUpOutage((text) => /\/lock|"op":"lock"/.test(text));
  const stop = new AbortController();
  void down.then(() => stop.abort());
  await t.throwsAsync(until(kv.lock('l', { ttlMs: '5m', signal: stop.signal })), { code: 'aborted' });
  await until(sleep(OUTAGE_MS + 3000));
  t.false(await until(kv.has('l')));
});

longTest('a job with a short runTimeoutMs keeps its attempt if its claim is answered late', async (t) => {
  const { queue, kv, until, sleep } = setUpWired(async (text, send) => {
    const answer = await send();
    if (isClaim(text)) await sleep(1600);
    return answer;
  });
  const { id } = await until(queue.enqueue('', { runTimeoutMs: 100, maxAttempts: 1, keepResultMs: '1h' }));
  kv.queue('jobs').work(() => 'done', { ttlMs: 3000 });
  t.is(await until(queue.result(id, { timeoutMs: '1m' })), 'done');
});

const ENDINGS: Record<string, (job: Job) => unknown> = {
  'a return': () => undefined,
  'a commit': (job) => job.atomic().set('k', 'v').commit(),
  'a transaction': (job) => job.transact((tx) => void tx.set('k', 'v')),
};

for (const [name, end] of Object.entries(ENDINGS))
  for (const autoPipeline of [true, false])
    tableTest(
      `${name} that completes a job follows its last report, however slow the one before is (pipelines: ${autoPipeline})`,
      async (t) => {
        const { queue, kv, until, sleep } = setUpWired(
          async (text, send) => {
            if (text.includes('"progress":"50"')) await sleep(300);
            return send();
          },
          { autoPipeline },
        );
        const { id } = await until(queue.enqueue('', { keepResultMs: '1h' }));
        kv.queue('jobs').work(async (job) => {
          void job.progress(50);
          await sleep(10);
          void job.progress(100);
          await end(job);
        });
        await until(queue.result(id));
        t.like(await until(queue.get(id)), { state: 'completed', progress: 100 });
      },
    );

for (const autoPipeline of [true, false])
  longTest(
    `with one slot, a slow commit lets no job pass the next urgent one (pipelines: ${autoPipeline})`,
    async (t) => {
      const { queue, kv, until, sleep } = setUpWired(
        async (text, send) => {
          if (text.includes('"op":"complete"')) await sleep(50);
          return send();
        },
        { autoPipeline },
      );
      for (const value of ['first', 'second']) await until(queue.enqueue(value, { group: 'g', priority: 1 }));
      const { id } = await until(queue.enqueue('last', { keepResultMs: '1h' }));
      const order: string[] = [];
      kv.queue('jobs').work((job) => {
        order.push(job.value);
        // So large a transaction shares no request.
        return job.atomic().set('k', 'v'.repeat(300_000)).commit();
      });
      await until(queue.result(id));
      t.deepEqual(order, ['first', 'second', 'last']);
    },
  );

test('without pipelines, the revocation of a lease follows a slow write with that lease', async (t) => {
  const { kv, until, sleep } = setUpWired(
    async (text, send) => {
      if (text.includes('slow')) await sleep(300);
      return send();
    },
    { autoPipeline: false },
  );
  const lease = await until(kv.lease());
  await t.notThrowsAsync(until(Promise.all([lease.set('slow', 'v'), lease.revoke()])));
  t.false(await until(kv.has('slow')));
});

test('a close ends a request for a lock that waits for a slow release', async (t) => {
  const { kv, until, sleep } = setUpWired(async (text, send) => {
    if (text.includes('unlock')) await sleep(1500);
    return send();
  });
  const [other, closing] = [kv.namespace('app/'), kv.namespace('app/')];
  const first = await until(other.lock('l'));
  const waiting = other.lock('l');
  await until(sleep(100));
  await until(first.release());
  const second = await until(waiting);
  const ends: string[] = [];
  const released = second.release().then(() => ends.push('release'));
  const locked = t
    .throwsAsync(closing.lock('l', { waitMs: 0 }), { code: 'closed' })
    .then(() => ends.push('lock'));
  await until(sleep(200));
  await until(Promise.all([closing.close(), locked, released]));
  t.deepEqual(ends, ['lock', 'release']);
});

longTest(
  'the token of a lock is that of its handover, although its key was written again since',
  async (t) => {
    let asks = 0;
    let handover: string | undefined;
    const { kv, other, until, sleep } = setUpWired(async (text, send) => {
      const answer = await send();
      if (!text.includes('"holder":"waiter"') || (asks += 1) !== 2) return answer;
      await first.release();
      const entry = await other.getEntry('l');
      handover = entry!.revision;
      // As an earlier copy of the request does if it arrives now.
      await other.set('l', entry!.value, { ttlMs: 3000 });
      await sleep(50);
      return answer;
    });
    const first = await until(other.lock('l'));
    const lock = await until(kv.lock('l', { holder: 'waiter', ttlMs: 3000, waitMs: '1m' }));
    t.is(handover, String(lock.token));
    await until(sleep(10_000));
    t.true(lock.isHeld());
  },
);

const UPDATES: Record<
  string,
  (kv: KVClient, change: (text?: string) => Promise<string>) => Promise<unknown>
> = {
  update: (kv, change) => kv.update('k', change),
  transact: (kv, change) => kv.transact(async (tx) => void tx.set('k', await change(await tx.get('k')))),
};

for (const [name, update] of Object.entries(UPDATES))
  tableTest(
    `${name} outlasts a few conflicts while a node holds each call for half of its time limit`,
    async (t) => {
      const { kv, other, until, sleep } = setUpWired(
        async (text, send) => {
          if (!text.includes('/sessions')) await sleep(450);
          return send();
        },
        { timeoutMs: 1000 },
      );
      let runs = 0;
      await until(
        update(kv, async (text = '') => {
          if ((runs += 1) <= 3) await other.set('k', `${text}other `);
          return `${text}own`;
        }),
      );
      t.is(await until(other.get('k')), 'other other other own');
    },
  );

for (const [name, open] of Object.entries({
  watch: (kv: KVClient, signal: AbortSignal) => kv.watch({ prefix: '' }, { signal }).next(),
  subscribe: (kv: KVClient, signal: AbortSignal) => kv.subscribe('news', { signal }),
}))
  test(`an aborted ${name} does not wait for a slow release that has passed its start`, async (t) => {
    const { kv, until, sleep } = setUpWired(async (text, send) => {
      if (text.includes('unlock')) await sleep(1500);
      return send();
    });
    const lock = await until(kv.lock('l'));
    const stop = new AbortController();
    const ends: string[] = [];
    const opened = t.throwsAsync(open(kv, stop.signal), { code: 'aborted' }).then(() => ends.push(name));
    const released = sleep(0)
      .then(() => lock.release())
      .then(() => ends.push('release'));
    await until(sleep(200));
    stop.abort();
    await until(sleep(10));
    t.deepEqual(ends, [name]);
    await until(Promise.all([opened, released]));
  });

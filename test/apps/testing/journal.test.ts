/** What the journal promises to handlers: one order, no stranded job, and errors by identity. */

import test from 'ava';
import { type Job, UnrecoverableError } from 'quorumkv-client';
import { longTest, tableTest } from '../../support/size.js';
import { never, setUp, setUpJob } from './simulated-queue.js';

const times = (length: number) => Array.from({ length }, (_, at) => String(at));

longTest('no order is both shipped and refunded when its race ends within a millisecond', async (t) => {
  const { cluster, queue, enqueue, work, runUntil } = setUp(1);
  await enqueue(...times(40));
  await cluster.until(() => Promise.all(times(20).map((id) => queue.send(id, 'cancel'))));
  const ways: string[] = [];
  work(
    async (job) => {
      const pay = job.step('pay', () => cluster.sleep((Number(job.id) % 20) / 2).then(() => 'paid'));
      const first = await Promise.race([pay, job.sleep('limit', 3), job.receive('cancel')]);
      await job.step(first === 'paid' ? 'ship' : 'refund', () => ways.push(job.id));
      await job.sleep('later', 1500);
    },
    { concurrency: 20 },
  );
  await runUntil(async () => (await queue.stats()).completed === 40);
  t.is(ways.length, 40);
});

longTest(
  'a look-up after a race keeps its claim and what it has deferred, also through a close',
  async (t) => {
    const { cluster, log, work, get, runUntil } = await setUpJob();
    const client = cluster.client();
    const handler = async (job: Job) => {
      await Promise.race([Promise.all([job.receive('a'), job.receive('b')]), job.sleep('limit', 100)]);
      job.defer(() => log.push('released'));
      log.push('begun');
      await cluster.sleep(10_000);
      log.push('ended');
    };
    const worker = work(handler, {}, client);
    await runUntil(() => log.length > 0);
    await cluster.until(() => worker.close().then(() => client.close()));
    t.deepEqual([log, (await get())?.state], [['begun', 'ended', 'released'], 'completed']);
  },
);

longTest('a look-up keeps what it has deferred when a close stops another branch', async (t) => {
  const { cluster, log, work, note } = await setUpJob();
  const worker = work(async (job) => {
    job.defer(() => log.push('released'));
    const loser = job.step('slow', () => cluster.sleep(5500)).then(() => note(job, 'next'));
    await Promise.race([(async () => loser)(), note(job, 'fast')]);
    await cluster.sleep(6000);
    log.push('ended');
  });
  await cluster.run(300);
  await cluster.until(() => worker.close({ timeoutMs: 10_000 }));
  t.deepEqual(log, ['fast', 'ended', 'released']);
});

longTest('a job returns if its worker dies during work that it could not see', async (t) => {
  const { cluster, queue, work, get } = await setUpJob();
  const client = cluster.client();
  const handler = (job: Job) =>
    Promise.all([
      (async () => [await job.receive('answer')])(),
      cluster.sleep(1000).then(() => job.step('ask', ({ atomic }) => atomic.send(queue, 'a', 'answer'))),
    ]);
  work(handler, {}, client);
  await cluster.run(500);
  await cluster.until(() => client.close());
  work(handler);
  await cluster.skip('2m');
  t.like(await get(), { state: 'completed' });
});

longTest('a race keeps its winner when a look-up before it is slow in a later run', async (t) => {
  const { cluster, log, work, note, get } = await setUpJob();
  const lookUpsMs = [10, 90_000];
  work(async (job) => {
    const step = async (name: string, ms: number) => [
      await job.step(name, () => cluster.sleep(ms).then(() => name)),
    ];
    const fast = cluster.sleep(lookUpsMs.shift() ?? 0).then(() => step('fast', 0));
    await note(job, `after ${String(await Promise.race([fast, step('slow', 100)]))}`);
    await job.sleep('rest', 500);
    if (job.attempt === 1) throw new Error('once');
  });
  await cluster.run(95_000);
  t.deepEqual([log, (await get())?.state], [['after fast'], 'completed']);
});

longTest('a step may fail in an async function that is awaited only later', async (t) => {
  const { cluster, errors, work, failOnce, get } = await setUpJob();
  work(async (job) => {
    const later = (async () => {
      await failOnce(job, 'mail');
    })();
    await cluster.sleep(100);
    await later;
  });
  await cluster.run(2000);
  t.deepEqual([errors, (await get())?.state], [['no mail'], 'completed']);
});

test('a function that catches the error of its step wins a race against a slow step', async (t) => {
  const { cluster, log, work, failOnce } = await setUpJob();
  work(async (job) => {
    const pay = async () => failOnce(job, 'pay').catch(() => 'declined');
    const slow = async () => job.step('slow', () => cluster.sleep(300));
    log.push(await Promise.race([pay(), slow()]));
  });
  await cluster.run(1000);
  t.deepEqual(log, ['pay', 'declined']);
});

longTest('an error with the text of a caught one is another error', async (t) => {
  const { cluster, log, work, note, failOnce, get } = await setUpJob();
  work(async (job) => {
    await failOnce(job, 'charge').catch(() => note(job, 'bill'));
    if (job.attempt === 1) throw new Error('no charge');
  });
  await cluster.run(2000);
  t.deepEqual([log, (await get())?.state], [['charge', 'bill'], 'completed']);
});

for (const between of ['step', 'sleep', 'plain await'] as const)
  longTest(`a step that follows a ${between} in another branch does not make a failure final`, async (t) => {
    const { cluster, log, work, note, failOnce, get } = await setUpJob();
    let open = 0;
    work(async (job) => {
      open += 1;
      job.defer(() => t.is((open -= 1), 0));
      const other = async () => {
        await job.step('slow', () => cluster.sleep(100));
        if (between !== 'step') await (between === 'sleep' ? job.sleep('rest', 300) : cluster.sleep(50));
        await note(job, 'next');
      };
      const [first] = await Promise.allSettled([failOnce(job, 'flaky'), other()]);
      if (first.status === 'rejected') throw first.reason;
    });
    await cluster.run(3000);
    t.deepEqual([log, (await get())?.state], [['flaky', 'next', 'flaky'], 'completed']);
  });

for (const end of ['an error of its own', 'a snooze'])
  longTest(`all failed steps of an allSettled run again after ${end}`, async (t) => {
    const { cluster, log, work, note, failOnce, get } = await setUpJob();
    work(async (job) => {
      const slow = job.step('slow', () => cluster.sleep(100));
      const other = end === 'a snooze' ? slow : slow.then(() => note(job, 'next'));
      const results = await Promise.allSettled([...times(30).map((name) => failOnce(job, name)), other]);
      if (results.every(({ status }) => status === 'fulfilled')) return undefined;
      if (end === 'a snooze') return job.snooze(100);
      throw new Error('some have failed');
    });
    await cluster.run(8000);
    t.deepEqual([log.slice(-30), (await get())?.state], [times(30), 'completed']);
  });

longTest('a reaction makes a failure final, even after another branch and a plain await', async (t) => {
  const { cluster, log, work, note, failOnce, get } = await setUpJob();
  let open = 0;
  work(async (job) => {
    open += 1;
    try {
      const [ship] = await Promise.allSettled([
        failOnce(job, 'ship'),
        job.step('slow', () => cluster.sleep(100)),
      ]);
      await cluster.sleep(50);
      if (ship.status === 'fulfilled') return;
      await note(job, 'refund');
      throw ship.reason;
    } finally {
      open -= 1;
    }
  });
  await cluster.run(8000);
  t.deepEqual([log, open, (await get())?.state], [['ship', 'refund'], 0, 'dead']);
});

test('a failing step and a saga call their handler once', async (t) => {
  const { cluster, queue, log, work, note, failOnce, stats } = await setUpJob();
  await cluster.until(() => queue.remove('a'));
  for (const id of ['plain', 'saga']) await cluster.until(() => queue.enqueue('', { id, maxAttempts: 1 }));
  work(async (job) => {
    log.push('call');
    await failOnce(job, job.id).catch(async (error: unknown) => {
      if (job.id === 'saga') await note(job, 'undo');
      throw error;
    });
  });
  await cluster.run(500);
  t.deepEqual([log, (await stats()).dead], [['call', 'plain', 'call', 'saga', 'undo'], 2]);
});

for (const [title, options, waitMs] of [
  ['waits only once', {}, 65_000],
  ['with idleMs does not wait', { idleMs: 0 }, 5000],
] as const)
  longTest(`a retried saga ${title} for the step that has undone it`, async (t) => {
    const { cluster, queue, work, note, failOnce, get, runUntil } = await setUpJob();
    work(async (job) => {
      const [, charge] = await Promise.allSettled([note(job, 'reserve'), failOnce(job, 'charge')]);
      if (charge.status === 'fulfilled') return job.sleep('rest', 1000);
      await note(job, 'undo');
      throw charge.reason;
    }, options);
    await runUntil(async () => (await queue.stats()).dead === 1);
    await cluster.until(() => queue.retry('a'));
    await cluster.run(waitMs);
    t.is((await get())?.state, 'completed');
  });

test('a dry run commits nothing, and leaves no rejection unhandled', async (t) => {
  const { cluster, kv, log, work, note, failOnce, get } = await setUpJob();
  let calls = 0;
  work(async (job) => {
    const commits = [() => job.atomic().set('k', 'v').commit(), () => job.transact((tx) => tx.set('k', 'v'))];
    for (const commit of (calls += 1) === 2 ? commits : []) {
      void commit();
      await commit().catch(() => log.push('refused'));
    }
    const other = job.step('slow', () => cluster.sleep(50)).then(() => note(job, 'next'));
    const [charge] = await Promise.allSettled([failOnce(job, 'charge'), other]);
    if (charge.status === 'rejected') throw charge.reason;
  });
  await cluster.run(500);
  t.deepEqual([log, (await get())?.state], [['charge', 'next', 'refused', 'refused'], 'delayed']);
  t.false(await cluster.until(() => kv.has('k')));
});

longTest('no charge follows a bill that was cut off, even if the next run fails before it', async (t) => {
  const { cluster, log, work, failOnce, get } = await setUpJob();
  const client = cluster.client();
  const handler = (job: Job) =>
    failOnce(job, 'charge').catch(() => {
      if (job.attempt === 2) throw new Error('a bug');
      return job.step('bill', () => (log.push('bill'), cluster.sleep(500)));
    });
  work(handler, { ttlMs: 1000 }, client);
  await cluster.run(300);
  await cluster.until(() => client.close());
  work(handler);
  await cluster.run(12_000);
  t.deepEqual([log, (await get())?.state], [['charge', 'bill', 'bill'], 'completed']);
});

longTest('a message that came before a timer wins, even if its receive is called after both', async (t) => {
  const { cluster, log, work, send } = await setUpJob();
  work(async (job) => {
    const limit = job.sleep('limit', 500).then(() => 'limit');
    for (const name of times(3)) {
      log.push(await Promise.race([limit, job.receive(name)]));
      await job.step(`after ${name}`, () => cluster.sleep(1000));
    }
  });
  for (const name of times(3)) {
    await send(name, name);
    await cluster.run(350);
  }
  await cluster.run(3000);
  t.deepEqual(log, ['0', '1', 'limit']);
});

for (const hasSteps of [false, true])
  tableTest(
    `a loop ${hasSteps ? 'with' : 'without'} steps gets all timely messages from a late worker`,
    async (t) => {
      const { cluster, log, work, send } = await setUpJob();
      const handler = async (job: Job) => {
        const limit = job.sleep('limit', '3s').then(() => 'limit');
        for (const name of times(4)) {
          log.push(await Promise.race([job.receive(name), limit]));
          if (hasSteps) await job.step(`after ${name}`, () => undefined);
        }
      };
      const worker = work(handler);
      await cluster.run(500);
      await cluster.until(() => worker.close());
      for (const name of times(4)) {
        await send(name, name);
        await cluster.run(1000);
      }
      work(handler);
      await cluster.run(1000);
      t.deepEqual(log, ['0', '1', '2', 'limit']);
    },
  );

longTest('a parent that races its children against a timer leaves them its slot', async (t) => {
  const { cluster, queue, log, work } = await setUpJob();
  work(async (job) => {
    if (job.id !== 'a') return job.value;
    const children = Promise.all(times(2).map((name) => job.call(name, queue, name)));
    return void log.push(await Promise.race([children, job.sleep('limit', '2s')]));
  });
  await cluster.run(3000);
  t.deepEqual(log, [times(2)]);
});

longTest('a step that has lost its race does not make a later wait reach runTimeoutMs', async (t) => {
  const { cluster, kv, queue, errors, work } = setUp(1);
  await cluster.until(() => queue.enqueue('', { id: 'a', runTimeoutMs: '2s' }));
  const aborted: boolean[] = [];
  work(async (job) => {
    const slow = job.step('slow', async ({ atomic }) => {
      await cluster.sleep(3000);
      aborted.push(job.signal.aborted);
      atomic.set('late', 'v');
    });
    await Promise.race([slow, job.sleep('limit', 300)]);
    await job.sleep('later', '4s');
  });
  await cluster.run(8000);
  t.deepEqual([aborted, errors, await cluster.until(() => kv.get('late'))], [[true], [], undefined]);
  t.like(await cluster.until(() => queue.get('a')), { state: 'completed', attempt: 1 });
});

for (const others of [0, 40])
  longTest(
    `messages and timers keep their order while no worker runs, beside ${others} timers`,
    async (t) => {
      const { cluster, log, work, send } = await setUpJob();
      const handler = (job: Job) => {
        const waits = {
          last: job.receive('last'),
          '4s': job.receive('4s', { waitMs: '4s' }),
          second: job.receive('second'),
          '2s': job.sleep('2s', '2s'),
          first: job.receive('first'),
        };
        const logged = Object.entries(waits).map(([name, wait]) => wait.then(() => log.push(name)));
        return Promise.all([...logged, ...times(others).map((name) => job.sleep(name, '1h'))]);
      };
      const worker = work(handler);
      await cluster.run(1000);
      await cluster.until(() => worker.close());
      for (const name of ['first', 'second', 'last']) {
        await send(name);
        await cluster.run(2000);
      }
      work(handler);
      await cluster.run(500);
      t.deepEqual(log, ['first', '2s', 'second', '4s', 'last']);
    },
  );

test('a job that awaits a message is listed at the end of its wait', async (t) => {
  const { cluster, queue, work } = await setUpJob();
  work((job) => job.receive('m', { waitMs: '3h' }));
  await cluster.until(() => queue.enqueue('', { id: 'b', delayMs: '2h' }));
  await cluster.run(500);
  const listed: unknown[] = [];
  await cluster.until(async () => {
    for await (const { id, runAt } of queue.jobs('delayed')) listed.push(id, runAt?.getUTCHours());
  });
  t.deepEqual(listed, ['b', 2, 'a', 3]);
});

longTest('a cancel leaves no rejection unhandled, and reaches the finally', async (t) => {
  const { cluster, queue, log, work } = await setUpJob();
  work(async (job) => {
    const paid = job.receive('paid').then(() => true);
    const helper = (async () => [await job.receive('other')])();
    await job.step('remind', () => cluster.sleep(3000)).finally(() => log.push('finally'));
    await Promise.all([paid, helper]);
  });
  await cluster.run(300);
  await cluster.until(() => queue.cancel('a'));
  await cluster.run(4000);
  t.deepEqual(log, ['finally']);
});

longTest('jobs that were lost once share a worker, and no new job waits for those lost twice', async (t) => {
  const { cluster, enqueue, work } = setUp(1);
  await enqueue(...times(20));
  const counts: number[] = [];
  for (const fresh of [[], [], ['x', 'y']]) {
    const [client, started] = [cluster.client(), new Set<string>()];
    await enqueue(...fresh);
    work(({ id }) => (started.add(id), never()), { concurrency: 20, ttlMs: 1000 }, client);
    await cluster.run(500);
    counts.push(started.size);
    await cluster.until(() => client.close());
    await cluster.run(2000);
  }
  t.deepEqual(counts, [20, 20, 3]);
  // Those that were passed have kept their places.
  const order: string[] = [];
  work(({ id }) => order.push(id));
  await cluster.run(1000);
  t.deepEqual(order, [...times(20).slice(1), 'x', 'y']);
});

longTest('a closing worker begins no step in the second half of its time limit', async (t) => {
  const { cluster, log, errors, work, get } = await setUpJob();
  const handler = async (job: Job) => {
    for (const name of times(3))
      await job.step(name, () => (log.push(name), cluster.sleep(1000))).catch(() => log.push('caught'));
  };
  const worker = work(handler);
  await cluster.run(400);
  await cluster.until(() => worker.close({ timeoutMs: 1000 }));
  work(handler);
  await cluster.run(3000);
  t.deepEqual([log, errors], [['0', '1', '2'], []]);
  t.like(await get(), { state: 'completed', attempt: 1 });
});

longTest('the last of many awaited messages wakes the job at once, and counts once', async (t) => {
  const { cluster, log, work, send, get } = await setUpJob();
  work(async (job) => {
    log.push(await Promise.race(times(30).map((name) => job.receive(name))));
    await job.sleep('rest', '1h');
  });
  await cluster.run(500);
  await send('29', 'last');
  await cluster.run(500);
  t.deepEqual([log, (await get())?.steps], [['last'], 31]);
});

test('the jobs of one transaction differ in their ids and keys', async (t) => {
  const { cluster, kv } = setUp(1);
  const [a, b, seen] = [kv.queue('a'), kv.queue('b'), new Set<string>()];
  await cluster.until(() => kv.atomic().enqueue(a, '').enqueue(b, '').commit());
  for (const queue of [a, b]) queue.work(({ id, key }) => seen.add(id).add(key));
  await cluster.run(500);
  t.is(seen.size, 4);
});

longTest('a step has attempts of its own, whose pauses hold no worker', async (t) => {
  const { cluster, queue, log, work, get } = await setUpJob();
  const fail = ({ attempt }: { attempt: number }) =>
    Promise.reject(new Error(String(log.push(`${attempt} at ${cluster.now.getUTCHours()}`))));
  work((job) => job.step('ship', fail, { maxAttempts: 4, backoffMs: '1h', backoffMaxMs: '3h' }));
  await cluster.skip('2h');
  t.like(await get(), { state: 'delayed' });
  t.like(await cluster.until(() => queue.steps('a')), [{ failedAttempts: 2, error: '2' }]);
  await cluster.skip('5h');
  t.like(await get(), { state: 'dead', attempt: 1 });
  await cluster.until(() => queue.retry('a'));
  await cluster.run(500);
  t.deepEqual(log, ['1 at 0', '2 at 1', '3 at 3', '4 at 6', '1 at 7']);
});

for (const isAwaited of [true, false])
  longTest(
    `a step keeps to its attempts if it is ${isAwaited ? 'awaited after a sleep' : 'never awaited'}`,
    async (t) => {
      const { cluster, log, work, get } = await setUpJob();
      work(async (job) => {
        const fail = () => Promise.reject(new Error(String(log.push('charge'))));
        const charge = job.step('charge', fail, { maxAttempts: 1 });
        await job.sleep('rest', 500);
        if (isAwaited) await charge;
      });
      await cluster.run(5000);
      t.deepEqual([log, (await get())?.state], [['charge'], 'dead']);
    },
  );

test('a step within a step runs once, however many attempts the outer one takes', async (t) => {
  const { cluster, log, work, note, failOnce, get } = await setUpJob();
  work((job) =>
    job.step('outer', () => note(job, 'alert').then(() => failOnce(job, 'inner')), { backoffMs: 0 }),
  );
  await cluster.run(500);
  t.deepEqual([log, (await get())?.state], [['alert', 'inner', 'inner'], 'completed']);
});

longTest('an error keeps the name of its class, and the classes that the worker is given', async (t) => {
  const { cluster, log, work, failOnce } = await setUpJob();
  class PaymentError extends Error {}
  class Declined extends PaymentError {}
  const inspect = (error: unknown) => log.push(error instanceof PaymentError && error.name);
  work(
    (job) =>
      failOnce(job, 'charge', new Declined('no'))
        .catch(inspect)
        .then(() => job.sleep('rest', 500)),
    { errors: [PaymentError] },
  );
  await cluster.run(2000);
  t.deepEqual(log, ['charge', 'Declined', 'Declined']);
});

test('a subclass of UnrecoverableError is one, whatever its name', async (t) => {
  const { cluster, work, failOnce, get } = await setUpJob();
  class Fraud extends UnrecoverableError {
    override readonly name = 'Fraud';
  }
  work((job) => failOnce(job, 'check', new Fraud('no')));
  await cluster.run(2000);
  t.like(await get(), { state: 'dead', attempt: 1 });
});

longTest('a conflict in the transact of a step or of a job uses no attempt', async (t) => {
  const { cluster, kv, queue, errors, work } = setUp(1);
  work(
    async (job) => {
      await job.transact('count', async (tx) => tx.set('steps', `${(await tx.get('steps')) ?? ''}x`));
      await job.sleep('rest', 100);
      return job.transact(async (tx) => {
        const count = Number((await tx.get('jobs')) ?? 0);
        tx.set('jobs', String(count + 1));
        return String(count);
      });
    },
    { concurrency: 20 },
  );
  const run = async () => queue.result((await queue.enqueue('', { maxAttempts: 1, keepResultMs: '1h' })).id);
  t.deepEqual(new Set(await cluster.until(() => Promise.all(times(20).map(run)))).size, 20);
  t.deepEqual([await cluster.until(() => kv.get('steps')), errors], ['x'.repeat(20), []]);
});

test('a progress that is too long is reported, and fails nothing', async (t) => {
  const { cluster, errors, work, get } = await setUpJob();
  work((job) => job.progress('x'.repeat(1001)));
  await cluster.run(500);
  t.deepEqual(
    [(await get())?.state, errors],
    ['completed', ['progress must be at most 1000 characters as JSON']],
  );
});

test('the concurrency of a worker can change', async (t) => {
  const { cluster, enqueue, work } = setUp(1);
  await enqueue(...times(20));
  let running = 0;
  const worker = work(() => ((running += 1), cluster.sleep(700).then(() => (running -= 1))));
  for (const concurrency of [1, 5, 2]) {
    worker.concurrency = concurrency;
    await cluster.run(1000);
    t.is(running, concurrency);
  }
  t.throws(() => (worker.concurrency = 0), { code: 'invalid-argument' });
});

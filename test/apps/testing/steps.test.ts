/** Steps, sleeps and messages of jobs, on a simulated cluster. */

import test from 'ava';
import type { Job } from 'quorumkv-client';
import { messageOf } from '../../../client/errors.js';
import { longTest } from '../../support/size.js';
import { EMPTY, never, setUp, setUpJob } from './simulated-queue.js';

test('a dead job goes on at the step that failed, with the same values and keys', async (t) => {
  const { cluster, kv, queue, log, work, get } = await setUpJob();
  const keys: string[] = [];
  work(async (job) => {
    const charge: { at: string } = await job.step('charge', ({ atomic }) => {
      atomic.increment('charges');
      return { at: new Date(0) };
    });
    log.push(charge.at);
    await job.step('ship', ({ key, atomic }) => {
      atomic.increment('parcels');
      if (keys.push(key) <= 3) throw new Error('no van');
    });
  });
  await cluster.run(4000);
  t.like(await get(), { state: 'dead', error: 'no van' });
  t.like(await cluster.until(() => queue.steps('a')), [{ name: 'charge', value: { at: log[0] } }]);
  await cluster.until(() => queue.retry('a'));
  await cluster.run(500);
  t.deepEqual([log, new Set(keys).size], [Array(4).fill('1970-01-01T00:00:00.000Z'), 1]);
  t.deepEqual(await cluster.until(() => kv.getMany(['charges', 'parcels'])), ['1', '1']);
  t.deepEqual(await cluster.until(() => queue.steps('a')), []);
});

longTest('a wait holds no worker, uses no attempt, and is seen by no catch or finally', async (t) => {
  const { cluster, kv, queue, log, errors, work, send, get } = await setUpJob();
  t.deepEqual([await send('early', 1), await send('early', 2)], ['sent', 'duplicate']);
  work(async (job) => {
    try {
      const values = [
        await job.receive('early'),
        await job.receive('later'),
        await job.receive('too late', { waitMs: '2d' }),
      ];
      await job.sleep('rest', '7d');
      log.push(values, job.attempt, cluster.now.getUTCDate());
    } catch {
      log.push('catch');
    } finally {
      log.push('finally');
    }
  });
  await cluster.skip('1d');
  t.like(await get(), { state: 'delayed', wakeOn: ['later'], runAt: undefined });
  await cluster.until(() => kv.transact((tx) => void tx.send(queue, 'a', 'later')));
  await cluster.skip('3d');
  await send('too late', 3);
  await cluster.skip('7d');
  t.deepEqual([log, errors, await send('gone')], [[[1, null, undefined], 1, 11, 'finally'], [], 'missing']);
});

longTest('Promise.all runs steps and waits side by side, and a failure repeats no other step', async (t) => {
  const { cluster, log, errors, work, note, send } = await setUpJob();
  work(async (job) => {
    await Promise.all([
      job.step('slow', () => cluster.sleep(300).then(() => log.push('slow'))),
      job.step('flaky', () => (job.attempt === 1 ? Promise.reject(new Error('once')) : log.push('flaky'))),
      job.sleep('long', '3h'),
      job.sleep('short', '2h').then(() => note(job, 'after short')),
      job.receive('m').then(() => note(job, 'after m')),
    ]);
    log.push(cluster.now.getUTCHours());
  });
  await cluster.run(2000);
  await send('m');
  await cluster.skip('6h');
  t.deepEqual([log, errors], [['slow', 'flaky', 'after m', 'after short', 3], ['once']]);
});

longTest('a race has the same winner in every run', async (t) => {
  const { cluster, log, work, send, stats } = await setUpJob();
  work(async (job) => {
    const answer = await Promise.race([job.receive('yes'), job.receive('no')]);
    const slow = job.step('slow', () => cluster.sleep(3000).then(() => 'step'));
    log.push(`${String(answer)} ${(await Promise.race([slow, job.sleep('limit', '1s')])) ?? 'limit'}`);
    for (const name of ['one', 'two']) await job.sleep(name, '1h');
  });
  await cluster.run(500);
  await send('no', 'no');
  await cluster.run(5000);
  await send('yes', 'yes');
  await cluster.skip('3h');
  t.deepEqual(new Set(log), new Set(['no limit']));
  t.like(await stats(), EMPTY);
});

longTest('the loser of a race does not suspend the job, until it is awaited again', async (t) => {
  const { cluster, log, errors, work, note, send } = await setUpJob();
  work(async (job) => {
    await job.sleep('until noon', 12 * 3_600_000 - cluster.nowMs);
    const paid = job.receive('paid').then(() => true);
    for (let day = 1; ; day += 1) {
      if (await Promise.race([paid, job.sleep(`day ${day}`, '1d').then(() => false)])) break;
      await note(job, `reminder ${day}`);
    }
    await cluster.sleep(200);
    log.push('thanks');
  });
  await cluster.skip('3d');
  await send('paid');
  await cluster.run(2000);
  t.deepEqual([log, errors], [['reminder 1', 'reminder 2', 'thanks'], []]);
});

longTest('every run gets the same copy of an error, with its causes and data', async (t) => {
  const { cluster, log, errors, work, note, failOnce } = await setUpJob();
  class Declined extends Error {}
  const cause = Object.assign(new Declined('declined'), { code: 'E42', config: { token: 'secret' } });
  const thrown = new TypeError('fetch failed', { cause });
  Object.assign(thrown, { response: new Response('', { status: 402 }), self: thrown, big: 1n });
  const caught: Error[] = [];
  work(async (job) => {
    await failOnce(job, 'charge', thrown).catch(
      (error: unknown) => (caught.push(error as Error), note(job, 'bill')),
    );
    await job.sleep('rest', '1h');
  });
  await cluster.skip('2h');
  t.deepEqual([log, errors, caught.length], [['charge', 'bill'], [], 2]);
  t.deepEqual(caught[0], caught[1]);
  for (const error of caught) {
    t.like(error, { message: 'fetch failed', response: { status: 402 } });
    t.like(error.cause, { code: 'E42', config: undefined });
    t.true(error instanceof TypeError && error.cause instanceof Error && !(error.cause instanceof Declined));
  }
});

for (const [way, wrap] of Object.entries({
  'as it is': (error: Error) => error,
  'as a cause': (cause: Error) => new Error('not shipped', { cause }),
  'in an AggregateError': (error: Error) => new AggregateError([error], 'not shipped'),
}))
  longTest(`a final error that is thrown ${way} ends the job, and a retry runs only its steps`, async (t) => {
    const { cluster, queue, log, work, note, failOnce, get } = await setUpJob();
    work(async (job) => {
      await failOnce(job, 'charge').catch(() => note(job, 'bill'));
      try {
        await Promise.all([failOnce(job, 'ship'), failOnce(job, 'label')]);
      } catch (error) {
        await note(job, 'refund');
        throw wrap(error as Error);
      }
    });
    await cluster.run(5000);
    t.deepEqual(log, ['charge', 'bill', 'ship', 'label', 'refund']);
    t.like(await get(), { state: 'dead', attempt: 1 });
    t.regex((await get())!.error!, /no ship.*step "ship".*retry/);
    await cluster.until(() => queue.retry('a'));
    await cluster.run(500);
    t.deepEqual([log.slice(5), (await get())?.state], [['ship', 'label'], 'completed']);
  });

longTest('a final error that is only quoted stays until a retry names its steps', async (t) => {
  const { cluster, queue, log, work, note, failOnce, get } = await setUpJob();
  work(async (job) => {
    await failOnce(job, 'charge').catch(() => note(job, 'bill'));
    await Promise.all([failOnce(job, 'ship'), failOnce(job, 'label')]).catch(async (error: unknown) => {
      await note(job, 'refund');
      throw new Error(`not shipped: ${messageOf(error)}`);
    });
  });
  for (const resetSteps of [undefined, ['ship', 'label', 'bill', 'unknown']]) {
    await cluster.run(5000);
    t.deepEqual([log, (await get())?.state], [['charge', 'bill', 'ship', 'label', 'refund'], 'dead']);
    t.regex((await get())!.error!, /no ship.*\["ship","label"\].*resetSteps/);
    await cluster.until(() => queue.retry('a', { resetSteps }));
  }
  await cluster.run(500);
  t.deepEqual([log.slice(5), (await get())?.state], [['ship', 'label'], 'completed']);
  await t.throwsAsync(queue.retry('a', { resetSteps: 'ship' as never }), { code: 'invalid-argument' });
});

longTest('no charge follows a bill after a snooze, another error or a retry', async (t) => {
  const { cluster, queue, log, errors, work, note, failOnce, get } = await setUpJob();
  let runs = 0;
  work(async (job) => {
    await failOnce(job, 'charge').catch(() => note(job, 'bill'));
    if ((runs += 1) === 1) return job.snooze(100);
    if (runs <= 4) throw new Error('a bug');
    return undefined;
  });
  await cluster.run(5000);
  t.like(await get(), { state: 'dead', attempt: 3 });
  await cluster.until(() => queue.retry('a'));
  await cluster.run(500);
  t.deepEqual([log, (await get())?.state], [['charge', 'bill'], 'completed']);
  t.regex(errors[0]!, /"charge".*stays failed, even after a snooze/);
});

longTest('neither a step within the failing one nor the next of a pool makes an error final', async (t) => {
  const { cluster, log, work, note, failOnce, get } = await setUpJob();
  work(async (job) => {
    await job.step('ship', async () => {
      if (log.push('ship') > 1) return;
      await note(job, 'alert');
      throw new Error('no van');
    });
    const first = failOnce(job, 'first');
    const next = () => note(job, 'next');
    await Promise.all([first.then(next, next), first.then(String).then(String)]);
  });
  await cluster.run(5000);
  t.deepEqual(log, ['ship', 'alert', 'ship', 'first', 'next', 'first']);
  t.like(await get(), { state: 'completed' });
});

longTest('a job ends without the loser of a race, but waits for a step that is not awaited', async (t) => {
  const { cluster, kv, log, errors, work, get } = await setUpJob();
  work(async (job) => {
    const write = (name: string, ms: number) =>
      job.step(name, ({ atomic }) => cluster.sleep(ms).then(() => atomic.set(name, 'v')));
    job.signal.addEventListener('abort', () => log.push('aborted'));
    void write('unawaited', 1000);
    void write('logged', 1500).catch(() => log.push('failed'));
    await Promise.race([job.step('hung', never), write('late', 2500), job.sleep('limit', 500)]);
  });
  await cluster.run(3000);
  t.deepEqual([log, errors, (await get())?.state], [['aborted'], [], 'completed']);
  t.deepEqual(await cluster.until(() => kv.getMany(['unawaited', 'logged', 'late'])), ['v', 'v', undefined]);
});

longTest('what a run defers is done before the next one, after a wait as after an error', async (t) => {
  const { cluster, log, errors, work, get } = await setUpJob();
  work(
    async (job) => {
      log.push('take');
      job.defer(() => cluster.sleep(300).then(() => log.push('release')));
      job.defer(() => Promise.reject(new Error('stuck')));
      await job.sleep('rest', 100);
      if (job.attempt === 1) throw new Error('once');
    },
    { concurrency: 2 },
  );
  await cluster.run(4000);
  t.is(log.join(), 'take,release,take,release,take,release');
  t.deepEqual([errors, (await get())?.state], [['stuck', 'once', 'stuck', 'stuck'], 'completed']);
});

longTest('replace takes a job in its backoff, but follows one that has stored a step', async (t) => {
  const { cluster, queue, log, work, note } = await setUpJob();
  const replace = (value: string) => cluster.until(() => queue.enqueue(value, { id: 'a', replace: true }));
  work(async (job) => {
    log.push(job.value);
    if (job.value === 'b') await note(job, 'step');
    if (job.attempt === 1) throw new Error('once');
  });
  await cluster.run(300);
  t.like(await replace('b'), { replaced: true });
  await cluster.run(300);
  t.like(await replace('c'), { replaced: true });
  await cluster.run(3000);
  t.deepEqual(log, ['a', 'b', 'step', 'b', 'c', 'c']);
});

test('other work beside a wait is not left behind', async (t) => {
  const { cluster, queue, log, errors, work, note, stats } = await setUpJob();
  work(async (job) => {
    const unawaited = job.receive('answer');
    await cluster.sleep(100);
    await note(job, 'first');
    const ask = () => job.step('ask', ({ atomic }) => atomic.send(queue, 'a', 'answer', 42));
    log.push(await Promise.all([unawaited, cluster.sleep(200).then(ask)]));
  });
  await cluster.run(3000);
  t.deepEqual([log, errors], [['first', [42, undefined]], []]);
  t.like(await stats(), EMPTY);
});

longTest('a new deployment may add and drop steps', async (t) => {
  const { cluster, log, work, note } = await setUpJob();
  const deploy = (...names: string[]) =>
    work(async (job) => {
      for (const name of names) await (name === 'rest' ? job.sleep(name, '1h') : note(job, name));
    });
  const old = deploy('dropped', 'kept', 'rest');
  await cluster.run(500);
  await cluster.until(() => old.close());
  deploy('added', 'kept', 'rest', 'last');
  await cluster.skip('2h');
  t.deepEqual(log, ['dropped', 'kept', 'added', 'last']);
});

test('a worker that has lost its job stores no step, and starts none', async (t) => {
  const { cluster, kv, queue, log, work, note } = await setUpJob();
  work(async (job) => {
    await job
      .step('reserve', ({ atomic }) => (atomic.set('k', 'v'), queue.cancel('a')))
      .catch(() => note(job, 'fallback'))
      .catch((error: unknown) => log.push(messageOf(error)));
  });
  await cluster.run(500);
  t.deepEqual(log, ['the job is lost: it was cancelled or deleted']);
  t.false(await cluster.until(() => kv.has('k')));
});

longTest('a step outlasts an outage, without an error and without using an attempt', async (t) => {
  const { cluster, log, errors, work, get } = await setUpJob();
  work(
    async (job) => {
      await job.step('first', () => (cluster.crash('n1'), log.push('first')));
      await job.step('second', () => log.push(job.attempt));
    },
    { ttlMs: '5s' },
  );
  await cluster.run(9000);
  cluster.heal();
  await cluster.run(4000);
  t.deepEqual([log, errors], [['first', 1], []]);
  t.like(await get(), { state: 'completed' });
});

longTest('a mistake with steps fails its job with a clear error', async (t) => {
  const { cluster, queue, work } = setUp(1);
  const mistakes: [RegExp, (job: Job) => unknown][] = [
    [/already has a step named "s"/, (job) => job.step('s', () => 1).then(() => job.sleep('s', 1))],
    [/don't call commit/, (job) => job.step('s', ({ atomic }) => atomic.commit())],
    [/check on "k" failed in the step "s"/, (job) => job.step('s', ({ atomic }) => atomic.check('k', '1'))],
    [/not awaited/, (job) => void job.step('s', () => Promise.reject(new Error('not awaited')))],
    [/sleep "w" is inside the step "s"/, (job) => job.step('s', () => job.sleep('w', '1h'))],
    [
      /receive "m" is inside the step "s"/,
      (job) => job.step('s', () => cluster.sleep(5).then(() => job.receive('m'))),
    ],
    [/time is missing/, (job) => job.sleep('7d', undefined as never)],
  ];
  work((job) => mistakes[Number(job.value)]![1](job));
  await cluster.until(async () => {
    for (const [at, [message]] of mistakes.entries()) {
      const { id } = await queue.enqueue(String(at), { maxAttempts: 1, keepResultMs: '1h' });
      await t.throwsAsync(queue.result(id), { code: 'job-dead', message });
    }
  });
});

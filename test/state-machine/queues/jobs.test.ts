import test from 'ava';
import {
  JOB_FAILURES_MAX,
  JOB_RESULT_BYTES_MAX,
  JOB_STEPS_BYTES_MAX,
  JOB_STEPS_MAX,
} from '../../../api/queues.js';
import { formatOf } from '../../../state-machine/commands.js';
import { dateOfDeadline } from '../../../state-machine/kv/layout/deadlines.js';
import { minutesRow } from '../../../state-machine/queues/indexes/index-rows.js';
import { decodeFailures, encodeSettings, encodeStoredJob } from '../../../state-machine/queues/records.js';
import { decodeSteps, stepKeys } from '../../../state-machine/queues/steps/step-records.js';
import { countJobs, findCapacity, listMinutes } from '../../../state-machine/queues/indexes/summary.js';
import { DATA_BYTES_ROW } from '../../../state-machine/kv/rows.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { longTest } from '../../support/size.js';
import { TestQueue, job, key, set } from './test-queue.js';

const LARGE = 'x'.repeat(5000);
const times = <T>(length: number, create: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => create(at));

/** Claims and completes one job at a time. */
function drain(queue: TestQueue): string[] {
  const values: string[] = [];
  for (let next; ([next] = queue.claim(1)), next !== undefined; queue.complete(next)) values.push(next.value);
  return values;
}

test('higher priorities come first, but never overtake within a group', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('low', { priority: -1 }), job('g1', { group: 'g' }), job('plain'));
  queue.enqueue(job('g2', { group: 'g', priority: 9 }), job('high', { priority: 1 }));
  t.deepEqual(drain(queue), ['high', 'g1', 'g2', 'plain', 'low']);
});

test('groups take turns, even with one worker', (t) => {
  const queue = new TestQueue();
  for (const group of 'ab') queue.enqueue(...times(3, (at) => job(`${group}${at}`, { group })));
  t.deepEqual(drain(queue), ['a0', 'b0', 'a1', 'b1', 'a2', 'b2']);
});

test('the head of a group joins the end after a snooze, but the front after a release', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('a', { group: 'g' }), job('b'));
  for (const action of ['release', 'snooze'] as const) queue.settle({ action, ...queue.take() });
  t.deepEqual(drain(queue), ['b', 'a']);
});

test('a job holds its group through a backoff, a snooze and a lost claim, until it is dead', (t) => {
  const queue = new TestQueue();
  queue.enqueue(
    job('later', { group: 'g', delayMs: 1e6 }),
    ...['a', 'b'].map((id) => job(id, { id, group: 'g' })),
  );
  for (const action of ['fail', 'snooze', undefined] as const) {
    const claim = queue.take();
    t.is(claim.id, 'a');
    if (action !== undefined) queue.settle({ action, ...claim, delayMs: 1000 });
    t.deepEqual(queue.claim(), []);
    queue.pass(1000);
  }
  t.is(queue.get('a')?.attempt, 2);
  queue.settle({ action: 'fail', ...queue.take(), isFinal: true }, { action: 'retry', id: 'a' });
  t.deepEqual(drain(queue), ['b', 'a']);
});

test('claims keep to the pause, the concurrency and the rate of their queue', (t) => {
  const queue = new TestQueue();
  queue.enqueue(...times(9, () => job('')));
  queue.run(set(key, encodeSettings({ paused: true })));
  t.like(queue.run({ op: 'claim', key, limit: 9, ttlMs: 1 }), { jobs: { length: 0 }, more: false });
  queue.run(set(key, encodeSettings({ concurrency: 2, rate: { max: 3, perMs: 500 } })));
  const first = queue.claim();
  t.deepEqual([first.length, queue.claim().length], [2, 0]);
  queue.complete(...first);
  queue.pass(400);
  t.is(drain(queue).length, 1);
  t.deepEqual(findCapacity(queue.summary, 400), { count: 0, waitMs: 100 });
  for (const [passMs, count] of [
    [99, 0],
    [1, 2],
    [400, 1],
  ] as const) {
    queue.pass(passMs);
    t.is(drain(queue).length, count);
  }
});

test('a result is kept for keepResultMs, and then only the id', (t) => {
  for (const text of ['short', LARGE]) {
    const queue = new TestQueue();
    const input = job(text, { id: 'a', keepResultMs: 100, keepIdMs: 300 });
    queue.enqueue(input);
    const claim = queue.take();
    queue.settle(
      { action: 'progress', ...claim, progress: '50' },
      { action: 'complete', ...claim, result: Buffer.from(text) },
    );
    t.like(queue.get('a'), { state: 'completed', progress: '50' });
    t.deepEqual(queue.get('a')?.result ?? queue.read(`${key}results/a`), Buffer.from(text));
    queue.pass(100);
    t.like(queue.get('a'), { state: 'completed', result: undefined, value: undefined });
    t.deepEqual(queue.folders(), ['records']);
    t.like(queue.enqueue(input), [{ duplicate: true }]);
    queue.pass(200);
    t.deepEqual(queue.folders(), []);
  }
});

test('a job keeps its latest failures, and the queue counts them by the minute', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('', { id: 'a', backoffMs: 0 }));
  for (let at = 1; at <= JOB_FAILURES_MAX + 1; at += 1) {
    const { id, claim } = queue.claim(1, 1000, { worker: `w${at}` })[0]!;
    queue.settle({ action: 'fail', id, claim, error: `e${at}`, stack: `s${at}` });
  }
  const failures = decodeFailures(queue.read(`${key}failures/a`));
  t.is(failures.length, JOB_FAILURES_MAX);
  t.like(failures, [{ attempt: 2, worker: 'w2', error: 'e2', stack: 's2' }]);
  queue.pass(120_000);
  drain(queue);
  const minutes = listMinutes(queue.summary, queue.machine.rows.get(minutesRow(key)), queue.nowMs);
  t.like(minutes.slice(-3), [
    { failed: JOB_FAILURES_MAX + 1 },
    { failed: 0, completed: 0 },
    { completed: 1 },
  ]);
  t.like(queue.summary, { completed: 1, failed: JOB_FAILURES_MAX + 1 });
});

longTest('jobs that fail together return apart, after a backoff that doubles up to its limit', (t) => {
  const queue = new TestQueue();
  queue.enqueue(...times(50, () => job('', { backoffMs: 10_000, backoffMaxMs: 30_000 })));
  for (const backoffMs of [10_000, 20_000, 30_000]) {
    queue.settle(...queue.claim(50).map(({ id, claim }) => ({ action: 'fail', id, claim }) as const));
    const delays = queue.machine
      .entries()
      .flatMap(({ deadlineMs }) =>
        deadlineMs === 0
          ? []
          : dateOfDeadline(deadlineMs, { logTimeMs: queue.nowMs, wallClockOffsetMs: 0 })! - queue.nowMs,
      );
    t.true(new Set(delays).size > 40);
    t.true(delays.every((delayMs) => delayMs >= 0.85 * backoffMs && delayMs <= backoffMs));
    queue.pass(backoffMs);
  }
});

test('a job that crashes its workers takes no others with it', (t) => {
  const queue = new TestQueue();
  queue.enqueue(...times(8, (at) => job(String(at), { maxAttempts: 2 })));
  for (let jobs; (jobs = queue.claim(8, 1000, { worker: 'w' })).length > 0;) {
    if (jobs.some(({ value }) => value === '3')) queue.pass(1000);
    else queue.complete(...jobs);
    t.deepEqual(queue.claim(8, 1000, { busy: true }), []);
  }
  t.deepEqual(queue.states(), ['dead']);
});

test('a claim is not extended after runTimeoutMs', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('', { id: 'a', runTimeoutMs: 1500 }));
  const claim = queue.take();
  for (const [passMs, state] of [
    [900, 'active'],
    [599, 'active'],
    [1, 'lost'],
  ] as const) {
    queue.pass(passMs);
    t.deepEqual(queue.settle({ action: 'extend', ...claim, ttlMs: 1000 }), [state]);
  }
  t.regex(queue.get('a')!.error!, /runTimeoutMs/);
});

test('replace and remove take a job that has not started, and cancel forbids a commit', (t) => {
  const queue = new TestQueue();
  const replace = (value: string) => queue.enqueue(job(value, { id: 'a', replace: true }));
  queue.enqueue(job(LARGE, { id: 'a', delayMs: 50 }), job(LARGE, { id: 'b' }));
  t.like(replace('second'), [{ replaced: true }]);
  t.deepEqual(queue.settle({ action: 'remove', id: 'b' }), ['removed']);
  t.deepEqual(queue.folders(), ['records']);
  const claim = queue.take();
  t.like(replace('third'), [{ replaced: true }]);
  t.deepEqual(queue.settle({ action: 'remove', id: 'a' }), ['missing']);
  t.like(queue.commit({ op: 'cancel', key, id: 'a' }), { results: [{ state: 'cancelled' }] });
  t.is(queue.commit({ op: 'complete', key, ...claim }).status, 'job-lost');
  queue.enqueue(job('fourth', { id: 'a' }));
  t.deepEqual(drain(queue), ['fourth']);
  replace('fifth');
  queue.settle({ action: 'fail', ...queue.take(), isFinal: true });
  t.like(replace('sixth'), [{ replaced: true }]);
  t.deepEqual([drain(queue), queue.folders()], [['sixth'], ['records']]);
});

test('a step commits once with its writes, outlasts a death, and goes with its job', (t) => {
  const queue = new TestQueue();
  const id = queue.enqueue(job('', { maxAttempts: 1 }))[0]!.id;
  const count = { op: 'increment', key: 'n', by: 1 } as const;
  const step = { op: 'step', key, ...queue.take(), name: 'charge', value: Buffer.from('a\nb') } as const;
  t.is(queue.commit(count, step, step).status, 'check-failed');
  t.is(queue.commit(count, step).status, 'txn');
  queue.pass(1000);
  t.is(queue.commit(count, { ...step, name: 'other' }).status, 'job-lost');
  queue.settle({ action: 'retry', id });
  const claim = queue.take();
  t.deepEqual(queue.commit(count, { ...step, ...claim }), { status: 'check-failed', failed: [1] });
  t.like(decodeSteps(queue.get(id)?.inlineSteps), [{ name: 'charge', value: step.value }]);
  queue.complete(claim);
  t.deepEqual([String(queue.read('n')), queue.folders()], ['1', []]);
});

test('in format 7, a step that outgrows the key of its job moves to a bucket, and stays there', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.jobRecords);
  queue.enqueue(job('', { id: 'a' }));
  const claim = queue.take();
  const step = { op: 'step', key, ...claim, name: 's', pending: true } as const;
  queue.commit(step, { ...step, name: 'done', pending: false, value: Buffer.from('1') });
  queue.commit({ ...step, value: Buffer.from(LARGE) });
  queue.settle({ action: 'fail', ...claim, resetSteps: ['s', 'done', 'unknown'] });
  const stored = queue.get('a')!;
  const parts = [stored.inlineSteps, ...[...stepKeys(key, stored)].map((name) => queue.read(name))];
  t.deepEqual(
    parts.map((part) => decodeSteps(part).map(({ name, value }) => [name, value?.length])),
    [[['done', 1]], [['s', undefined]]],
  );
});

test('a message wakes the job that waits for it, whether it comes early or late', (t) => {
  const queue = new TestQueue();
  const send = (name: string) => queue.commit({ op: 'send', key, id: 'a', name });
  const wait = (name: string) => queue.settle({ action: 'snooze', ...queue.take(), wakeOn: [name] });
  t.like(send('early'), { results: [{ state: 'missing' }] });
  queue.enqueue(job('', { id: 'a' }));
  send('early');
  t.like(send('early'), { results: [{ state: 'duplicate' }] });
  t.deepEqual([...wait('early'), ...wait('late')], ['waiting', 'delayed']);
  send('other');
  queue.pass(1e9);
  t.deepEqual(queue.claim(), []);
  send('late');
  t.like(queue.claim(), [{ attempt: 1 }]);
});

for (const [format, countMax, bytesMax] of [
  [FIRST_FORMAT.jobRecords, 1000, 2 ** 20],
  [FIRST_FORMAT.stepJournal, JOB_STEPS_MAX, JOB_STEPS_BYTES_MAX],
] as const)
  test(`the steps and messages of a job are bounded in number and size, in format ${format}`, (t) => {
    const queue = new TestQueue(format);
    queue.enqueue(job('', { id: 'a' }));
    const send = (at: number) => ({ op: 'send', key, id: 'a', name: String(at) }) as const;
    const large = (at: number) => ({ ...send(at), value: Buffer.alloc(JOB_RESULT_BYTES_MAX) });
    queue.commit(send(-2));
    const nearlyFull = { ...queue.get('a')!, steps: countMax - 100, stepBytes: bytesMax - 2 ** 20 };
    queue.run(set(`${key}records/a`, encodeStoredJob(nearlyFull)));
    t.is(queue.commit(...times(4, large)).status, 'job-full');
    t.is(queue.commit(...times(100, send)).status, 'txn');
    t.is(queue.commit(send(-1)).status, 'job-full');
  });

test('a job whose value or step has yet to be imported is dead, and runs once it is whole', (t) => {
  for (const folder of ['jobs', 'steps']) {
    const queue = new TestQueue();
    queue.enqueue(job(LARGE, { id: 'a' }));
    queue.commit({ op: 'send', key, id: 'a', name: 'm', value: Buffer.from(LARGE) });
    const part = queue.machine.entries().find((entry) => entry.key.startsWith(key + folder))!;
    queue.run({ op: 'delete', key: part.key });
    t.deepEqual([queue.claim(), queue.states()], [[], ['dead']]);
    queue.run(set(part.key, Buffer.from(part.value, 'hex')));
    queue.settle({ action: 'retry', id: 'a' });
    t.deepEqual(drain(queue), [LARGE]);
  }
});

test('without room, jobs go on, and errors, progress and results are left out', (t) => {
  for (const isFull of [false, true]) {
    const queue = new TestQueue();
    queue.enqueue(job('', { id: 'a', keepResultMs: 1000, backoffMs: 0 }));
    const bytesMax = queue.machine.count(DATA_BYTES_ROW);
    if (!isFull) queue.run({ op: 'quota', prefix: key, keysMax: 0, bytesMax });
    const text = 'x'.repeat(500);
    queue.run({
      op: 'settle',
      key,
      isFull,
      jobs: [{ action: 'fail', ...queue.take(), error: text, stack: text }],
    });
    const claim = queue.take();
    const jobs = [
      { action: 'progress', ...claim, progress: text },
      { action: 'complete', ...claim, result: Buffer.from(LARGE) },
    ] as const;
    queue.run({ op: 'settle', key, isFull, jobs });
    t.like(queue.get('a'), { state: 'completed', resultDropped: true, error: 'x'.repeat(48) });
    t.true(queue.machine.count(DATA_BYTES_ROW) < bytesMax + 128);
  }
});

longTest('a queue that was deleted counts and serves its new jobs before the old ones are purged', (t) => {
  const queue = new TestQueue();
  for (let at = 0; at < 3; at += 1) queue.enqueue(...times(800, () => job('old')));
  queue.run({ op: 'delete-prefix', prefix: key });
  queue.enqueue(job('new'));
  t.is(countJobs(queue.summary, key, queue.machine.pendingDeletes).waiting, 1);
  t.deepEqual(drain(queue), ['new']);
  queue.machine.purge();
  t.is(queue.machine.rowsOf('j').length, 1);
});

/** A queue of state format 6 with a job in each state, a kept id, and a key that is no job. */
function fillOlderQueue() {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  queue.enqueue(
    ...['done', 'dead', 'held', 'lost'].map((id) => job(id, { id })),
    job('delayed', { delayMs: 500 }),
  );
  queue.complete(queue.take());
  queue.settle({ action: 'fail', ...queue.take(), isFinal: true, error: 'why' });
  const [held] = [queue.take(), queue.take()];
  const waiting = times(600, String);
  queue.enqueue(...waiting.map((id) => job(id, { id })));
  queue.run(set(`${key}waiting/!`, 'no job'));
  return { queue, held, waiting };
}

for (const way of ['an upgrade', 'an import'])
  for (const steps of [0, 3])
    longTest(`claims, order and ids of format 6 survive ${way} and ${steps} steps of conversion`, (t) => {
      const { queue: older, held, waiting } = fillOlderQueue();
      const queue = way === 'an upgrade' ? older : new TestQueue();
      if (queue === older) queue.run({ op: 'upgrade', format: FIRST_FORMAT.jobRecords });
      else
        queue.machine.apply(
          0,
          ...older.machine
            .entries()
            .map((entry) => set(entry.key, Buffer.from(entry.value, 'hex'), entry.deadlineMs || undefined)),
        );
      for (let at = 0; at < steps; at += 1) queue.run({ op: 'convert-jobs', key });
      t.is(queue.summary.hasOlderKeys, steps === 0);
      const added = queue.enqueue(...['done', 'dead', '599', 'new'].map((id) => job(id, { id })));
      t.deepEqual(
        added.map(({ duplicate }) => duplicate),
        [true, true, true, false],
      );
      t.is(queue.commit({ op: 'complete', key, ...held }).status, 'txn');
      queue.pass(1000);
      t.like(queue.get('dead'), { state: 'dead', error: 'why' });
      t.deepEqual(
        [...queue.claimValues(300), ...queue.claimValues(1000)],
        ['lost', ...waiting, 'new', 'delayed'],
      );
      t.is(String(queue.read(`${key}waiting/!`)), 'no job');
      t.deepEqual(queue.machine.rowsOf('qc'), []);
    });

test('a retry after the upgrade may have the hints that its first try had to leave out', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  const session = { clientId: queue.machine.register(0, 60_000), seq: 0, lowestPending: 0 };
  const first = queue.run({ op: 'enqueue', key, jobs: [job('a')], session });
  queue.run({ op: 'upgrade', format: FIRST_FORMAT.jobRecords });
  const retry = { op: 'enqueue', key, jobs: [job('a', { traceparent: 't' })], session } as const;
  t.is(formatOf(retry), FIRST_FORMAT.jobRecords);
  t.deepEqual(queue.run(retry), first);
});

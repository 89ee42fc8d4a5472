/** `replace` of a job that is under way. */

import test from 'ava';
import type { ClaimRef, JobInput } from '../../../state-machine/queues/command.js';
import { TestQueue, job, key, set } from './test-queue.js';

const FORMAT_WITHOUT_REPLACEMENTS = 11;
const long = (value: string): string => value.padEnd(5000, '.');

class RunningJob extends TestQueue {
  readonly running: ClaimRef;

  constructor(value: string, options: Partial<JobInput> = {}, format?: number) {
    super(format);
    this.enqueue(job(value, { id: 'a', ...options }));
    this.running = this.take();
  }

  replace(value: string, options: Partial<JobInput> = {}) {
    return this.enqueue(job(value, { id: 'a', replace: true, ...options }))[0];
  }
}

const ENDS: Record<string, (queue: RunningJob) => unknown> = {
  completes: (queue) =>
    queue.settle({ action: 'complete', ...queue.running, result: Buffer.from(long('r')) }),
  commits: (queue) => queue.commit({ op: 'complete', key, ...queue.running }),
  fails: (queue) => queue.settle({ action: 'fail', ...queue.running, error: 'no' }),
  dies: (queue) => queue.settle({ action: 'fail', ...queue.running, isFinal: true }),
  snoozes: (queue) => queue.settle({ action: 'snooze', ...queue.running, delayMs: 60_000 }),
  'is released': (queue) => queue.settle({ action: 'release', ...queue.running }),
  'loses its claim': (queue) => queue.pass(1000),
};

for (const [how, end] of Object.entries(ENDS))
  test(`the latest replacement runs after the running job ${how}`, (t) => {
    for (const [first, last] of [String, long].flatMap((one) => [String, long].map((two) => [one, two]))) {
      const queue = new RunningJob(first!('first'), { keepResultMs: 60_000, group: 'g' });
      for (const value of [long('second'), last!('third')])
        t.deepEqual(queue.replace(value), { id: 'a', duplicate: false, replaced: true });
      t.deepEqual(queue.claim(), []);
      end(queue);
      const claimed = queue.claim();
      t.like(claimed, [{ id: 'a', value: last!('third'), attempt: 1 }]);
      t.deepEqual(queue.complete(queue.running, ...claimed), ['lost', 'completed']);
      t.deepEqual([queue.states(), queue.folders()], [['completed'], ['records']]);
    }
  });

test('long values survive replacement after replacement', (t) => {
  const queue = new RunningJob(long('0'));
  let claims = [queue.running];
  for (const value of ['1', '2', '3'].map(long)) {
    queue.replace(value);
    queue.complete(...claims);
    claims = queue.claim();
    t.like(claims, [{ value }]);
    t.deepEqual(queue.folders(), ['jobs', 'records']);
  }
});

test('a job with steps keeps its value and its retries, and its replacement gets none of its steps', (t) => {
  const queue = new RunningJob('first');
  queue.commit({ op: 'step', key, ...queue.running, name: 'charge' });
  queue.settle({ action: 'fail', ...queue.running, delayMs: 50 });
  queue.replace('second');
  queue.pass(50);
  const retried = queue.claim();
  t.like(retried, [{ value: 'first', attempt: 2, steps: 1 }]);
  queue.complete(...retried);
  t.like(queue.claim(), [{ value: 'second', attempt: 1, steps: undefined }]);
});

test('the delay of a replacement counts from its enqueue', (t) => {
  const queue = new RunningJob('first');
  queue.replace('second', { delayMs: 500 });
  queue.pass(300);
  queue.complete(queue.running);
  queue.pass(199);
  t.deepEqual(queue.states(), ['delayed']);
  queue.pass(1);
  t.deepEqual(queue.claimValues(), ['second']);
});

test('a job can replace itself in the transaction that completes it', (t) => {
  const queue = new RunningJob('first');
  const again = job('second', { id: 'a', replace: true });
  queue.commit({ op: 'enqueue', key, ...again }, { op: 'complete', key, ...queue.running });
  t.deepEqual(queue.claimValues(), ['second']);
});

test('cancelling or removing a job discards its replacement', (t) => {
  for (const action of ['cancel', 'remove'] as const) {
    const queue = new RunningJob('first', { keepResultMs: 60_000 });
    queue.commit({ op: 'step', key, ...queue.running, name: 'charge' });
    t.like(queue.replace(long('second')), { replaced: true });
    if (action === 'remove') queue.settle({ action: 'release', ...queue.running });
    queue.settle({ action, id: 'a' });
    t.deepEqual([queue.claim(), queue.folders()], [[], action === 'cancel' ? ['records'] : []]);
  }
});

test('a copy of the keys of a queue includes the replacement', (t) => {
  const [queue, copy] = [new RunningJob(long('first')), new TestQueue()];
  queue.replace(long('second'));
  for (const entry of queue.machine.entries()) copy.run(set(entry.key, queue.read(entry.key)!));
  copy.pass(30_000);
  t.deepEqual(copy.claimValues(), [long('second')]);
});

test('a job whose replacement was damaged is retried as usual', (t) => {
  const queue = new RunningJob('first');
  t.like(queue.replace('second'), { replaced: true });
  queue.run(set(`${key}jobs/a%next`, 'damaged'));
  queue.pass(1000);
  t.deepEqual(queue.claimValues(), ['first']);
});

test('before the upgrade, the replacement of a running job is reported as a duplicate', (t) => {
  t.like(new RunningJob('first', {}, FORMAT_WITHOUT_REPLACEMENTS).replace('second'), { duplicate: true });
});

import test from 'ava';
import { Random } from '../../../apps/testing/random.js';
import { decodeSteps } from '../../../state-machine/queues/steps/step-records.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { longTest } from '../../support/size.js';
import { job, key, TestQueue } from './test-queue.js';

function claimJob(format?: number) {
  const queue = new TestQueue(format);
  queue.enqueue(job('', { id: 'a' }));
  const claim = queue.take();
  const step = (name: string, bytes = 0) =>
    ({ op: 'step', key, ...claim, name, value: Buffer.alloc(bytes) }) as const;
  // With the history, so it grows by all that is written.
  const measure = () => [...queue.machine.rows.values()].reduce((sum, { length }) => sum + length, 0);
  return { queue, claim, step, measure };
}

longTest('a step writes the same few bytes however many came before it', (t) => {
  const { queue, step, measure } = claimJob();
  const [first = 0, second = 0] = [0, 500].map((from) => {
    const before = measure();
    for (let at = from; at < from + 500; at += 1) queue.commit(step(`step ${at}`, 800));
    return measure() - before;
  });
  t.true(first + second < 4e6 && second < 1.05 * first, `${first} and ${second} bytes`);
});

longTest('many small steps in one transaction do not rewrite the large ones', (t) => {
  for (const format of [undefined, FIRST_FORMAT.jobRecords]) {
    const { queue, step, measure } = claimJob(format);
    for (const name of 'abc') queue.commit(step(name, 250_000));
    if (format !== undefined) queue.run({ op: 'upgrade', format: FIRST_FORMAT.stepJournal });
    const before = measure();
    const { status } = queue.commit(...Array.from({ length: 990 }, (_, at) => step(String(at))));
    t.true(measure() - before < 4e6, `${measure() - before} bytes`);
    t.is(status, format === undefined ? 'txn' : 'job-full');
    t.is(queue.commit(step('one more')).status, 'txn');
  }
});

test('a received message is stored once, even if its worker sends it back', (t) => {
  const { queue, step } = claimJob();
  queue.commit({ op: 'send', key, id: 'a', name: 'm', value: Buffer.alloc(9000) });
  queue.commit({ ...step('m', 9000), kind: 'receive' });
  t.true(queue.get('a')!.stepBytes! < 9500);
});

longTest('outcomes are numbered without a gap, and each is found again on whichever page', (t) => {
  const { queue, claim, step } = claimJob();
  const random = new Random(1);
  const finished = new Set<string>();
  for (let round = 0; round < 1500; round += 1) {
    const { value, ...op } = step(`"${random.integer(0, 500)}`, random.pick([0, 50, 900, 5000]));
    const pending = random.chance(0.4);
    const result = queue.commit(pending ? { ...op, pending } : { ...op, value });
    const position = pending ? undefined : finished.size;
    t.like(result, finished.has(op.name) ? { status: 'check-failed' } : { results: [{ position }] });
    if (!pending) finished.add(op.name);
  }
  queue.complete(claim);
  while (queue.run({ op: 'follow-links' }, 'expired').count > 0);
  t.deepEqual(queue.folders(), ['records']);
});

test('the log orders messages and a timer of the same millisecond', (t) => {
  const { queue, claim } = claimJob();
  const send = (name: string) => ({ op: 'send', key, id: 'a', name }) as const;
  const sleep = { op: 'step', key, ...claim, name: 's', kind: 'sleep', pending: true, waitMs: 0 } as const;
  queue.commit(send('before'), sleep, send('behind'), send('last'));
  const records = decodeSteps(queue.get('a')?.inlineSteps);
  t.deepEqual(
    records.map(({ after }) => after),
    [[], undefined, [1], []],
  );
});

test('a job keeps its earliest timers, and the one at which it is suspended', (t) => {
  const { queue, claim } = claimJob();
  for (let at = 0; at < 40; at += 1)
    queue.commit({
      op: 'step',
      key,
      ...claim,
      name: `${at}`,
      kind: 'sleep',
      pending: true,
      waitMs: 1000 + at,
    });
  queue.settle({ action: 'suspend', ...claim, messages: 0, timer: '35' });
  t.deepEqual(
    queue.get('a')?.journal?.timers?.map(([number]) => number),
    [...Array(31).keys(), 35],
  );
});

test('a suspension in doubt ends after ever longer times, or by the wake of its own claim', (t) => {
  const { queue, claim } = claimJob();
  const suspend = { action: 'suspend', messages: 0, timer: 'm', wakeOn: ['m'], recheck: true } as const;
  queue.commit({ op: 'step', key, ...claim, name: 'm', kind: 'receive', pending: true });
  queue.settle({ ...suspend, ...claim });
  queue.pass(60_000);
  const second = queue.take();
  queue.settle({ ...suspend, ...second });
  queue.pass(600_000);
  const wakes = [claim, second].map((one) => ({ action: 'wake', ...one, holdMs: 70 }) as const);
  t.deepEqual(queue.settle(...wakes), ['missing', 'waiting']);
  t.like(queue.claim(), [{ attempt: 1, suspension: { holdMs: 70 } }]);
});

import { MACHINE } from '../../../state-machine/machine.js';
import test from 'ava';
import fc from 'fast-check';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { applyBatch } from '../../../state-machine/kv/apply.js';
import type { Command } from '../../../state-machine/command.js';
import {
  decodeFailures,
  decodeSettings,
  decodeStoredJob,
  encodeStoredJob,
} from '../../../state-machine/queues/records.js';
import { decodeSteps, encodeSteps } from '../../../state-machine/queues/steps/step-records.js';
import type { RowReads } from '../../../state-machine/kv/row-reads.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { factsOf, readFrom } from '../../../apps/testing/invariants/apply-to-rows.js';
import { longTest } from '../../support/size.js';
import { TestQueue, job, key, set } from './test-queue.js';

const BASE = { attempt: 0, enqueuedAt: 0, ...JOB_DEFAULTS };

test('a record from before the upgrade, which is in no index, is taken off no count', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  queue.run(set(`${key}records/a`, encodeStoredJob({ ...BASE, id: 'a', state: 'waiting', group: 'g' })));
  queue.run({ op: 'upgrade', format: FIRST_FORMAT.jobRecords });
  queue.enqueue(job('b', { id: 'b', group: 'g' }));
  queue.run({ op: 'delete', key: `${key}records/a` });
  t.deepEqual([queue.summary.counts.waiting, queue.summary.ready], [1, [[0, 1]]]);
  t.deepEqual(queue.claimValues(), ['b']);
});

/** Applies the command, and returns the number of rows that it asks for and writes. */
function countRows({ machine }: TestQueue, command: Command): number {
  let count = 0;
  function* observe(): RowReads {
    const reading = applyBatch(
      MACHINE,
      [{ commands: [command], index: machine.index + 1, stampMs: 0 }],
      factsOf(machine.rows),
    );
    let step = reading.next();
    for (; step.done !== true; step = reading.next()) {
      count += 'rows' in step.value ? step.value.rows.length : step.value.range.limit;
      yield step.value;
    }
    count += Object.values(step.value.workingSet.changes()).flat().length;
  }
  readFrom(machine.rows, observe());
  machine.apply(0, command);
  return count;
}

longTest('a claim and a completion cost the same with few or many groups and blocked jobs', (t) => {
  const [few, many] = [3, 1000].map((length) => {
    const queue = new TestQueue();
    queue.enqueue(...Array.from({ length }, () => job('', { group: 'long' })));
    const claim = queue.take();
    queue.enqueue(...Array.from({ length }, (_, at) => job('', { group: String(at) })));
    return [
      countRows(queue, { op: 'claim', key, limit: 1, ttlMs: 1 }),
      countRows(queue, { op: 'settle', key, jobs: [{ action: 'complete', ...claim }] }),
    ];
  });
  t.deepEqual(many, few);
});

test('jobs and steps are decoded as they were encoded, and never from a part of their bytes', (t) => {
  const bytes = fc.uint8Array({ max: 12 }).map((array) => Buffer.from(array));
  fc.assert(
    fc.property(bytes, bytes, fc.nat(), fc.json(), (value, result, cut, json) => {
      const stored = { ...BASE, id: 'a', state: 'completed', value, result } as const;
      const record = encodeStoredJob(stored);
      t.like(decodeStoredJob('a', record), stored);
      t.is(decodeStoredJob('a', record.subarray(0, cut % record.length)), undefined);
      const steps = [value, result].map(
        (one, number) => ({ name: 'n', kind: 'step', number, startedAt: 0, value: one }) as const,
      );
      const bucket = encodeSteps(steps);
      t.deepEqual(decodeSteps(bucket), steps);
      const part = decodeSteps(bucket.subarray(0, cut % bucket.length));
      t.deepEqual(part, steps.slice(0, Math.min(1, part.length)));
      const other = Buffer.from(`${json}\n`);
      t.deepEqual([decodeSteps(other), decodeFailures(other), decodeSettings(other)], [[], [], {}]);
    }),
    { seed: 1 },
  );
});

longTest('a thousand low priorities keep their order, and take one level of the summary', (t) => {
  const queue = new TestQueue();
  const steps = Array.from({ length: 1000 }, (_, at) => (at * 7) % 1000);
  const toOptions = (step: number) =>
    step < 500 ? { priority: -501 - step } : { priority: -1000, rank: 2 * step ** 2 };
  queue.enqueue(...steps.map((step) => job(String(step), toOptions(step))));
  queue.enqueue(job('first', { priority: -15 }));
  t.is(queue.summary.ready.length, 2);
  const claimed = [...queue.claimValues(1), ...queue.claimValues(1000)];
  t.deepEqual(claimed, ['first', ...steps.toSorted((a, b) => a - b).map(String)]);
});

test('low priorities from before the upgrade are claimed, and a rank from then counts for nothing', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.lowPriorities - 1);
  const write = (id: string, rank: unknown) => {
    const record = { ...BASE, id, state: 'waiting', priority: -1000, rank, valueBytes: 1 };
    queue.run(set(`${key}records/${id}`, Buffer.from(`${JSON.stringify(record)}\n${id}`)));
  };
  queue.enqueue(job('a', { priority: -20 }), job('c', { priority: -900 }));
  write('d', 9);
  write('e', { no: 'rank' });
  queue.run({ op: 'upgrade', format: FIRST_FORMAT.lowPriorities });
  queue.enqueue(job('f', { priority: -1000, rank: 1 }), job('b', { priority: -30 }));
  t.is(queue.claimValues(9).join(''), 'abcdef');
  t.deepEqual([queue.summary.ready, queue.claimValues(9)], [[], []]);
});

import { SHORT_REPORT_BYTES } from '../../../state-machine/queues/queue.js';
import test from 'ava';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import { Random } from '../../../apps/testing/random.js';
import { formatOf } from '../../../state-machine/commands.js';
import { accessOfOps } from '../../../state-machine/operations.js';
import { LINK_WORK_MAX } from '../../../state-machine/queues/children/tasks.js';
import type { CallOp, ClaimRef, JobInput } from '../../../state-machine/queues/command.js';
import { keyIn } from '../../../state-machine/queues/layout.js';
import { decodeJob, decodeStoredJob, encodeStoredJob } from '../../../state-machine/queues/records.js';
import {
  decodeNamedSteps,
  decodeSteps,
  encodeSteps,
} from '../../../state-machine/queues/steps/step-records.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { longTest } from '../../support/size.js';
import { TestQueue, job, key, set } from './test-queue.js';

const OTHER = 'other/queues/parts/';

/** The job `p` is claimed, and calls its children in another queue. */
class Family extends TestQueue {
  parent: ClaimRef = { id: 'p', claim: 0 };

  start(): this {
    this.enqueue(job('', { id: 'p' }));
    this.parent = this.take();
    return this;
  }

  toCall(name: string, options?: Partial<JobInput>): CallOp {
    return { op: 'call', key, ...this.parent, name, child: { key: OTHER, ...job(name, options) } };
  }

  call(count: number): void {
    for (let from = 0; from < count; from += 100)
      this.commit(
        ...Array.from({ length: Math.min(100, count - from) }, (_, at) => this.toCall(`c${from + at}`)),
      );
  }

  completeChildren(limit: number, result = 'r'): void {
    const { jobs, revision: claim } = this.run({ op: 'claim', key: OTHER, limit, ttlMs: 1000 }, 'claimed');
    const done = { action: 'complete', claim, result: Buffer.from(result) } as const;
    this.run({
      op: 'settle',
      key: OTHER,
      jobs: jobs.map(({ record }) => ({ ...done, id: decodeJob(record)!.id })),
    });
  }

  suspend(children: number, messages = 0): string[] {
    return this.settle({
      action: 'suspend',
      ...this.parent,
      messages,
      timer: 'c0',
      wakeOn: [],
      recheck: true,
      children,
    });
  }

  /** Returns the work of each entry. */
  followLinks(): number[] {
    const { count } = this.run({ op: 'follow-links' }, 'expired');
    return count === 0 ? [] : [count, ...this.followLinks()];
  }

  get children(): string[] {
    return this.machine.entries().flatMap((entry) => entry.key.split(`${OTHER}records/`)[1] ?? []);
  }

  get reports(): string[] {
    return decodeSteps(this.get('p')?.inlineSteps).flatMap(({ end }) => end ?? []);
  }
}

test('a call needs the newest format, and the rights to both queues', (t) => {
  const ops = [new Family().toCall('c')];
  t.is(formatOf({ op: 'txn', checks: [], ops }), FIRST_FORMAT.children);
  t.deepEqual(accessOfOps(ops).keys, [
    { right: 'write', prefix: key },
    { right: 'write', prefix: OTHER },
    { right: 'read', prefix: OTHER },
  ]);
});

longTest('children are cancelled in bounded entries, but not those of a new job with the same id', (t) => {
  const family = new Family().start();
  family.call(600);
  family.settle({ action: 'cancel', id: 'p' });
  family.start().call(1);
  // The last entry also deletes the second slice of the parent's journal.
  t.deepEqual(family.followLinks(), [LINK_WORK_MAX + 1, LINK_WORK_MAX + 1, 101 + 13]);
  t.is(family.children.length, 1);
  family.completeChildren(1);
  t.deepEqual(family.reports, ['completed']);
});

longTest('a parent learns of each child in a queue whose delete takes several entries', (t) => {
  const family = new Family().start();
  family.call(1100);
  family.suspend(1100);
  const { revision } = family.run({ op: 'delete-prefix', prefix: OTHER }) as { revision: number };
  family.followLinks();
  t.is(family.get('p')?.state, 'delayed');
  family.run({ op: 'purge', revision, rowsMax: 500 });
  family.followLinks();
  t.like(family.get('p'), { state: 'waiting', journal: { messages: 1100 } });
});

longTest('a parent of many children is woken by the last one, by a message, or after a while', (t) => {
  const wakers: ((family: Family) => unknown)[] = [
    (family) => family.completeChildren(18),
    (family) => family.commit({ op: 'send', key, id: 'p', name: 'stop' }),
    (family) => family.pass(250),
  ];
  for (const wake of wakers) {
    const family = new Family().start();
    family.call(20);
    family.completeChildren(1);
    family.suspend(20);
    family.completeChildren(1);
    t.is(family.get('p')?.state, 'delayed');
    wake(family);
    t.is(family.get('p')?.state, 'waiting');
  }
  const family = new Family().start();
  family.call(20);
  family.commit({ op: 'send', key, id: 'p', name: 'stop' });
  t.deepEqual(family.suspend(20), ['waiting']);
});

test('a forged child writes nothing to a parent', (t) => {
  const family = new Family().start();
  family.call(1);
  const [id = ''] = family.children;
  const [before, forger] = [family.get('p'), 'forger/queues/q/'];
  family.run(set(keyIn(forger, 'records', id), family.read(keyIn(OTHER, 'records', id))!));
  const { jobs } = family.run({ op: 'settle', key: forger, jobs: [{ action: 'cancel', id }] }, 'settled');
  family.followLinks();
  t.deepEqual([jobs, family.get('p')], [[{ id, state: 'cancelled' }], before]);
});

test('a forged parent neither cancels a child, nor gets its result', (t) => {
  const family = new Family().start();
  family.call(1);
  const forge = (id: string) => set(keyIn(key, 'records', id), encodeStoredJob({ ...family.get('p')!, id }));
  for (const id of ['a', 'b']) family.run(forge(id));
  t.deepEqual(family.settle({ action: 'cancel', id: 'a' }), ['cancelled']);
  family.followLinks();
  family.completeChildren(1);
  t.deepEqual([family.reports, family.get('b')?.journal?.messages], [['completed'], 0]);
});

test('an import keeps the links in any order, and a parent notices that its child was left out', (t) => {
  const source = new Family().start();
  source.call(2);
  source.suspend(2);
  const entries = source.machine.entries().filter((entry) => !entry.key.endsWith(source.children[1]!));
  for (const ordered of [entries, entries.toReversed()]) {
    const family = new Family();
    for (const entry of ordered) {
      family.run(set(entry.key, Buffer.from(entry.value, 'hex')));
      family.followLinks();
    }
    family.completeChildren(1);
    family.pass(100);
    family.parent = family.take();
    family.suspend(1, 1);
    family.followLinks();
    t.deepEqual([family.reports, family.get('p')?.state], [['completed', 'removed'], 'waiting']);
  }
});

test('at a full quota, a parent gets a report without the result', (t) => {
  const family = new Family().start();
  family.commit(family.toCall('kept', { keepResultMs: 1000 }), family.toCall('short'));
  family.run({ op: 'quota', prefix: key, keysMax: 0, bytesMax: 1 });
  family.completeChildren(1, 'r'.repeat(100));
  family.completeChildren(1);
  t.deepEqual(family.reports, ['dropped', 'completed']);
  const [id = ''] = family.children;
  t.is(decodeStoredJob(id, family.read(keyIn(OTHER, 'records', id))!)?.result?.length, 100);
});

test('a search by name finds what decoding finds, though values look like records', (t) => {
  const random = new Random(1);
  const names = ['a', 'ab', 'é"', ',"valueBytes":3}'];
  const draw = (depth: number): Buffer =>
    encodeSteps(
      Array.from({ length: random.integer(0, 4) }, (_, number) => ({
        ...({ name: random.pick(names), kind: 'step', number, startedAt: 0 } as const),
        ...(depth > 0 && random.chance(0.6) && { value: draw(depth - 1) }),
      })),
    );
  for (let round = 0; round < 200; round += 1) {
    const [bytes, name] = [draw(2).subarray(0, random.integer(0, 1500)), random.pick(names)];
    t.deepEqual(
      decodeNamedSteps(bytes, name),
      decodeSteps(bytes).filter((step) => step.name === name),
    );
  }
});

/** The bytes under the quota of a parent that fails with its children, and is retried with them. */
function failAndRetry(format?: number): number {
  const family = new Family(format).start();
  family.run({ op: 'quota', prefix: key, keysMax: 0, bytesMax: 200_000 });
  family.call(100);
  const failure = { action: 'fail', isFinal: true, error: 'e'.repeat(500) } as const;
  for (let round = 0; round < 15; round += 1) {
    const { revision: claim } = family.run({ op: 'claim', key: OTHER, limit: 100, ttlMs: 1000 }, 'claimed');
    const { children } = family;
    family.run({ op: 'settle', key: OTHER, jobs: children.map((id) => ({ ...failure, id, claim })) });
    family.settle({ ...failure, ...family.parent }, { action: 'retry', id: 'p' });
    family.run({ op: 'settle', key: OTHER, jobs: children.map((id) => ({ action: 'retry', id })) });
    family.parent = family.take();
  }
  return listQuotas(family.machine.rows)[0]!.bytes;
}

longTest('retries take a quota beyond its limit by one short report for each child at most', (t) => {
  const bytes = failAndRetry();
  t.true(bytes > 150_000 && bytes < 200_000 + 100 * SHORT_REPORT_BYTES, `${bytes} bytes`);
});

test('a call needs the state format of the options of its child', (t) => {
  const ops = [new Family().toCall('a', { priority: -1000, rank: 1 })];
  t.is(formatOf({ op: 'txn', checks: [], ops }), FIRST_FORMAT.lowPriorities);
});

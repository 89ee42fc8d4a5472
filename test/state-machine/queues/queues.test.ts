import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { CLAIM_BYTES_MAX, JOB_DEFAULTS } from '../../../api/queues.js';
import { encodeResult } from '../../../state-machine/codec/results.js';
import { decodeJob, encodeJob, slotAt } from '../../../state-machine/queues/older-formats/records.js';
import { planEnqueue } from '../../../state-machine/queues/enqueue.js';
import { keyIn, splitKey } from '../../../state-machine/queues/layout.js';
import { decodeSchedule, encodeSchedule } from '../../../state-machine/queues/records.js';
import { DATA_BYTES_ROW } from '../../../state-machine/kv/rows.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { longTest } from '../../support/size.js';
import { TestQueue, job, key, set } from './test-queue.js';

/** Runs a test in the frozen queues of state format 6, and in the present ones. */
function testBoth(title: string, run: (t: ExecutionContext, format: number) => void): void {
  for (const format of [FIRST_FORMAT.queues, FIRST_FORMAT.jobRecords])
    test(`format ${format}: ${title}`, (t) => run(t, format));
}

testBoth('jobs are claimed in order and in batches, and a completed one leaves no key', (t, format) => {
  const queue = new TestQueue(format);
  const values = Array.from({ length: 12 }, (_, at) => String(at));
  queue.enqueue(...values.slice(0, 11).map((value) => job(value)));
  queue.enqueue(job('11'));
  const jobs = [...queue.claim(5), ...queue.claim(100)];
  t.deepEqual(
    jobs.map(({ value }) => value),
    values,
  );
  t.deepEqual(queue.claim(), []);
  const completions = jobs.map(({ id, claim }) => ({ action: 'complete', id, claim }) as const);
  t.deepEqual(new Set(queue.settle(...completions)), new Set(['completed']));
  t.deepEqual(queue.folders(), []);
  t.deepEqual(queue.machine.rowsOf('x'), []);
});

testBoth('a claim is bounded by the size of its values, but takes at least one job', (t, format) => {
  const queue = new TestQueue(format);
  queue.enqueue(...[CLAIM_BYTES_MAX + 1, CLAIM_BYTES_MAX - 1, 1, 1].map((bytes) => job('x'.repeat(bytes))));
  const claim = () => queue.run({ op: 'claim', key, limit: 10, ttlMs: 1 }, 'claimed');
  const sizes = [claim(), claim(), claim()].map(({ jobs, more }) => [jobs.length, more]);
  t.deepEqual(sizes, [
    [1, true],
    [2, true],
    [1, false],
  ]);
});

testBoth(
  'a job whose claim has ended returns to the front, and its old worker can do nothing',
  (t, format) => {
    const queue = new TestQueue(format);
    queue.enqueue(job('a'), job('b'));
    const { id, claim } = queue.claim(1)[0]!;
    queue.pass(900);
    t.deepEqual(queue.settle({ action: 'extend', id, claim, ttlMs: 1000 }), ['active']);
    queue.pass(999);
    t.true(queue.states().includes('active'));
    queue.pass(1);
    t.like(queue.claim(1), [{ value: 'a', attempt: 2 }]);
    const before = queue.machine.entries();
    const actions = (['complete', 'fail', 'release'] as const).map((action) => ({ action, id, claim }));
    t.deepEqual(queue.settle(...actions, { action: 'extend', id, claim, ttlMs: 1 }), Array(4).fill('lost'));
    const ops = [{ op: 'set', key: 'result', value: Buffer.from('1') }] as const;
    const result = queue.run({ op: 'txn', checks: [], ops: [...ops, { op: 'complete', key, id, claim }] });
    t.deepEqual(result, { status: 'job-lost', id });
    t.deepEqual(queue.machine.entries(), before);
  },
);

test('format 6: a failed job waits twice as long each time, dies, and can be retried or removed', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  queue.enqueue(job('a', { id: 'a', maxAttempts: 4, backoffMs: 100, backoffMaxMs: 300 }));
  const fail = (isFinal = false) => {
    const { id, claim } = queue.claim()[0]!;
    return queue.settle({ action: 'fail', id, claim, error: 'why', isFinal });
  };
  for (const backoffMs of [100, 200, 300]) {
    t.deepEqual(fail(), ['delayed']);
    queue.pass(backoffMs - 1);
    t.deepEqual(queue.claim(), []);
    queue.pass(1);
  }
  t.deepEqual(fail(), ['dead']);
  t.deepEqual(queue.settle({ action: 'retry', id: 'a' }, { action: 'remove', id: 'a' }), [
    'waiting',
    'missing',
  ]);
  const [again] = queue.claim();
  t.like(again, { attempt: 1, error: 'why' });
  t.deepEqual(queue.settle({ action: 'release', id: 'a', claim: again!.claim }), ['waiting']);
  t.deepEqual(fail(true), ['dead']);
  t.deepEqual(queue.settle({ action: 'remove', id: 'a' }), ['removed']);
  t.deepEqual(queue.folders(), []);
});

testBoth('a job that kills its workers ends up dead, but a released one loses no attempt', (t, format) => {
  const queue = new TestQueue(format);
  queue.enqueue(job('a', { maxAttempts: 1 }), job('b'));
  const { id, claim } = queue.claim(1)[0]!;
  queue.settle({ action: 'release', id, claim });
  t.like(queue.claim(1), [{ value: 'a', attempt: 1 }]);
  queue.pass(1000);
  t.deepEqual(queue.states(), ['dead', 'waiting']);
});

testBoth('an id is taken while its job exists, and for keepIdMs after its completion', (t, format) => {
  const queue = new TestQueue(format);
  const withId = job('a', { id: 'orders/7%', delayMs: 10, keepIdMs: 500 });
  const isDuplicate = () => queue.enqueue(withId)[0]?.duplicate;
  t.like(queue.enqueue(withId, withId), [{ duplicate: false }, { duplicate: true }]);
  queue.pass(10_000);
  t.true(isDuplicate());
  queue.settle({ action: 'complete', id: 'orders/7%', claim: queue.claim()[0]!.claim });
  queue.pass(499);
  t.true(isDuplicate());
  queue.nowMs += 1;
  t.false(isDuplicate(), 'though the key of the id is not deleted yet');
});

testBoth('a transaction enqueues and completes with its writes, or not at all', (t, format) => {
  const queue = new TestQueue(format);
  queue.enqueue(job('a'));
  const { id, claim } = queue.claim()[0]!;
  const jobOps = [
    { op: 'complete', key, id, claim },
    { op: 'enqueue', key, ...job('b') },
    { op: 'enqueue', key, ...job('c') },
  ] as const;
  const before = queue.machine.entries();
  const tooMuch = { op: 'increment', key: 'n', by: 2, max: 1 } as const;
  queue.run({ op: 'txn', checks: [{ key: 'n', revision: 1 }], ops: jobOps }, 'check-failed');
  queue.run({ op: 'txn', checks: [], ops: [tooMuch, ...jobOps] }, 'out-of-bounds');
  t.deepEqual(queue.machine.entries(), before);
  const { results } = queue.run({ op: 'txn', checks: [], ops: [{ ...tooMuch, by: 1 }, ...jobOps] }, 'txn');
  t.like(results, [{ value: 1 }, { status: 'completed' }, { duplicate: false }, { duplicate: false }]);
  t.deepEqual(queue.claimValues(), ['b', 'c']);
});

test('format 6: what is no job becomes a dead one, and so does a job whose value has yet to be imported', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  const large = 'x'.repeat(10_000);
  queue.run({ op: 'grant-lease', id: 1, ttlMs: 5000 });
  queue.run({ op: 'set', key: `${key}waiting/!`, value: Buffer.from('{"id":1}'), lease: 1 });
  queue.run(set(`${key}waiting/!/!`, large));
  queue.run(set(`${key}active/a`, 'null', 1));
  queue.enqueue(job('a', { id: 'a' }), job('b', { id: 'b' }), job('c'));
  queue.run({ op: 'delete', key: `${key}jobs/b` });
  t.deepEqual(queue.claimValues(), ['a', 'c']);
  const dead = queue.machine.entries().flatMap((entry) => {
    const parts = splitKey(entry.key);
    return parts?.folder === 'dead' ? ({ action: 'retry', id: parts.name } as const) : [];
  });
  queue.run(set(`${key}jobs/b`, 'b'));
  queue.settle(...dead);
  t.deepEqual(queue.claimValues(), ['{"id":1}', large, 'b']);
});

testBoth('after the delete of its prefix, a queue starts anew, and old claims are lost', (t, format) => {
  const queue = new TestQueue(format);
  queue.enqueue(job('old', { id: 'a' }), job('b', { delayMs: 5 }));
  const { claim } = queue.claim()[0]!;
  const schedule = {
    cron: '* * * * *',
    timeZone: 'UTC',
    missed: 'once',
    nextAt: 5,
    ...JOB_DEFAULTS,
  } as const;
  for (const nextAt of [5, 6]) queue.run(set(`${key}schedules/s`, encodeSchedule({ ...schedule, nextAt })));
  t.is(queue.machine.rowsOf('q').length, 2);
  queue.run({ op: 'delete-prefix', prefix: key });
  t.deepEqual([...queue.machine.rowsOf('q'), ...queue.machine.rowsOf('x')], []);
  queue.enqueue(job('new', { id: 'a' }));
  t.deepEqual(queue.claimValues(), ['new']);
  t.deepEqual(queue.settle({ action: 'complete', id: 'a', claim }), ['lost']);
});

testBoth('jobs that were imported from another cluster are never overwritten', (t, format) => {
  const queue = new TestQueue(format);
  const { id, position } = slotAt(3, 0);
  const record = encodeJob({ id, position, attempt: 0, enqueuedAt: 0, ...JOB_DEFAULTS });
  queue.run(set(keyIn(key, 'jobs', id), 'imported'));
  queue.run(set(keyIn(key, 'waiting', position), record));
  queue.enqueue(job('new'));
  t.deepEqual(queue.claimValues(), ['imported', 'new']);
});

test('before queues, a key that looks like a job or a queue is an ordinary one', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues - 1);
  queue.run(set(key, ''));
  queue.run(set(`${key}delayed/a`, encodeJob({ id: 'a', attempt: 0, enqueuedAt: 0, ...JOB_DEFAULTS }), 1));
  queue.pass(1);
  t.deepEqual([...queue.folders(), ...queue.machine.rowsOf('q')], []);
});

testBoth('an enqueue adds no more than what quotas are charged for it', (t, format) => {
  const most = { maxAttempts: Number.MAX_SAFE_INTEGER, backoffMs: 3e12, backoffMaxMs: 3e12, keepIdMs: 3e12 };
  for (const id of ['a', '"'.repeat(200), '/€'.repeat(100)])
    for (const delayMs of [0, 1]) {
      const queue = new TestQueue(format);
      queue.nowMs = 4e12;
      const input = job('value', { ...most, id, delayMs, schedule: '"', dueAt: 4e12 });
      queue.enqueue(input);
      const sizes = planEnqueue({ op: 'enqueue', key, ...input }).map((op) =>
        op.op === 'set' ? Buffer.byteLength(op.key) + (op.value?.length ?? 0) + (op.extraBytes ?? 0) : 0,
      );
      t.true(queue.machine.count(DATA_BYTES_ROW) <= sizes.reduce((sum, size) => sum + size));
    }
});

test('the key of a job names its queue and its id, whatever the id', (t) => {
  const ids = fc.array(fc.constantFrom('/', '%', '2F', '25', 'queues/x/', 'é'), { minLength: 1 });
  fc.assert(
    fc.property(ids, (parts) => {
      const name = parts.join('');
      t.deepEqual(splitKey(keyIn(key, 'active', name)), { queue: key, folder: 'active', name });
    }),
  );
});

longTest(
  'format 6: a record with any field of the wrong kind is refused, or still yields a working job',
  (t) => {
    const valid = { id: 'a', attempt: 0, enqueuedAt: 0, ...JOB_DEFAULTS };
    const field = fc.constantFrom(
      ...Object.keys(valid),
      'position',
      'claim',
      'error',
      'schedule',
      '__proto__',
    );
    fc.assert(
      fc.property(field, fc.jsonValue({ maxDepth: 1 }), (name, value) => {
        const record = Buffer.from(JSON.stringify({ ...valid, [name]: value }));
        t.is(decodeSchedule(record), undefined);
        const queue = new TestQueue(FIRST_FORMAT.queues);
        queue.run(set(`${key}jobs/a`, 'value'));
        queue.run(set(`${key}waiting/0`, record));
        for (const { id, claim } of queue.claim()) queue.settle({ action: 'fail', id, claim });
        queue.pass(JOB_DEFAULTS.backoffMaxMs);
        t.false(
          queue.folders().includes('delayed') && decodeJob(record)?.backoffMaxMs === valid.backoffMaxMs,
        );
        t.false(queue.folders().includes('active'));
      }),
      { numRuns: 60 },
    );
  },
);

testBoth(
  'the jobs of a queue that was deleted are not claimed before they are purged, and their ids are free',
  (t, format) => {
    const queue = new TestQueue(format);
    queue.enqueue(...Array.from({ length: 600 }, () => job('old')));
    queue.enqueue(...Array.from({ length: 600 }, (_, at) => job('old', { id: `z${at}` })));
    queue.run({ op: 'delete-prefix', prefix: key });
    t.is(queue.machine.pendingDeletes.length, 1);
    t.deepEqual(queue.claimValues(), []);
    // The second command has the first one find its key fetched already.
    queue.machine.apply(
      0,
      { op: 'enqueue', key, jobs: [job('new', { id: 'z599' })] },
      { op: 'delete', key: keyIn(key, 'jobs', 'z599'), ifRevision: 1 },
    );
    t.deepEqual(queue.claimValues(), ['new']);
  },
);

test('a session keeps no copy of a claimed job, and a retry gets the jobs that it still has', (t) => {
  const queue = new TestQueue();
  const clientId = queue.machine.register(0, 60_000);
  const claim = (seq: number) =>
    queue.run(
      { op: 'claim', key, limit: 2, ttlMs: 1000, session: { clientId, seq, lowestPending: 0 } },
      'claimed',
    );
  queue.enqueue(job('x'.repeat(500_000), { id: 'a' }), job('', { id: 'b' }));
  for (let seq = 0; seq < 10; seq += 1) {
    const first = claim(seq);
    t.is(first.jobs.length, 2);
    t.true(encodeResult(claim(seq)).equals(encodeResult(first)));
    queue.settle({ action: 'release', id: 'a', claim: first.revision });
    t.deepEqual(claim(seq).jobs, first.jobs.slice(1));
    queue.settle({ action: 'release', id: 'b', claim: first.revision });
  }
  t.true([...queue.machine.rows.values()].reduce((sum, { length }) => sum + length, 0) < 600_000);
});

test('a claim that a session has kept before the upgrade is repeated as it was', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.queues);
  const session = { clientId: queue.machine.register(0, 60_000), seq: 0, lowestPending: 0 };
  const claim = { op: 'claim', key, limit: 1, ttlMs: 1000, session } as const;
  queue.enqueue(job('a'));
  const first = queue.run(claim, 'claimed');
  queue.run({ op: 'upgrade', format: FIRST_FORMAT.condensedClaims });
  t.deepEqual(queue.run(claim), first);
});

import test from 'ava';
import { CLAIM_TTL_MS, JOB_DEFAULTS } from '../../../api/queues.js';
import { BYTE_ORDER } from '../../../state-machine/kv/key-order.js';
import { encodeStoredJob } from '../../../state-machine/queues/records.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { TestQueue, job, key, set } from './test-queue.js';

const OLDER_JOB = set(
  `${key}dead/j`,
  JSON.stringify({ id: 'j', attempt: 1, enqueuedAt: 0, ...JOB_DEFAULTS }),
);
const RANGE = BYTE_ORDER.rangeOfPrefix(key);
const SEND = { op: 'send', key, id: 'j', name: 'm' } as const;
const RECORD = `${key}records/j`;

for (const format of [FIRST_FORMAT.jobRecords, STATE_FORMAT]) {
  test(`a transaction reads a queue and sends to an unconverted job, in format ${format}`, (t) => {
    const queue = new TestQueue(format);
    queue.run(OLDER_JOB);
    t.like(queue.commit({ op: 'get', ...RANGE }, SEND), {
      results: [{ status: 'found' }, { state: 'sent' }],
    });
    t.like(queue.get('j'), { state: 'dead', steps: 1 });
  });

  test(`a job that a plain write takes out of its group can be claimed, in format ${format}`, (t) => {
    const queue = new TestQueue(format);
    queue.enqueue(job('v', { id: 'j', group: 'g' }));
    queue.run(set(RECORD, encodeStoredJob({ ...queue.get('j')!, group: undefined })));
    t.deepEqual(queue.claimValues(), ['v']);
  });
}

test('a refused transaction converts no job, and the delete of a range spares none', (t) => {
  const queue = new TestQueue();
  queue.run(OLDER_JOB);
  t.is(queue.commit({ op: 'complete', key, id: 'j', claim: 1 }).status, 'job-lost');
  t.deepEqual(queue.folders(), ['dead']);
  queue.commit({ op: 'delete', ...RANGE }, SEND);
  t.deepEqual(queue.folders(), []);
});

test('only a record replaces a job, but any value may lie where there is none', (t) => {
  const queue = new TestQueue();
  t.is(queue.run(set(RECORD, 'mine')).status, 'set');
  queue.enqueue(job('v', { id: 'j' }));
  for (const value of [
    'mine',
    queue.read(RECORD)!.subarray(0, -1),
    encodeStoredJob({ ...queue.get('j')!, id: 'k' }),
  ])
    t.deepEqual(queue.run(set(RECORD, value)), { status: 'not-a-job', id: 'j' });
  t.deepEqual(queue.claimValues(), ['v']);
});

test('a write whose condition fails is a conflict, whatever its value', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('v', { id: 'j' }));
  const ops = [{ op: 'set', key: RECORD, value: Buffer.alloc(0) }] as const;
  t.is(queue.run({ op: 'txn', checks: [{ key: RECORD, revision: 0 }], ops }).status, 'check-failed');
});

test('a delay and a claim end even if their records are written without a deadline', (t) => {
  const [queue, imported] = [new TestQueue(), new TestQueue()];
  queue.enqueue(job('v', { id: 'j', delayMs: 50 }));
  queue.run(set(RECORD, queue.read(RECORD)!));
  queue.pass(50);
  t.deepEqual(queue.claimValues(), ['v']);
  queue.run({ op: 'expire', key: RECORD });
  imported.run(set(RECORD, queue.read(RECORD)!));
  queue.pass(1000);
  imported.pass(CLAIM_TTL_MS);
  t.deepEqual([queue.claimValues(), imported.claimValues()], [['v'], ['v']]);
});

test('a transaction may scan a key with a lease, and then delete it with its job', (t) => {
  const queue = new TestQueue();
  queue.enqueue(job('v'.repeat(2000), { id: 'a' }));
  queue.run({ op: 'grant-lease', id: 1, ttlMs: 1000 });
  queue.run({ op: 'set', key: `${key}jobs/a`, value: Buffer.from('v'), lease: 1 });
  queue.commit({ op: 'get', start: key, end: `${key}z` }, { op: 'cancel', key, id: 'a' });
  t.deepEqual(queue.folders(), ['records']);
});

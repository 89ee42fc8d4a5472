/** Records that a client has written, and that name pages which their jobs don't have. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { CHAIN_ROW } from '../../../state-machine/kv/hash-chain.js';
import { keyIn } from '../../../state-machine/queues/layout.js';
import { JOURNAL_MAX, encodeStoredJob, type StoredJob } from '../../../state-machine/queues/records.js';
import { indexKey, pageKey } from '../../../state-machine/queues/steps/step-records.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { job, key, TestQueue } from './test-queue.js';

const IDS = Array.from({ length: 20 }, (_, at) => `j${at}`);

function writeRecords(queue: TestQueue, fields: Partial<StoredJob>, ttlMs?: number): void {
  const journal = { pages: JOURNAL_MAX.pages, records: 0, outcomes: 0, messages: 0 };
  const record = { ...JOB_DEFAULTS, attempt: 0, enqueuedAt: 0, value: Buffer.from('v'), journal };
  queue.commit(
    ...IDS.map((id) => ({
      op: 'set' as const,
      key: keyIn(key, 'records', id),
      value: encodeStoredJob({ ...record, id, state: 'waiting', ...fields }),
      ...(ttlMs !== undefined && { ttlMs }),
    })),
  );
}

const COMMANDS: Record<string, [Partial<StoredJob>, (queue: TestQueue) => unknown]> = {
  claim: [{}, (queue) => IDS.map(() => queue.claim(IDS.length))],
  cancel: [{}, (queue) => queue.commit(...IDS.map((id) => ({ op: 'cancel', key, id }) as const))],
  complete: [
    { state: 'active', claim: 1 },
    (queue) => queue.complete(...IDS.map((id) => ({ id, claim: 1 }))),
  ],
  drain: [{}, (queue) => queue.run({ op: 'drain', queue: key })],
  expiry: [{ state: 'dead' }, (queue) => queue.pass(2000)],
  replace: [{ state: 'dead' }, (queue) => queue.enqueue(...IDS.map((id) => job('', { id, replace: true })))],
};

for (const [name, [fields, run]] of Object.entries(COMMANDS))
  test(`the work of ${name} does not follow the number of pages in a record`, (t) => {
    for (const format of [FIRST_FORMAT.timerOrder, undefined]) {
      const queue = new TestQueue(format);
      writeRecords(queue, fields, 1000);
      const { rows } = queue.machine;
      const [before, record] = [rows.lookups, queue.read(keyIn(key, 'records', 'j19'))];
      run(queue);
      t.true(rows.lookups - before < 60 * IDS.length, `${rows.lookups - before} rows`);
      t.notDeepEqual(queue.read(keyIn(key, 'records', 'j19')), record);
    }
  });

test('a claim takes no further job once their journals are long', (t) => {
  const queue = new TestQueue();
  writeRecords(queue, { journal: { pages: 1000, records: 0, outcomes: 0, messages: 0 } });
  t.true(queue.run({ op: 'claim', key, limit: IDS.length, ttlMs: 1000 }, 'claimed').more);
  t.is(queue.summary.counts.waiting, IDS.length - 2);
});

test('the pages behind a gap are purged and deleted as by 0.6.0', (t) => {
  const queue = new TestQueue(FIRST_FORMAT.timerOrder);
  const write = (keys: string[]) =>
    queue.commit(...keys.map((one) => ({ op: 'set', key: one, value: Buffer.alloc(1) }) as const));
  const keysOf = (id: string) =>
    [0, 1, 20, 100, 9000, 16_383, 16_384].flatMap((at) => [pageKey(key, id, at), indexKey(key, id, at)]);
  writeRecords(queue, {});
  // These fill the first batch of the delete, so that the pages are left to purges.
  write(Array.from({ length: 1000 }, (_, at) => keyIn(key, 'steps', `#${at}`)));
  write([...keysOf('j0'), ...keysOf('j1'), ...keysOf('j10')]);
  queue.run({ op: 'delete-prefix', prefix: `${key}steps/` });
  write([...keysOf('j1'), keyIn(key, 'steps', 'p020-j1'), pageKey(key, 'x-j1', 20)]);
  queue.claim(1);
  queue.commit(
    { op: 'set', key: pageKey(key, 'j1', 300), value: Buffer.alloc(1) },
    { op: 'cancel', key, id: 'j1' },
    { op: 'cancel', key, id: 'j10' },
  );
  t.is(queue.machine.rows.get(CHAIN_ROW)?.toString('hex'), 'bdc8027800acc9fb');
});

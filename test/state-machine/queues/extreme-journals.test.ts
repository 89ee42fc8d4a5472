/** Journals at their limits, and keys that a client has written in the place of a journal. */

import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { Command } from '../../../state-machine/command.js';
import { chooseId, keyIn } from '../../../state-machine/queues/layout.js';
import { JOURNAL_MAX, encodeStoredJob, type StoredJob } from '../../../state-machine/queues/records.js';
import { EMPTY_JOURNAL } from '../../../state-machine/queues/steps/journal.js';
import {
  bucketKey,
  chooseBucket,
  decodeSteps,
  encodeSteps,
  indexKey,
  pageKey,
  type StepRecord,
} from '../../../state-machine/queues/steps/step-records.js';
import { longTest } from '../../support/size.js';
import { job, key, set, TestQueue } from './test-queue.js';

const PAGE = Buffer.alloc(4100);
const range = (length: number): number[] => Array.from({ length }, (_, at) => at);
const toStep = (name: string): StepRecord => ({ name, kind: 'step', number: 0, startedAt: 0 });
const send = (id: string, name: string, value = PAGE) => ({ op: 'send', key, id, name, value }) as const;

class Journals extends TestQueue {
  /** A waiting job with one message on each page. */
  fill(id: string, pages: number): void {
    this.enqueue(job('', { id, replace: true }));
    this.commit(...range(pages).map((at) => send(id, `m${at}`)));
  }

  write(ids: readonly string[], fields: (id: string) => Partial<StoredJob>): void {
    const base = { ...JOB_DEFAULTS, attempt: 0, enqueuedAt: 0, value: Buffer.alloc(1) };
    this.commit(
      ...ids.map((id) => ({
        op: 'set' as const,
        key: keyIn(key, 'records', id),
        value: encodeStoredJob({ ...base, id, state: 'waiting', ...fields(id) }),
      })),
    );
  }

  /** The rows that the command looks up, and the bytes by which the rows grow with the history. */
  measure(command: Command) {
    const { rows } = this.machine;
    const sum = () => [...rows.values()].reduce((all, { length }) => all + length, 0);
    const [lookups, bytes] = [rows.lookups, sum()];
    const result = this.run(command);
    return { result, lookups: rows.lookups - lookups, bytes: sum() - bytes };
  }

  /** Returns the rows that each entry has looked up. */
  followLinks(): number[] {
    const { result, lookups } = this.measure({ op: 'follow-links' });
    return 'count' in result && result.count > 0 ? [lookups, ...this.followLinks()] : [];
  }

  get stepKeyCount(): number {
    return this.machine.rowsUnder(`${key}steps/`).length;
  }
}

longTest('a long journal is deleted by several entries of a bounded size', (t) => {
  const queue = new Journals();
  queue.fill('a', 420);
  const { lookups } = queue.measure({ op: 'drain', queue: key });
  t.true(lookups < 60, `${lookups} rows`);
  const entries = queue.followLinks();
  t.true(entries.length > 1 && Math.max(...entries) < 600, entries.join());
  t.is(queue.stepKeyCount, 0);
});

longTest('a job that has taken the id meanwhile keeps its journal, even within the same entry', (t) => {
  const queue = new Journals();
  queue.fill('a', 100);
  const again = [{ op: 'enqueue', key, ...job('', { id: 'a' }) } as const];
  const sends = (count: number) => range(count).map((at) => send('a', `n${at}`));
  const cancel = { op: 'cancel', key, id: 'a' } as const;
  queue.commit(send('a', 'last'), cancel, ...again, ...sends(70), cancel, ...again, ...sends(40));
  queue.followLinks();
  t.is(queue.stepKeyCount, 40 + 20);
  t.like(queue.commit(send('a', 'n39')), { results: [{ state: 'duplicate' }] });
  t.is(queue.claim().length, 1);
});

for (const pages of [16, 100])
  test(`a journal of ${pages} pages with a gap makes its job dead, and is deleted with it`, (t) => {
    const queue = new Journals();
    queue.fill('a', pages);
    queue.commit(...[3, 40, 41].map((page) => ({ op: 'delete', key: pageKey(key, 'a', page) }) as const));
    t.deepEqual(queue.claim(), []);
    t.deepEqual(queue.settle({ action: 'remove', id: 'a' }), ['removed']);
    queue.followLinks();
    t.is(queue.stepKeyCount, 0);
  });

test('a record that names pages which never existed leaves no work behind', (t) => {
  const queue = new Journals();
  queue.write(['a'], () => ({ journal: { ...EMPTY_JOURNAL, pages: JOURNAL_MAX.pages } }));
  queue.settle({ action: 'remove', id: 'a' });
  t.deepEqual(queue.followLinks(), []);
});

test('the repetition of a claim does not read journals', (t) => {
  const queue = new Journals();
  queue.fill('a', 100);
  const session = { clientId: queue.machine.register(0, 1e6), seq: 0, lowestPending: 0 };
  const claim = { op: 'claim', key, limit: 1, ttlMs: 1000, session } as const;
  const first = queue.run(claim);
  const { result, lookups } = queue.measure(claim);
  t.deepEqual(result, first);
  t.true(lookups < 30, `${lookups} rows`);
});

longTest('a key of the index stays short, whatever it held, and still finds every step', (t) => {
  const queue = new Journals();
  queue.fill('a', 1);
  const index = indexKey(key, 'a', 0);
  queue.run(set(index, Buffer.concat([queue.read(index)!, Buffer.alloc(500_000)])));
  const { bytes } = queue.measure({ op: 'txn', checks: [], ops: range(20).map((at) => send('a', `n${at}`)) });
  t.true(bytes < 200_000, `${bytes} bytes`);
  t.like(queue.commit(send('a', 'm0')), { results: [{ state: 'duplicate' }] });
});

test('a transaction may not rewrite a large bucket of steps often, whatever its record counts', (t) => {
  const queue = new Journals();
  const names = range(2000)
    .map(String)
    .filter((name) => chooseBucket(name) === 0);
  queue.write(['a'], () => ({ steps: 1, stepBytes: 1, stepBuckets: 1 }));
  queue.run(set(bucketKey(key, 'a', 0), encodeSteps([{ ...toStep('s'), value: Buffer.alloc(300_000) }])));
  const ops = names.slice(0, 100).map((name) => send('a', name, Buffer.alloc(1)));
  t.is(queue.commit(...ops).status, 'job-full');
  t.is(queue.commit(...ops.slice(0, 2)).status, 'txn');
});

longTest('a new job passes over ids that a client has taken, without reading them all', (t) => {
  const queue = new Journals();
  const revision = queue.machine.index + 7;
  for (const part of range(6))
    queue.commit(
      ...range(1000).map((at) => ({
        op: 'set' as const,
        key: keyIn(key, 'records', chooseId(revision, 1000 * part + at)),
        value: Buffer.alloc(1),
      })),
    );
  const { lookups } = queue.measure({ op: 'enqueue', key, jobs: [job('new')] });
  t.true(lookups < 4200, `${lookups} rows`);
  t.deepEqual(queue.claimValues(), ['new']);
});

/** With so many names in its tail, the next page of a job changes as many keys of its index. */
function crowdTail(first: StepRecord): Partial<StoredJob> {
  const inlineSteps = encodeSteps([first, ...range(73).map((at) => toStep(String(at)))]);
  return { journal: { ...EMPTY_JOURNAL, pages: 16_000 }, inlineSteps };
}

const IDS = range(560).map((at) => `j${at}`);

longTest('a transaction is refused whose pages would write more keys than an entry can number', (t) => {
  const queue = new Journals();
  queue.write(IDS, () => crowdTail(toStep('s')));
  t.is(queue.commit(...IDS.map((id) => send(id, 'm'))).status, 'too-large');
  t.is(queue.commit(send('j0', 'm')).status, 'txn');
});

/** Fills the entry, so that the next command in it finds few numbers left. */
function applyLate(queue: Journals, command: Command) {
  const filler = range(41).map((part): Command => {
    const ops = range(1000).map(() => ({ op: 'set', key: `z${part}`, value: Buffer.alloc(0) }) as const);
    return { op: 'txn', checks: [], ops };
  });
  return queue.machine.applyEntries(0, [[...filler, command]]).at(-1);
}

longTest('an entry that has written many keys adds no reports and resets no steps', (t) => {
  const queue = new Journals();
  queue.enqueue(job('', { id: 'p' }));
  const parent = queue.take();
  queue.commit({ op: 'call', key, ...parent, name: 'c', child: { key, ...job('') } });
  const result = Buffer.from('result');
  const jobs = [
    { action: 'complete', ...queue.take(), result },
    { action: 'fail', ...parent, error: 'e', resetSteps: ['s'] },
  ] as const;
  t.like(applyLate(queue, { op: 'settle', key, jobs }), {
    jobs: [{ state: 'completed' }, { state: 'lost' }],
  });
  const listReports = () => decodeSteps(queue.get('p')?.inlineSteps).filter(({ end }) => end !== undefined);
  t.deepEqual(listReports(), []);
  queue.followLinks();
  t.like(listReports(), [{ end: 'completed', value: result }]);
});

longTest('a repeated call does not run a child again whose failure has yet to be reported', (t) => {
  const queue = new Journals();
  queue.enqueue(job('', { id: 'p' }));
  const call = {
    op: 'call',
    key,
    ...queue.take(),
    name: 'c',
    child: { key, ...job('', { maxAttempts: 1 }) },
  } as const;
  queue.commit(call);
  const jobs = [{ action: 'fail', ...queue.take(), error: 'e' }] as const;
  t.like(applyLate(queue, { op: 'settle', key, jobs }), { jobs: [{ state: 'dead' }] });
  queue.commit(call);
  t.deepEqual(queue.claim(), []);
});

test('state format 9 deletes a long journal with its job', (t) => {
  const queue = new Journals(FIRST_FORMAT.timerOrder);
  queue.fill('a', 100);
  queue.settle({ action: 'remove', id: 'a' });
  t.is(queue.stepKeyCount, 0);
});

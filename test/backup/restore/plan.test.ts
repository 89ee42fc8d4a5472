/** The changes that `kv restore --prefix` plans. */

import { Readable } from 'node:stream';
import test from 'ava';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import { encodeLockValue } from '../../../api/types/locks.js';
import { planChanges } from '../../../apps/cli/backups/prefix/plan.js';
import { encodeStoredJob } from '../../../state-machine/queues/records.js';

test('a job whose claim or delay has ended since the backup is restored, unlike other keys', async (t) => {
  const keys = ['active/a', 'delayed/b', 'done/c'].map((name) => `queues/mail/${name}`);
  const backup = keys.map((key) => ({ key, value: Buffer.from('{}'), expiresAtMs: 1000, isLeased: false }));
  const planned = planChanges(Readable.from(backup), Readable.from([]), { onlyMissing: false, nowMs: 2000 });
  t.like(await Readable.from(planned).toArray(), [
    { action: 'create', key: keys[0], expiresAtMs: 1000 },
    { action: 'create', key: keys[1], expiresAtMs: 1000 },
    'ended',
  ]);
});

test('keys belong to a queue only if they have its form, and its own key exists', async (t) => {
  const keys = ['a/queues/q/', 'a/queues/q/jobs/1', 'a/queues/q/own/1', 'queues/other/jobs/1'];
  const backup = keys.map((key) => ({ key, value: Buffer.alloc(0), isLeased: false }));
  const options = { onlyMissing: false, skipsQueues: true, nowMs: 0 };
  const planned = planChanges(Readable.from(backup), Readable.from([]), options);
  t.like(await Readable.from(planned).toArray(), ['queued', 'queued', { key: keys[2] }, { key: keys[3] }]);
});

test('the key of a queue that is newer than the backup is deleted last, and its locks stay', async (t) => {
  const keys = ['', 'delayed/1', 'jobs/1', 'limit/permit-1'].map((name) => `queues/q/${name}`);
  const live = keys.map((key, at) => ({ key, value: '', revision: '1', ...(at % 2 === 1 && { ttlMs: 5 }) }));
  const planned = planChanges(Readable.from([]), Readable.from(live), { onlyMissing: false, nowMs: 0 });
  const deleted = (at: number) => ({ action: 'delete', key: keys[at] });
  t.like(await Readable.from(planned).toArray(), [deleted(1), deleted(2), 'held', deleted(0)]);
});

test('jobs that may be overdue are restored after the rest of their queue', async (t) => {
  const keys = ['', 'active/a', 'delayed/b', 'jobs/a', 'waiting/1'].map((name) => `queues/q/${name}`);
  const backup = keys.map((key) => ({ key, value: Buffer.alloc(0), isLeased: false }));
  const planned = planChanges(Readable.from(backup), Readable.from([]), { onlyMissing: false, nowMs: 0 });
  const expected = [0, 3, 4, 1, 2].map((at) => ({ key: keys[at] }));
  t.like(await Readable.from(planned).toArray(), expected);
});

test('a job from before the upgrade is restored only after its converted record is deleted', async (t) => {
  const toKey = (name: string): string => `queues/q/${name}`;
  const backup = ['', 'dead/a', 'waiting/1'].map((name) => ({
    key: toKey(name),
    value: Buffer.alloc(0),
    isLeased: false,
  }));
  const live = ['', 'records/a', 'records/b'].map((name) => ({ key: toKey(name), value: '', revision: '1' }));
  const planned = planChanges(Readable.from(backup), Readable.from(live), { onlyMissing: false, nowMs: 0 });
  const expected = ['records/a', 'records/b', 'waiting/1', 'dead/a'].map((name) => ({ key: toKey(name) }));
  t.like(await Readable.from(planned).toArray(), ['same', ...expected]);
});

function encodeRecord(id: string, pages: number): Buffer {
  const journal = { pages, records: pages, outcomes: pages, messages: 0 };
  const job = { ...JOB_DEFAULTS, id, attempt: 0, enqueuedAt: 0, value: Buffer.from('1'), journal };
  return encodeStoredJob({ ...job, state: 'waiting' });
}

test('the pages that are left of a deleted job are written again, if the cluster may be deleting them', async (t) => {
  const values = {
    '': Buffer.alloc(0),
    'records/gone': encodeRecord('gone', 17),
    'records/kept': encodeRecord('kept', 17),
    // The entry that deletes such a job deletes all its pages.
    'records/short': encodeRecord('short', 16),
    'steps/p15-short': Buffer.alloc(0),
    'steps/p16-gone': Buffer.alloc(0),
    'steps/p16-kept': Buffer.alloc(0),
  };
  const backup = Object.entries(values).map(([name, value]) => ({
    key: `queues/q/${name}`,
    value,
    isLeased: false,
  }));
  const live = backup
    .filter(({ key }) => !/records\/(gone|short)$/.test(key))
    .map(({ key, value }) => ({ key, value, revision: '1' }));
  const planned = planChanges(Readable.from(backup), Readable.from(live), { onlyMissing: true, nowMs: 0 });
  t.like(await Readable.from(planned).toArray(), [
    'same',
    { action: 'create' },
    'same',
    { action: 'create' },
    'same',
    { action: 'overwrite', key: 'queues/q/steps/p16-gone', revision: '1' },
    'same',
  ]);
});

test('a key that expires is overwritten on request, unless it is a lock, on a lease, or new', async (t) => {
  const live = [
    { key: 'config' },
    { key: 'leased', lease: '7' },
    { key: 'lock', value: encodeLockValue('id', 'holder') },
    { key: 'new' },
  ].map((entry) => ({ value: 'now', revision: '9', ttlMs: 5000, ...entry }));
  const backup = live.slice(0, -1).map(({ key }) => ({ key, value: Buffer.from('then'), isLeased: false }));
  const plan = (overwritesExpiring: boolean) => {
    const options = { onlyMissing: false, overwritesExpiring, nowMs: 0 };
    return Readable.from(planChanges(Readable.from(backup), Readable.from(live), options)).toArray();
  };
  t.deepEqual(await plan(false), ['expiring', 'held', 'held', 'held']);
  t.like(await plan(true), [{ action: 'overwrite', key: 'config', revision: '9' }, 'held', 'held', 'held']);
});

/** Reads a page of locks, with their holders and the waiters that the state knows. */

import { isUtf8 } from 'node:buffer';
import { CONTENDERS_MAX } from '../../api/limits.js';
import { LOCK_WAITERS_MAX, type LockContender, type LockSummary } from '../../api/inspection/locks.js';
import { HOLDER_LENGTH_MAX, decodeLockHolder, decodeLockId } from '../../api/types/locks.js';
import {
  compareKeys,
  prefixRows,
  keyOfRow,
  keyRow,
  rangeOfPrefix,
} from '../../state-machine/kv/key-order.js';
import { etcdRevisionOf } from '../../state-machine/kv/layout/etcd-revision.js';
import { hasPassed, timeLeftMs } from '../../state-machine/kv/layout/deadlines.js';
import { decodeLease, leaseRow } from '../../state-machine/kv/keys/leases.js';
import { decodeHeader, decodeMetadata, inlineValue, isBlob } from '../../state-machine/kv/layout/records.js';
import {
  WAITERS_ROWS,
  decodeWaiters,
  keyOfWaitersRow,
  waitersRow,
} from '../../state-machine/kv/layout/waiters.js';
import { readTimes } from '../history/key-history.js';
import { readExtent } from '../history/past-reads.js';
import type { LockClient, LockId, LockPageQuery, LockPage } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import type { StateReads, ReadInternals } from '../reads/state-reads.js';
import { findSdkHolder, searchLocks } from './lock-search.js';

export async function readLockPage(
  { state, store }: Reader,
  { prefix, limit, after, isVisible = () => true }: LockPageQuery,
): Promise<LockPage> {
  const { sdk, etcd, ...search } = await searchLocks(state, prefix);
  const ids = [
    ...[...sdk].map((name): LockId => ({ name, kind: 'sdk' })),
    ...[...etcd].map((folder): LockId => ({ name: folder.slice(0, -1), kind: 'etcd' })),
  ]
    .filter((id) => after === undefined || compareLocks(id, after) > 0)
    .filter(({ name, kind }) =>
      isVisible(kind === 'sdk' ? { start: name, end: `${name}\0` } : rangeOfPrefix(`${name}/`)),
    )
    .sort(compareLocks);
  const locks: LockSummary[] = [];
  let { isComplete } = search;
  let contenders = 0;
  for (const [at, { name, kind }] of ids.entries()) {
    if (at === limit || contenders >= CONTENDERS_MAX)
      return { locks: await addTimes(state, locks), next: ids[at - 1], isComplete };
    const lock = await (kind === 'sdk' ? readSdkLock : readEtcdLock)(state, store, name);
    if (lock === 'too-many') {
      isComplete = false;
      contenders += CONTENDERS_MAX;
    } else if (lock !== 'released') {
      locks.push(lock);
      contenders += 1 + lock.waiterCount;
    }
  }
  return { locks: await addTimes(state, locks), next: undefined, isComplete };
}

export async function readLockClients({ state }: Reader): Promise<LockClient[]> {
  const clients: LockClient[] = [];
  const add = (key: string, value: Buffer, revision: number): void => {
    const id = decodeLockId(value.toString());
    if (id !== undefined) clients.push({ key, id, revision });
  };
  for (const [row, record] of await state.all(WAITERS_ROWS))
    for (const { value, revision } of decodeWaiters(record, 0)) add(keyOfWaitersRow(row), value, revision);
  for (const key of (await searchLocks(state, '')).sdk) {
    const [record] = await state.get([keyRow(key)]);
    if (record !== undefined) add(key, inlineValue(record), decodeMetadata(record).created.revision);
  }
  return clients;
}

/** Adds when the key of each holder was created. */
async function addTimes(state: StateReads, locks: readonly LockSummary[]): Promise<LockSummary[]> {
  const revisions = locks.map(({ holder }) => Number(holder.createRevision));
  const { lost } = await readExtent(state);
  const times = await readTimes(
    state,
    revisions.filter((revision) => revision > lost),
  );
  return locks.map((lock) => {
    const timeMs = times.get(Number(lock.holder.createRevision));
    if (timeMs === undefined) return lock;
    return { ...lock, holder: { ...lock.holder, created: new Date(timeMs).toISOString() } };
  });
}

function compareLocks(one: LockId, other: LockId): number {
  return compareKeys(one.name, other.name) || compareKeys(one.kind, other.kind);
}

/** `too-many`: there are more keys under the name than a lock can have. */
type LockRead = LockSummary | 'released' | 'too-many';

async function readSdkLock(state: StateReads, store: ReadInternals, key: string): Promise<LockRead> {
  const [record, queue] = await state.get([keyRow(key), waitersRow(key)]);
  const name = findSdkHolder(record);
  if (record === undefined || name === undefined) return 'released';
  if (hasPassed(decodeHeader(record).deadlineMs, store.now())) return 'released';
  const holder = {
    key,
    name: shorten(name),
    ttlLeftMs: timeLeftMs(decodeHeader(record).deadlineMs, store.now()) ?? 0,
    createRevision: String(decodeMetadata(record).created.revision),
  };
  const queued = decodeWaiters(queue, store.now().logTimeMs);
  const waiters = queued
    .slice(0, LOCK_WAITERS_MAX)
    .map(({ value }) => ({ name: decodeLockHolder(value.toString()) ?? '' }));
  return { name: key, kind: 'sdk', holder, waiters, waiterCount: queued.length };
}

/**
 * As in etcd's lock recipe, every key under the name is a contender, and the oldest holds the lock.
 */
async function readEtcdLock(state: StateReads, store: ReadInternals, name: string): Promise<LockRead> {
  const range = { ...prefixRows(`${name}/`), limit: CONTENDERS_MAX, bytesMax: Infinity };
  const { entries, more } = await state.scan(range);
  if (more) return 'too-many';
  const first = entries
    .map(([row, record]) => ({ row, record, ...decodeMetadata(record) }))
    .sort((one, other) => etcdRevisionOf(one.created) - etcdRevisionOf(other.created))
    .slice(0, 1 + LOCK_WAITERS_MAX);
  const leases = await state.get(first.map(({ lease }) => leaseRow(lease)));
  const [holder, ...waiters] = first.map(({ row, record, created, lease }, at): LockContender => {
    const leaseRecord = leases[at];
    const left = leaseRecord && timeLeftMs(decodeLease(leaseRecord).deadlineMs, store.now());
    const value = isBlob(decodeHeader(record).valueBytes) ? Buffer.alloc(0) : inlineValue(record);
    return {
      key: keyOfRow(row),
      ...(value.length > 0 && isUtf8(value) && { name: shorten(value.toString()) }),
      ...(lease !== 0 && { lease: String(lease) }),
      ...(left !== undefined && { ttlLeftMs: left }),
      createRevision: String(created.revision),
    };
  });
  if (holder === undefined) return 'released';
  return { name, kind: 'etcd', holder, waiters, waiterCount: entries.length - 1 };
}

function shorten(name: string): string {
  return name.slice(0, HOLDER_LENGTH_MAX).toWellFormed();
}

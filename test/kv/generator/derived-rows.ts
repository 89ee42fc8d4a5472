/**
 * Counters and indexes must follow from the keys, which replicas with the same fault can't show.
 */

import assert from 'node:assert/strict';
import { JOB_STATES } from '../../../api/queues.js';
import { expiryRow } from '../../../kv/keys/deadlines.js';
import { QUOTAS_ROW, decodeQuotas } from '../../../kv/keys/quotas.js';
import { countKeysLeft, findDelete } from '../../../kv/large-entries/pending-deletes.js';
import { isHold } from '../../../kv/queues/holds.js';
import { decodeListed, listRows, readyRows, summaryRow } from '../../../kv/queues/index-rows.js';
import { keyIn, splitKey } from '../../../kv/queues/layout.js';
import { decodeStoredJob, type StoredJob } from '../../../kv/queues/records.js';
import { decodeSummary } from '../../../kv/queues/summary.js';
import { DATA_BYTES_ROW, EXPIRY_ROWS, KEY_COUNT_ROW, decodeCount, type RowBounds } from '../../../kv/rows.js';
import { QUEUES } from './draw.js';
import type { Replica, StoredKey } from './replica.js';

function expectSame(what: string, actual: unknown, expected: unknown): void {
  const [one, other] = [JSON.stringify(actual), JSON.stringify(expected)];
  assert(one === other, `${what}: the state has ${one}, but its keys give ${other}`);
}

function measure(keys: readonly StoredKey[]): number[] {
  return [keys.length, keys.reduce((sum, { key, value }) => sum + Buffer.byteLength(key) + value.length, 0)];
}

export function checkDerivedRows(state: Replica): void {
  const { rows, pendingDeletes } = state;
  const stored = state.readKeys();
  const live = stored.filter(({ row, record }) => findDelete(pendingDeletes, row, record) === undefined);
  expectSame(
    'totals',
    [KEY_COUNT_ROW, DATA_BYTES_ROW].map((row) => decodeCount(rows.get(row))),
    measure(stored),
  );
  expectSame('unpurged keys', countKeysLeft(pendingDeletes), stored.length - live.length);
  for (const { prefix, keys, bytes } of decodeQuotas(rows.get(QUOTAS_ROW)))
    expectSame('quota', [keys, bytes], measure(live.filter(({ key }) => key.startsWith(prefix))));
  expectSame(
    'deadlines',
    [...rows.keys()].filter((row) => row.startsWith(EXPIRY_ROWS.gte)).sort(),
    stored.flatMap(({ key, deadlineMs }) => (deadlineMs === 0 ? [] : expiryRow(deadlineMs, key))).sort(),
  );
  for (const queue of QUEUES) if (rows.has(summaryRow(queue))) checkQueue(state, queue);
}

function checkQueue(replica: Replica, queue: string): void {
  const summary = decodeSummary(replica.rows.get(summaryRow(queue)));
  const jobs = replica.keys().flatMap(({ key, value, revision }): StoredJob | [] => {
    const id = splitKey(key)?.name ?? '';
    const job = key === keyIn(queue, 'records', id) ? decodeStoredJob(id, value) : undefined;
    if (job === undefined || revision < summary.since) return [];
    return isHold(job) ? { ...job, state: 'active' } : job;
  });
  const rows = [...replica.rows.keys()].filter((row) => row.startsWith('j'));
  const expectList = (what: string, { gte, lt }: RowBounds, count: number, expected: StoredJob[]): void => {
    const ids = rows
      .filter((row) => row >= gte && row < lt)
      .map((row) => decodeListed(replica.rows.get(row)!).id);
    expectSame(`${what} jobs`, [count, ids.sort()], [expected.length, expected.map(({ id }) => id).sort()]);
  };
  for (const state of JOB_STATES)
    expectList(
      state,
      listRows(queue, state),
      summary.counts[state],
      jobs.filter((job) => job.state === state),
    );
  const [ready, counts] = [findReady(jobs), new Map(summary.ready)];
  for (const level of new Set([...counts.keys(), ...jobs.map(({ priority = 0 }) => priority)]))
    expectList(
      'ready',
      readyRows(queue, level),
      counts.get(level) ?? 0,
      ready.filter(({ priority = 0 }) => priority === level),
    );
}

function findReady(jobs: readonly StoredJob[]): StoredJob[] {
  const placed = jobs
    .filter(
      ({ state, sequence }) =>
        state === 'waiting' || state === 'active' || (state === 'delayed' && sequence !== undefined),
    )
    .sort((one, other) => (one.sequence ?? 0) - (other.sequence ?? 0) || (one.id < other.id ? -1 : 1));
  const isBlocked = ({ group }: StoredJob, at: number): boolean =>
    group !== undefined &&
    placed.some((other, place) => other.group === group && (place < at || other.state === 'active'));
  return placed.filter((job, at) => job.state === 'waiting' && !isBlocked(job, at));
}

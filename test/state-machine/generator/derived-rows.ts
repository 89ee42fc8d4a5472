/**
 * Counters and indexes must follow from the keys, which replicas with the same fault can't show.
 */

import assert from 'node:assert/strict';
import { JOB_STATES } from '../../../api/queues.js';
import { expiryRow } from '../../../state-machine/kv/layout/deadlines.js';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import { countKeysLeft, findDelete } from '../../../state-machine/kv/layout/pending-deletes.js';
import { LINK_ROWS, linkRow } from '../../../state-machine/queues/children/links.js';
import { isHold } from '../../../state-machine/queues/holds.js';
import {
  ageRows,
  decodeListed,
  listRows,
  readyRows,
  summaryRow,
} from '../../../state-machine/queues/indexes/index-rows.js';
import { keyIn, splitKey } from '../../../state-machine/queues/layout.js';
import { decodeStoredJob, type StoredJob } from '../../../state-machine/queues/records.js';
import { decodeSummary, toLevel } from '../../../state-machine/queues/indexes/summary.js';
import {
  DATA_BYTES_ROW,
  EXPIRY_ROWS,
  KEY_COUNT_ROW,
  decodeCount,
  type RowBounds,
} from '../../../state-machine/kv/rows.js';
import { QUEUES } from './draw.js';
import type { Replica, StoredKey } from './replica.js';

function expectSame(what: string, actual: unknown, expected: unknown): void {
  const [one, other] = [JSON.stringify(actual), JSON.stringify(expected)];
  assert(one === other, `${what}: the state has ${one}, but its keys give ${other}`);
}

function measure(keys: readonly StoredKey[]): number[] {
  return [keys.length, keys.reduce((sum, { key, value }) => sum + Buffer.byteLength(key) + value.length, 0)];
}

/** @param upgradedAt the revision since which the state has the newest format */
export function checkDerivedRows(state: Replica, upgradedAt = Infinity): void {
  const { rows, pendingDeletes } = state;
  const stored = state.readKeys();
  const live = stored.filter(({ row, record }) => findDelete(pendingDeletes, row, record) === undefined);
  expectSame(
    'totals',
    [KEY_COUNT_ROW, DATA_BYTES_ROW].map((row) => decodeCount(rows.get(row))),
    measure(stored),
  );
  expectSame('unpurged keys', countKeysLeft(pendingDeletes), stored.length - live.length);
  for (const { prefix, keys, bytes } of listQuotas(rows))
    expectSame('quota', [keys, bytes], measure(live.filter(({ key }) => key.startsWith(prefix))));
  expectSame(
    'deadlines',
    [...rows.keys()].filter((row) => row.startsWith(EXPIRY_ROWS.gte)).sort(),
    stored.flatMap(({ key, deadlineMs }) => (deadlineMs === 0 ? [] : expiryRow(deadlineMs, key))).sort(),
  );
  for (const queue of QUEUES) if (rows.has(summaryRow(queue))) checkQueue(state, queue, upgradedAt);
  checkLinks(state);
}

function readJobs(replica: Replica, queue: string, since = 0): StoredJob[] {
  return replica.keys().flatMap(({ key, value, revision }) => {
    const id = splitKey(key)?.name ?? '';
    return key === keyIn(queue, 'records', id) && revision >= since ? (decodeStoredJob(id, value) ?? []) : [];
  });
}

function checkLinks(replica: Replica): void {
  const links = QUEUES.flatMap((key) =>
    readJobs(replica, key).flatMap(({ id, state, parent }) =>
      parent && ['waiting', 'delayed', 'active'].includes(state)
        ? linkRow({ parent, child: { key, id } })
        : [],
    ),
  );
  expectSame(
    'links',
    [...replica.rows.keys()].filter((row) => row.startsWith(LINK_ROWS.gte)).sort(),
    links.sort(),
  );
}

function checkQueue(replica: Replica, queue: string, upgradedAt: number): void {
  const summary = decodeSummary(replica.rows.get(summaryRow(queue)));
  const ranked = new Set(readJobs(replica, queue, summary.lowSince ?? Infinity).map(({ id }) => id));
  const jobs = readJobs(replica, queue, summary.since).map((job): StoredJob => ({
    ...job,
    ...(isHold(job) && { state: 'active' }),
    ...(job.rank !== undefined && ranked.has(job.id) && { priority: -1000 - job.rank }),
  }));
  const rows = [...replica.rows.keys()].filter((row) => row.startsWith('j'));
  const readIds = ({ gte, lt }: RowBounds): string[] =>
    rows
      .filter((row) => row >= gte && row < lt)
      .map((row) => decodeListed(replica.rows.get(row)!).id)
      .sort();
  const expectList = (what: string, bounds: RowBounds, count: number, expected: StoredJob[]): void => {
    expectSame(
      `${what} jobs`,
      [count, readIds(bounds)],
      [expected.length, expected.map(({ id }) => id).sort()],
    );
  };
  for (const state of JOB_STATES)
    expectList(
      state,
      listRows(queue, state),
      summary.counts[state],
      jobs.filter((job) => job.state === state),
    );
  const [ready, counts] = [findReady(jobs), new Map(summary.ready)];
  // The jobs of an earlier format enter these lists only when they change.
  const isNew = new Set(readJobs(replica, queue, upgradedAt).map(({ id }) => id));
  const expectNew = (what: string, bounds: RowBounds, expected: StoredJob[]): void => {
    const ids = readIds(bounds);
    const due = expected.map(({ id }) => id).filter((id) => isNew.has(id) || ids.includes(id));
    expectSame(`${what} jobs`, ids, due.sort());
  };
  expectNew(
    'aged',
    ageRows(queue),
    ready.filter(({ priority = 0 }) => priority !== 0),
  );
  for (const end of ['completed', 'cancelled'] as const)
    expectNew(
      end,
      listRows(queue, end),
      readJobs(replica, queue).filter(
        (job) => job.state === end && !isHold(job) && (job.keepResultMs ?? 0) > 0,
      ),
    );
  const findLevel = ({ priority = 0 }: StoredJob): number => toLevel(summary, priority);
  for (const level of new Set([...counts.keys(), ...jobs.map(findLevel)]))
    expectList(
      'ready',
      readyRows(queue, summary, level),
      counts.get(level) ?? 0,
      ready.filter((job) => findLevel(job) === level),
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

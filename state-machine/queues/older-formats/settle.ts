/** `settle`: ends or extends the claims of jobs, and retries or removes jobs that have none. */

import type { SettledJob, SettledState } from '../../../api/types.js';
import type { KnownKeys, PlannedOp } from '../../kv/operations/plan.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { WorkingSet } from '../../kv/working-set.js';
import type { ClaimRef, JobAction, SettleCommand, SettleResult, CompleteOp } from '../command.js';
import { CHOSEN_ID_PREFIX, keyIn, type Folder } from '../layout.js';
import { Queue } from './queue.js';
import { encodeJob, decodeJob } from './records.js';

const EMPTY = Buffer.alloc(0);

/** The keys that an action usually reads or writes. */
export function keysOfAction(queue: string, { action, id }: JobAction): string[] {
  return action === 'complete'
    ? keysOfCompletion(queue, id)
    : (FOLDERS[action] ?? []).map((folder) => keyIn(queue, folder, id));
}

const FOLDERS: Partial<Record<JobAction['action'], readonly Folder[]>> = {
  extend: ['active'],
  fail: ['active', 'delayed', 'dead'],
  release: ['active'],
  retry: ['dead', 'delayed'],
  remove: ['dead', 'delayed', 'jobs'],
};

/** An id that the cluster has chosen is not kept. */
export function keysOfCompletion(queue: string, id: string): string[] {
  const folders: Folder[] = id.startsWith(CHOSEN_ID_PREFIX) ? ['active', 'jobs'] : ['active', 'jobs', 'done'];
  return folders.map((folder) => keyIn(queue, folder, id));
}

/** A completion frees its job, unless an earlier operation may have changed the record. */
export function planCompletion({ key: queue, id }: CompleteOp, known: KnownKeys | undefined): PlannedOp[] {
  const active = keyIn(queue, 'active', id);
  const record = known?.valueOf(active);
  const job = record && decodeJob(record);
  const keepsId = job === undefined ? !id.startsWith(CHOSEN_ID_PREFIX) : job.keepIdMs > 0;
  const isOptional = record === undefined;
  const freed = [active, keyIn(queue, 'jobs', id)].map((key): PlannedOp => ({
    op: 'delete',
    key,
    isOptional,
  }));
  return keepsId
    ? [...freed, { op: 'set', key: keyIn(queue, 'done', id), value: EMPTY, isOptional: true }]
    : freed;
}

export function* applySettle(workingSet: WorkingSet, { key, jobs }: SettleCommand): RowReads<SettleResult> {
  const queue = new Queue(workingSet, key);
  const keys = jobs.flatMap((job) => keysOfAction(key, job));
  yield* queue.prefetch(keys, jobs.filter(({ action }) => action === 'retry').length);
  const results: SettledJob[] = [];
  for (const job of jobs) {
    const state = yield* 'claim' in job ? settleClaimed(queue, job) : settleUnclaimed(queue, job);
    results.push({ id: job.id, state });
  }
  return { status: 'settled', revision: workingSet.revision, jobs: results };
}

function* settleClaimed(queue: Queue, settlement: Extract<JobAction, ClaimRef>): RowReads<SettledState> {
  const job = yield* queue.findClaimed(settlement);
  if (job === undefined) return 'lost';
  const activeKey = queue.keyIn('active', job.id);
  switch (settlement.action) {
    case 'complete':
      yield* queue.complete(job);
      return 'completed';
    case 'extend':
      yield* queue.put(activeKey, encodeJob(job), { ttlMs: settlement.ttlMs });
      return 'active';
    case 'fail':
      yield* queue.remove(activeKey);
      return yield* queue.fail(job, settlement);
    // No leader proposes these in this format.
    case 'progress':
    case 'await-room':
    case 'snooze':
    case 'suspend':
    case 'wake':
      return 'active';
    case 'release':
      yield* queue.remove(activeKey);
      return yield* queue.putBack({ ...job, attempt: Math.max(0, job.attempt - 1) });
  }
}

function* settleUnclaimed(
  queue: Queue,
  { action, id }: Exclude<JobAction, ClaimRef>,
): RowReads<SettledState> {
  for (const state of ['dead', 'delayed'] as const) {
    const job = yield* queue.findJob(state, id);
    if (job === undefined) continue;
    yield* queue.remove(queue.keyIn(state, id));
    if (action === 'retry') return yield* queue.append(state === 'dead' ? { ...job, attempt: 0 } : job);
    yield* queue.remove(queue.keyIn('jobs', id));
    return 'removed';
  }
  return 'missing';
}

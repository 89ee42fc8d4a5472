/** `settle`: ends or extends the claims of jobs, and retries, removes or cancels jobs by id. */

import type { SettledJob, SettledState, Snooze, Suspend } from '../../api/types/queues.js';
import { deadlineAfter, timeLeftMs } from '../kv/layout/deadlines.js';
import type { KnownKeys, PlannedOp } from '../kv/operations/plan.js';
import type { RowReads } from '../kv/row-reads.js';
import type { WorkingSet } from '../kv/working-set.js';
import { noteChildEnd, putTask, toParent } from './children/links.js';
import { calculateGathering } from './children/reports.js';
import type { ClaimRef, JobAction, SettleCommand, SettleResult } from './command.js';
import { noteEnd } from './ends.js';
import { LONGEST_TIME } from './enqueue.js';
import { HOLD_BYTES, chooseHoldId } from './holds.js';
import { keyIn, valueKey, type Folder } from './layout.js';
import {
  Queue,
  UNCLAIMED,
  findPartKeys,
  keepsResult,
  measureJson,
  shortenJob,
  SHORT_REPORT_BYTES,
} from './queue.js';
import {
  JOB_INLINE_BYTES_MAX,
  decodeStoredJob,
  encodeStoredJob,
  hasEnded,
  type StoredJob,
} from './records.js';
import { hasPutsLeft } from './steps/journal.js';
import { isVoid } from './steps/step-records.js';
import { findStep, resetSteps } from './steps/steps.js';
import { updateTimers } from './steps/timers.js';

/** The actions by which a worker gives its job up. */
const ENDS_CLAIM = new Set<JobAction['action']>(['complete', 'fail', 'release', 'snooze', 'suspend']);
/** A suspension in doubt lasts a minute, the next one an hour, and so on. The sixth is trusted. */
const RECHECKS_MS = [1, 60, 24 * 60, 7 * 24 * 60, 30 * 24 * 60].map((minutes) => minutes * 60_000);

/** The keys that an action usually reads or writes. */
export function keysOfAction(queue: string, { action, id }: JobAction): string[] {
  const record = keyIn(queue, 'records', id);
  return action === 'fail' ? [record, keyIn(queue, 'failures', id)] : [record];
}

export function* applySettle(
  workingSet: WorkingSet,
  { key, jobs, isFull = false }: SettleCommand,
): RowReads<SettleResult> {
  const queue = new Queue(workingSet, key);
  queue.isFull = isFull;
  if (jobs.length > 1) yield* fetchParts(queue, jobs);
  const results: SettledJob[] = [];
  for (const job of jobs) {
    // Such an action is left undone, so the job returns at the end of its claim, or stays dead.
    if ('resetSteps' in job && job.resetSteps.length > 0 && !hasPutsLeft(workingSet))
      results.push({ id: job.id, state: 'claim' in job ? 'lost' : 'missing' });
    else
      results.push({
        id: job.id,
        state: yield* 'claim' in job ? settleClaimed(queue, job) : settleById(queue, job),
      });
  }
  return { status: 'settled', revision: workingSet.revision, jobs: results };
}

/** Fetches the keys that go with their jobs in one call to the store. */
function* fetchParts(queue: Queue, actions: readonly JobAction[]): RowReads {
  const keys: string[] = [];
  for (const { action, id } of actions) {
    const job = action === 'complete' || action === 'remove' ? yield* queue.findJob(id) : undefined;
    if (job !== undefined) keys.push(...(yield* findPartKeys(queue, job)));
  }
  yield* queue.fetch(keys);
}

function* settleClaimed(queue: Queue, action: Extract<JobAction, ClaimRef>): RowReads<SettledState> {
  if (action.action === 'wake') return yield* wake(queue, action);
  const job = yield* queue.findClaimed(action);
  if (job === undefined) {
    if (ENDS_CLAIM.has(action.action)) yield* queue.remove(queue.keyIn('records', chooseHoldId(action)));
    return 'lost';
  }
  switch (action.action) {
    case 'complete':
      return yield* queue.complete(job, action.result, yield* hasRoomForResult(queue, job, action.result));
    case 'extend':
      return yield* extend(queue, job, action.ttlMs);
    case 'progress':
      if (measureJson(action.progress) > queue.findFieldRoom(job, job.progress)) return 'active';
      return yield* queue.save({ ...job, progress: action.progress }, { keepTtl: true });
    case 'await-room':
      if (job.needsRoom === true) return 'active';
      return yield* queue.save({ ...job, needsRoom: true }, { keepTtl: true });
    case 'fail':
      return yield* queue.fail(yield* resetSteps(queue, job, action.resetSteps), action);
    case 'release':
      return yield* queue.putBack({ ...job, attempt: Math.max(0, job.attempt - 1) });
    case 'snooze':
      return yield* snooze(queue, job, action);
    case 'suspend':
      return yield* suspend(queue, job, action);
  }
}

function* hasRoomForResult(queue: Queue, job: StoredJob, result: Uint8Array | undefined): RowReads<boolean> {
  if (result === undefined || !keepsResult(job)) return true;
  if (result.length <= JOB_INLINE_BYTES_MAX) return result.length <= queue.findFieldRoom(job);
  return yield* queue.hasRoomFor(queue.keyIn('results', job.id), result);
}

/** A claim is never cut short, since its worker relies on it. It is only not extended any more. */
function* extend(queue: Queue, job: StoredJob, ttlMs: number): RowReads<SettledState> {
  const { runTimeoutMs, grantedMs = 0 } = job;
  if (runTimeoutMs === undefined || job.needsRoom === true) return yield* queue.save(job, { ttlMs });
  const { header } = yield* queue.find(queue.keyIn('records', job.id));
  const ranMs = Math.max(0, grantedMs - (timeLeftMs(header?.deadlineMs ?? 0, queue.workingSet) ?? 0));
  if (ranMs < runTimeoutMs) return yield* queue.save({ ...job, grantedMs: ranMs + ttlMs }, { ttlMs });
  yield* queue.fail(job, { error: `the job has run for longer than its runTimeoutMs of ${runTimeoutMs} ms` });
  return 'lost';
}

function giveBack(job: StoredJob): StoredJob {
  return {
    ...job,
    ...UNCLAIMED,
    attempt: Math.max(0, job.attempt - 1),
    suspect: undefined,
    wasLost: undefined,
  };
}

function* suspend(queue: Queue, job: StoredJob, action: ClaimRef & Suspend): RowReads<SettledState> {
  const { messages, children } = action;
  const count = Math.min((job.suspension?.count ?? -1) + 1, RECHECKS_MS.length);
  const gathers =
    children !== undefined && action.wakeOn?.length === 0 && messages >= (job.calls?.sent ?? Infinity);
  const wakeAt = gathers ? Math.min(messages + children, Number.MAX_SAFE_INTEGER) : undefined;
  const suspension = { claim: action.claim, count, holdMs: job.suspension?.holdMs, wakeAt };
  const unseenMs = messages === job.journal?.messages ? Infinity : calculateGathering({ ...job, suspension });
  if (unseenMs === 0) return yield* queue.append(giveBack(job));
  const parent = toParent(queue.key, job);
  if (parent !== undefined && count > 0) putTask(queue.workingSet, { task: 'audit', parent, page: 0 });
  const timer = yield* findStep(queue, job, action.timer, false);
  const deadline = timer?.deadline ?? 0;
  // It may have had to make room for other timers.
  const timed = timer === undefined ? job : updateTimers(job, timer, queue.workingSet);
  const recheckMs = Math.min(
    unseenMs,
    (action.recheck === true ? RECHECKS_MS[count] : undefined) ?? Infinity,
  );
  const isRecheck = recheckMs < (timeLeftMs(deadline, queue.workingSet) ?? Infinity);
  const wakeOn = measureJson(action.wakeOn) <= queue.findFieldRoom(job) ? action.wakeOn : [];
  return yield* queue.appendAt(
    { ...giveBack(timed), suspension: { ...suspension, deadline }, wakeOn },
    isRecheck ? deadlineAfter(recheckMs, queue.workingSet) : deadline,
  );
}

/** Takes back the suspension that this claim has ended with. */
function* wake(
  queue: Queue,
  { id, claim, holdMs }: ClaimRef & { readonly holdMs: number },
): RowReads<SettledState> {
  const job = yield* queue.findJob(id);
  if (job?.state !== 'delayed' || job.suspension?.claim !== claim) return 'missing';
  return yield* queue.append({ ...job, suspension: { claim: 0, count: 0, holdMs } });
}

function* snooze(
  queue: Queue,
  job: StoredJob,
  { delayMs, runAt, wakeOn = [] }: Snooze,
): RowReads<SettledState> {
  const snoozed = giveBack(job);
  if (wakeOn.length === 0) return yield* queue.append(snoozed, delayMs, runAt);
  for (const name of wakeOn) {
    const message = yield* findStep(queue, job, name, true);
    if (message !== undefined && !isVoid(message, job)) return yield* queue.append(snoozed);
  }
  const fits = measureJson(wakeOn) <= queue.findFieldRoom(job);
  return yield* queue.append({ ...snoozed, wakeOn: fits ? wakeOn : [] }, delayMs ?? Infinity, runAt);
}

function* settleById(queue: Queue, request: Exclude<JobAction, ClaimRef>): RowReads<SettledState> {
  const { action, id } = request;
  if (action === 'cancel') return yield* queue.cancel(id);
  const job = yield* queue.findJob(id);
  if (job === undefined || job.state === 'active' || hasEnded(job)) return 'missing';
  if (action === 'remove') {
    yield* queue.keepOnlyId(job, 0);
    noteEnd(queue, { id, state: 'removed' });
    noteChildEnd(queue, job, 'removed');
    return 'removed';
  }
  if (job.state === 'waiting') return 'missing';
  const reset = yield* resetSteps(queue, job, request.resetSteps);
  return yield* job.state === 'dead' ? queue.retryDead(reset) : queue.append(reset);
}

const EMPTY = Buffer.alloc(0);
/** Above the size of a failed attempt without its error and its stack. */
const FAILURE_BYTES = 768;

/** What a job grows by. No key has a name with `%+`, so the leader counts all of it as new. */
export function planGrowth(
  queue: string,
  folder: Folder,
  id: string,
  extraBytes: number,
): PlannedOp & { readonly op: 'set' } {
  return { op: 'set', key: `${keyIn(queue, folder, id)}%+`, value: EMPTY, extraBytes, isOptional: true };
}

/** A worker must be able to empty a full queue, so what does not fit is left out. */
export function planSettle({ key, jobs, isFull }: SettleCommand): PlannedOp[] {
  if (isFull === true) return [];
  return jobs.flatMap((job) => {
    if (job.action === 'cancel') return planCancel(key, job.id, true);
    const bytes = measureGrowth(job);
    return bytes === 0 ? [] : { ...planGrowth(key, 'failures', job.id, bytes), ifRoom: true };
  });
}

/** A cancellation may delete the job, and add a hold. */
export function planCancel(queue: string, id: string, ifRoom: boolean): PlannedOp[] {
  return [
    { op: 'delete', key: keyIn(queue, 'records', id), isOptional: true },
    { ...planGrowth(queue, 'records', id, HOLD_BYTES), ifRoom },
  ];
}

function measureGrowth(job: JobAction): number {
  if (job.action === 'fail') return FAILURE_BYTES + 2 * measureJson(job.error) + measureJson(job.stack);
  if (job.action === 'retry') return SHORT_REPORT_BYTES;
  if (job.action === 'progress') return measureJson(job.progress);
  if (job.action === 'snooze' || job.action === 'suspend') return measureJson(job.wakeOn);
  return job.action === 'complete' ? (job.result?.length ?? 0) : 0;
}

/** What a completion frees. Undefined if the leader does not know the record of the job. */
export function planRemoval(
  queue: string,
  id: string,
  known: KnownKeys | undefined,
): PlannedOp[] | undefined {
  const key = keyIn(queue, 'records', id);
  const bytes = known?.valueOf(key);
  if (bytes === undefined) return undefined;
  const job = decodeStoredJob(id, bytes);
  if (job === undefined || keepsResult(job)) return [{ op: 'delete', key, isOptional: true }];
  const extraBytes = encodeStoredJob(
    shortenJob({ ...job, state: 'completed', finishedAt: LONGEST_TIME }),
  ).length;
  const planned: PlannedOp[] = [
    job.keepIdMs > 0 ? { op: 'set', key, value: EMPTY, extraBytes } : { op: 'delete', key },
  ];
  if (job.hasValueKey === true) planned.push({ op: 'delete', key: valueKey(queue, job) });
  if (job.hasFailures === true) planned.push({ op: 'delete', key: keyIn(queue, 'failures', id) });
  return planned;
}

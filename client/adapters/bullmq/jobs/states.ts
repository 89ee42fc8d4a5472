/** Moves a job between states: in its document, in the indexes, and in the engine. */

import type { JobState } from 'bullmq';
import { TTL_MS_MAX } from '../../../../api/limits.js';
import { toInteger } from '../arguments.js';
import { encodeNumber, keys, toEngineId } from '../layout.js';
import type { Draft } from '../store/draft.js';
import type { QueueEvent } from '../store/engine.js';
import { type Job, saveJob } from './job.js';

/** Practically unlimited, since BullMQ decides when a job has failed permanently. */
const ENGINE_ATTEMPTS = 1_000_000;
/**
 * Workers promote delayed jobs in order, by their own clocks. The engine takes over if they are
 * this late.
 */
const PROMOTION_GRACE_MS = 5000;
/** The largest time that fits into the 16 digits of an index key. */
const DUE_AT_MAX = 1e16 - 2;
/**
 * Jobs added at the back of an index count up from this number, and those at the front count down.
 */
const MIDDLE = 2 ** 52;

/** Up to this size, the engine keeps a value in the record of its job. */
const ENGINE_VALUE_BYTES_MAX = 1024;
/** The space for the fields in `measureReserve`, assuming a lock token as long as BullMQ's own. */
const RESERVE_BYTES = 224;

export type IndexEntry = readonly [id: string, reserve: string];

let lastStamp = 0;

export function emit(draft: Draft, job: Job, event: string, fields?: QueueEvent): void {
  draft.emit(job.queue, event, { jobId: job.id, ...fields });
}

function unindex(draft: Draft, job: Job): void {
  if (job.state !== undefined) draft.delete(keys.indexEntry(job, job.state, job.place ?? ''));
}

/**
 * An unfinished job's index entry is padded by the bytes that running will add to its document.
 * Their combined size thus stays constant, so a full quota doesn't stop the job.
 */
function measureReserve(job: Job): number {
  const { state = '', lock, delay, processedOn, attemptsStarted, attemptsMade, stalledCounter } = job;
  if (state === 'completed' || state === 'failed') return 0;
  const fields = { state, lock, delay, processedOn, attemptsStarted, attemptsMade, stalledCounter };
  return Math.max(0, RESERVE_BYTES - JSON.stringify(fields).length - state.length);
}

/**
 * Updates the document and the index, but not the engine. Call it after all other changes to the
 * job, since the padding depends on them. An index is ordered by `score`, and then by arrival.
 */
export function setState(draft: Draft, job: Job, state: JobState, score: number, isFirst = false): void {
  unindex(draft, job);
  lastStamp = Math.max(lastStamp + 1, draft.now * 1000);
  job.state = state;
  job.place = encodeNumber(score) + encodeNumber(isFirst ? MIDDLE - lastStamp : MIDDLE + lastStamp);
  if (state !== 'active') job.lock = undefined;
  draft.set(keys.indexEntry(job, state, job.place), [
    job.id,
    ' '.repeat(measureReserve(job)),
  ] satisfies IndexEntry);
  saveJob(draft, job);
}

export function setWaiting(draft: Draft, job: Job, isFirst: boolean, priority = job.priority ?? 0): void {
  setState(draft, job, priority > 0 ? 'prioritized' : 'waiting', priority, isFirst);
}

/**
 * Removes the job from the engine by deleting its keys. A `cancel` would leave its claim in place,
 * which would block other jobs.
 */
export function dequeue(draft: Draft, job: Job): void {
  const { state } = job;
  if (state === undefined || state === 'completed' || state === 'waiting-children') return;
  draft.delete(keys.record(job));
  draft.delete(keys.failures(job));
}

/** A copy of the document, if it fits. The console shows it, and it saves the worker a read. */
function toEngineValue(job: Job): string {
  const texts = [JSON.stringify(job), JSON.stringify({ name: job.name })];
  return texts.find((text) => Buffer.byteLength(text) <= ENGINE_VALUE_BYTES_MAX) ?? '';
}

function enqueue(draft: Draft, job: Job, priority: number, when: { lifo?: true; delayMs?: number }): void {
  draft.enqueues.set(keys.record(job), {
    op: 'enqueue',
    key: keys.root(job.queue),
    id: toEngineId(job.id),
    value: draft.lacksRoom ? '' : toEngineValue(job),
    maxAttempts: ENGINE_ATTEMPTS,
    keepIdMs: 0,
    priority: priority > 0 ? -priority : undefined,
    ...when,
  });
}

export interface Position {
  readonly isFirst?: boolean | undefined;
  /** Overrides the job's own priority. */
  readonly priority?: number;
}

export function reposition(draft: Draft, job: Job, position: Position): void {
  const { isFirst = false, priority = job.priority ?? 0 } = position;
  dequeue(draft, job);
  setWaiting(draft, job, isFirst, priority);
  enqueue(draft, job, priority, isFirst ? { lifo: true } : {});
}

export function moveToWaiting(draft: Draft, job: Job, position: Position = {}): void {
  emit(draft, job, 'waiting', { prev: job.state });
  reposition(draft, job, position);
}

/** BullMQ applies `lifo` only to jobs without a priority. */
export function choosePosition({ priority = 0 }: Job, lifo: boolean | undefined): Position {
  return { isFirst: Boolean(lifo) && priority === 0 };
}

export function moveToDelayed(draft: Draft, job: Job, from: number, delay: number): void {
  job.delay = toInteger(delay);
  const dueAt = Math.min(from + Math.max(0, job.delay), DUE_AT_MAX);
  dequeue(draft, job);
  setState(draft, job, 'delayed', dueAt);
  enqueue(draft, job, job.priority ?? 0, {
    delayMs: Math.min(Math.max(0, Math.ceil(dueAt - draft.now)) + PROMOTION_GRACE_MS, TTL_MS_MAX),
  });
  emit(draft, job, 'delayed', { delay: dueAt });
}

export function moveToWaitingChildren(draft: Draft, job: Job): void {
  emit(draft, job, 'waiting-children', { prev: job.state });
  dequeue(draft, job);
  setState(draft, job, 'waiting-children', draft.now);
}

/** Deletes the adapter's keys for the job, but not the engine's record. */
export function deleteKeys(draft: Draft, job: Job): void {
  unindex(draft, job);
  draft.delete(keys.job(job));
  if (job.data === undefined) draft.delete(keys.data(job));
  if (job.logs !== undefined) draft.deleteFolder(keys.logs(job));
  if (job.hasParts) draft.deleteFolder(keys.parts(job));
  if (job.children !== undefined) draft.deleteFolder(keys.children(job));
}

export function deleteJob(draft: Draft, job: Job): void {
  dequeue(draft, job);
  deleteKeys(draft, job);
}

/** Ends a job's run, on behalf of the worker that holds its lock. */

import type { FinishedStatus, KeepJobs } from 'bullmq';
import { toOptionalNumber } from '../arguments.js';
import { errors } from '../errors.js';
import { addJob } from '../jobs/add.js';
import { checkState } from '../jobs/changes.js';
import { passOnId } from '../jobs/deduplication.js';
import { isLocked, type Job } from '../jobs/job.js';
import { reportCompletion, reportFailure } from '../jobs/parents.js';
import { detach } from '../jobs/remove.js';
import { deleteKeys, dequeue, emit, moveToWaitingChildren, setState } from '../jobs/states.js';
import { type JobRef, keys, toEngineId } from '../layout.js';
import type { Draft } from '../store/draft.js';

/** BullMQ passes this token to skip the lock check. */
export const ANY_TOKEN = '0';

/**
 * Under a full quota, an error is cut to this length, which fits into the space that failing frees.
 */
const SHORT_REASON_LENGTH = 48;

/** Limits for errors that are too large for any request. */
const CUT_LENGTH = 4000;
const CUT_STACKS = 10;

export type Retention = Partial<Record<'count' | 'age' | 'limit', number | undefined>>;

export interface Outcome {
  readonly state: FinishedStatus;
  readonly fields: Pick<Job, 'returnvalue' | 'failedReason' | 'stacktrace'>;
  readonly finishedOn: number;
  readonly keep: Retention;
}

export function toRetention(option: boolean | number | KeepJobs | undefined): Retention {
  if (typeof option === 'number') return { count: option };
  if (!option || typeof option !== 'object') return option ? { count: 0 } : {};
  const given: Retention = option;
  const [count, age, limit] = [given.count, given.age, given.limit].map(toOptionalNumber);
  return { count, age, limit };
}

/** Picks the fields of BullMQ's `fieldsToUpdate` that BullMQ later reads back. */
export function pickFailure({ failedReason, stacktrace }: Outcome['fields'] = {}): Outcome['fields'] {
  return stacktrace === undefined ? {} : { failedReason, stacktrace };
}

/** Truncates a job's errors if they are too large to store. */
export function fitFailure({ texts }: Draft, fields: Outcome['fields']): Outcome['fields'] {
  if (texts !== 'cut') return fields;
  const cut = (text: unknown) => String(text).slice(0, CUT_LENGTH);
  const stacks = JSON.parse(fields.stacktrace ?? '[]') as unknown[];
  return {
    failedReason: cut(fields.failedReason ?? ''),
    stacktrace: JSON.stringify(stacks.slice(-CUT_STACKS).map(cut)),
  };
}

export async function checkLock(draft: Draft, job: Job, token: string, command: string): Promise<void> {
  if (token !== ANY_TOKEN) {
    if (!(await isLocked(draft, job))) throw errors.missingLock(job.id, command);
    if (job.lock?.token !== token) throw errors.foreignLock(job.id, command);
  }
  checkState(job, 'active', command);
}

export function checkChildren({ id, children }: Job): void {
  if (children === undefined) return;
  if (children.unprocessed > 0) throw errors.pendingChildren(id);
  if (children.failed > 0) throw errors.failedChildren(id, 'moveToFinished');
}

export function countAttempt(job: Job): number {
  return (job.attemptsMade = (job.attemptsMade ?? 0) + 1);
}

export async function finish(draft: Draft, job: Job, outcome: Outcome): Promise<void> {
  const { state, finishedOn, keep } = outcome;
  if (draft.texts === 'cut' && state === 'completed') throw errors.largeResult(job.id);
  const fields = fitFailure(draft, outcome.fields);
  const isCut = draft.lacksRoom && state === 'failed';
  const stored = isCut ? { failedReason: fields.failedReason?.slice(0, SHORT_REASON_LENGTH) } : fields;
  Object.assign(job, stored, { finishedOn, deferredFailure: undefined });
  const attemptsMade = countAttempt(job);
  await endClaim(draft, job, outcome);
  if (keep.count === 0) deleteKeys(draft, job);
  else setState(draft, job, state, finishedOn);
  const successor = await passOnId(draft, job);
  if (successor !== undefined) await addJob(draft, successor);
  await (state === 'completed' ? reportCompletion : reportFailure)(draft, job);
  if (keep.count === 0) await detach(draft, job);
  const { returnvalue, failedReason } = fields;
  emit(draft, job, state, { returnvalue, failedReason, prev: 'active' });
  if (state === 'failed' && attemptsMade >= (job.opts.attempts ?? 0))
    emit(draft, job, 'retries-exhausted', { attemptsMade });
}

async function endClaim(draft: Draft, job: Job, { state, keep }: Outcome): Promise<void> {
  const claim = (await isLocked(draft, job)) ? job.lock?.claim : undefined;
  if (claim !== undefined && state === 'completed')
    draft.completions.set(keys.record(job), {
      op: 'complete',
      key: keys.root(job.queue),
      id: toEngineId(job.id),
      claim,
    });
  else if (claim !== undefined && keep.count !== 0 && !draft.lacksRoom)
    markDead(draft, job, claim, job.failedReason);
  else dequeue(draft, job);
}

/** Marks a failed job as dead in the engine, so that the console and the alarms show it. */
export function markDead(draft: Draft, { queue, id }: JobRef, claim: string, reason = ''): void {
  draft.settlements.push([queue, { action: 'fail', id, claim, final: true, error: reason.toWellFormed() }]);
}

/** Returns false if there is nothing to wait for. */
export async function awaitChildren(draft: Draft, job: Job, token: string, child?: JobRef): Promise<boolean> {
  const { unprocessed = 0, failed = 0 } = job.children ?? {};
  if (failed > 0) throw errors.failedChildren(job.id, 'moveToWaitingChildren');
  if (unprocessed === 0) return false;
  if (child !== undefined && (await draft.get(keys.child(job, 'unprocessed', child))) === undefined)
    return false;
  await checkLock(draft, job, token, 'moveToWaitingChildren');
  moveToWaitingChildren(draft, job);
  return true;
}

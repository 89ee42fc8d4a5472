/** Updates a job's document after the engine has claimed, expired or cancelled the job. */

import type { JobJson, WorkerOptions } from 'bullmq';
import type { ClaimedJob } from '../../../../api/types/queues.js';
import { reopen } from '../jobs/changes.js';
import { findJob, holdsClaim, type Job, readRecord, toJson } from '../jobs/job.js';
import { findScheduler } from '../jobs/schedulers.js';
import { emit, setState, setWaiting } from '../jobs/states.js';
import { keys } from '../layout.js';
import type { Found } from '../store/batch.js';
import type { Draft } from '../store/draft.js';
import type { Hints } from '../store/script-runner.js';
import { finish, markDead } from './finish.js';
import { countStart, findLimit, measureWait } from './rate-limit.js';

const FOREIGN_JOB = 'this queue belongs to BullMQ; add its jobs with BullMQ';
const CANCELLED = 'the job was cancelled or removed in quorumkv';

export type Options = Partial<Omit<WorkerOptions, 'connection'>>;
export type Claimed = ClaimedJob & { readonly queue: string };

export interface Start {
  readonly job: JobJson;
  readonly hasStalled: boolean;
  /** The rate limit lets no further job start now. */
  readonly isRateLimited: boolean;
}

/** Hints that usually let a job start and finish without any read. */
export function listStartHints(
  job: Claimed,
  { limiter }: Options,
): Required<Pick<Hints, 'reads' | 'guesses' | 'keeps'>> {
  const { queue, claim, attempt, value = '' } = job;
  const [document, record] = [keys.job(job), keys.record(job)];
  const keeps = [document, record, keys.meta(queue)];
  const reads = [...keeps];
  if (limiter !== undefined) reads.push(keys.limiter(queue));
  if (!value.includes('"data":')) reads.push(keys.data(job));
  // A claim's id is the revision at which the claim wrote the job's record.
  const guesses: [string, Found][] = [
    [record, { value: `{"state":"active","claim":${claim}}\n`, revision: claim }],
  ];
  if (attempt === 1 && value.includes('"place":')) guesses.push([document, { value }]);
  return { reads, guesses, keeps };
}

/** Returns undefined, and gives the claim up, if the job must not run now. */
export async function start(
  draft: Draft,
  claimed: Claimed,
  token: string,
  options: Options,
): Promise<Start | undefined> {
  const { queue, id, claim, attempt } = claimed;
  const limit = await findLimit(draft, queue, options.limiter);
  if (!(await holdsClaim(draft, claimed, claim)) || (await measureWait(draft, queue, limit?.max)) > 0) {
    draft.settlements.push([queue, { action: 'release', id, claim }]);
    return undefined;
  }
  const job = await findJob(draft, claimed);
  // A failed job is claimed again if `markDead` was lost. An operator's retry differs: its attempt
  // is 1.
  if (job === undefined || (job.state === 'failed' && attempt > 1)) {
    markDead(draft, claimed, claim, job === undefined ? FOREIGN_JOB : job.failedReason);
    return undefined;
  }
  const hasStalled = job.state === 'active';
  if (hasStalled) await stall(draft, job, options);
  if (job.state === 'failed') await reopen(draft, job);
  if (job.state === 'delayed') job.delay = 0;
  if (job.state === 'failed' || job.state === 'delayed') emit(draft, job, 'waiting', { prev: job.state });
  if (limit !== undefined && job.deferredFailure === undefined) await countStart(draft, queue, limit);
  job.lock = { token, claim };
  job.processedOn = draft.now;
  if (!draft.lacksRoom) job.processedBy = options.name ?? job.processedBy;
  job.attemptsStarted = (job.attemptsStarted ?? 0) + 1;
  setState(draft, job, 'active', 0);
  emit(draft, job, 'active', { prev: 'waiting' });
  const isRateLimited = (await measureWait(draft, queue, limit?.max)) > 0;
  return { job: await toJson(draft, job), hasStalled, isRateLimited };
}

/** Records a stall: the job's claim expired, and the engine put the job back. */
export async function stall(draft: Draft, job: Job, { maxStalledCount = 1 }: Options): Promise<void> {
  job.stalledCounter = (job.stalledCounter ?? 0) + 1;
  const isSpent = job.stalledCounter > maxStalledCount && !draft.lacksRoom;
  if (isSpent && !(await findScheduler(draft, job.queue, job.repeatJobKey)))
    job.deferredFailure = 'job stalled more than allowable limit';
  setWaiting(draft, job, true);
  emit(draft, job, 'waiting', { prev: 'active' });
  emit(draft, job, 'stalled');
}

/** Fails the job if an operator removed it from the engine. Returns whether the job was failed. */
export async function failIfCancelled(draft: Draft, job: Job): Promise<boolean> {
  const { state } = await readRecord(draft, job);
  if (state === 'waiting' || state === 'delayed' || state === 'active') return false;
  const fields = { failedReason: CANCELLED };
  await finish(draft, job, { state: 'failed', fields, finishedOn: draft.now, keep: {} });
  return true;
}

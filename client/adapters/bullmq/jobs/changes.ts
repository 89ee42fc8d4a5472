/** Changes to a job that don't require its lock. */

import type { JobProgress, JobState, RetryOptions } from 'bullmq';
import { errors } from '../errors.js';
import { encodeNumber, keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { checkPriority, type Job, saveJob } from './job.js';
import { reportRetry } from './parents.js';
import { emit, moveToWaiting, reposition } from './states.js';

export function checkState(job: Job, state: JobState, command: string): void {
  if (job.state !== state) throw errors.wrongState(job.id, state, command);
}

export function promote(draft: Draft, job: Job): void {
  job.delay = 0;
  moveToWaiting(draft, job);
}

export function changePriority(draft: Draft, job: Job, priority: number, isFirst: boolean): void {
  checkPriority(priority);
  job.priority = priority;
  if (job.state === 'waiting' || job.state === 'prioritized') reposition(draft, job, { isFirst });
  saveJob(draft, job);
}

/** Prepares a completed or failed job for another run. */
export async function reopen(draft: Draft, job: Job, options: RetryOptions = {}): Promise<void> {
  await reportRetry(draft, job);
  job.finishedOn = job.processedOn = undefined;
  job[job.state === 'failed' ? 'failedReason' : 'returnvalue'] = undefined;
  if (options.resetAttemptsMade) job.attemptsMade = 0;
  if (options.resetAttemptsStarted) job.attemptsStarted = 0;
}

export function updateProgress(draft: Draft, job: Job, progress: JobProgress): void {
  if (!draft.lacksRoom) job.progress = progress;
  saveJob(draft, job);
  emit(draft, job, 'progress', { data: toJsonText(progress) });
}

/** Event listeners parse the result, so `undefined` becomes `null`. */
export function toJsonText(value: unknown): string {
  return JSON.stringify([value]).slice(1, -1);
}

/** Returns the number of log lines that the job now has. */
export function addLog(draft: Draft, job: Job, line: string, keep: number): number {
  const { start = 0, end = 0 } = job.logs ?? {};
  if (draft.lacksRoom) return end - start;
  draft.set(keys.logs(job) + encodeNumber(end), line);
  job.logs = { start, end: end + 1 };
  saveJob(draft, job);
  trimLogs(draft, job, keep);
  return job.logs.end - job.logs.start;
}

export function trimLogs(draft: Draft, job: Job, keep: number): void {
  const { start = 0, end = 0 } = job.logs ?? {};
  if (end - start <= keep) return;
  draft.deleteRange({ start: keys.logs(job), end: keys.logs(job) + encodeNumber(end - keep) });
  job.logs = { start: end - keep, end };
  saveJob(draft, job);
}

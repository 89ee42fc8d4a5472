/** The document of a job: what BullMQ knows of it, and its state. */

import type { JobJson, JobsOptions, JobState } from 'bullmq';
import { JOB_PRIORITY_LOWEST } from '../../../../api/queues.js';
import type { JobStatus } from '../../../../api/types/queues.js';
import { toNumber } from '../arguments.js';
import { errors } from '../errors.js';
import { type JobRef, keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { loadFields, storeFields } from './long-texts.js';

/** Longer data is stored under its own key, since every change to a job rewrites its document. */
const INLINE_DATA_LENGTH_MAX = 700;

type Optional<T> = { [Name in keyof T]?: T[Name] | undefined };

interface OwnFields {
  /** Absent if the data is stored under its own key. */
  data: unknown;
  /** Absent only while the job is being added. */
  state: JobState;
  /** The job's position in the index for that state. */
  place: string;
  /** BullMQ's token, and the engine's claim, which may have run out. */
  lock: { readonly token: string; readonly claim: string };
  /** The numbers of the job's log lines. `end` is exclusive. */
  logs: { readonly start: number; readonly end: number };
  /** Absent if the job has never had a child. */
  children: { unprocessed: number; failed: number };
  /** True while a later transaction still has to add descendants of this job. */
  isIncomplete: boolean;
  /** A child failed while the job was incomplete, so the job won't wait for its other children. */
  isWoken: boolean;
  /** See `long-texts.ts`. */
  hasParts: boolean;
}

export interface Job extends JobRef, Optional<OwnFields & Omit<JobJson, 'id' | 'data'>> {
  name: string;
  opts: JobsOptions;
  timestamp: number;
}

/** A job whose data is still a JSON string. */
export type NewJob = Job & { readonly data: string };

/** Rejects options that the engine would refuse, possibly not until the job is enqueued later. */
export function checkJob({ opts }: Job): void {
  checkPriority(toNumber(opts.priority));
}

export function checkPriority(priority: number): void {
  if (!Number.isInteger(priority) || priority < 0 || priority > -JOB_PRIORITY_LOWEST)
    throw errors.unsupported(`the priority ${priority}`, `use an integer from 0 to ${-JOB_PRIORITY_LOWEST}`);
}

export const findJob = (draft: Draft, ref: JobRef) => draft.get<Job>(keys.job(ref));

export function saveJob(draft: Draft, job: Job): void {
  if (draft.texts !== 'whole') storeFields(draft, job);
  draft.set(keys.job(job), job);
}

export async function requireJob(draft: Draft, ref: JobRef, command: string): Promise<Job> {
  const job = await findJob(draft, ref);
  if (job === undefined) throw errors.missingJob(ref.id, command);
  return job;
}

export function saveData(draft: Draft, job: Job, data: string): void {
  const isInline = data.length <= INLINE_DATA_LENGTH_MAX;
  if (!isInline) draft.set(keys.data(job), JSON.parse(data));
  else if (job.data === undefined) draft.delete(keys.data(job));
  job.data = isInline ? JSON.parse(data) : undefined;
  saveJob(draft, job);
}

export async function toJson(reader: Pick<Draft, 'get'>, job: Job): Promise<JobJson> {
  const { queue, state, place, lock, logs, children, isIncomplete, isWoken, hasParts, ...json } = job;
  if (hasParts) Object.assign(json, await loadFields(reader, job));
  const data = job.data === undefined ? await reader.get(keys.data(job)) : job.data;
  return { delay: 0, priority: 0, ...json, data: JSON.stringify(data) } as JobJson;
}

/** Reads the engine's record of the job. The commit fails if the record changes meanwhile. */
export async function readRecord(draft: Draft, ref: JobRef): Promise<{ state?: JobStatus; claim?: number }> {
  const text = await draft.source.readText(keys.record(ref), true);
  return text === undefined ? {} : (JSON.parse(text.slice(0, text.indexOf('\n'))) as object);
}

export async function holdsClaim(draft: Draft, ref: JobRef, claim: string): Promise<boolean> {
  return (await readRecord(draft, ref)).claim === Number(claim);
}

export async function isLocked(draft: Draft, job: Job): Promise<boolean> {
  return job.lock !== undefined && holdsClaim(draft, job, job.lock.claim);
}

/** A lock prevents a removal only up to its deadline. The engine ends the claim a little later. */
export async function isRemovable(draft: Draft, job: Job): Promise<boolean> {
  return !(await isLocked(draft, job)) || draft.source.isOverdue(keys.record(job));
}

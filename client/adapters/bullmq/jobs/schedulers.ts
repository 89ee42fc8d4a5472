/**
 * BullMQ's job schedulers, which don't use quorumkv's schedules. BullMQ calculates their times,
 * possibly with the application's own strategy, and the worker that starts one of their jobs adds
 * the next.
 */

import type { JobsOptions, RepeatableOptions } from 'bullmq';
import { toOptionalNumber } from '../arguments.js';
import { errors } from '../errors.js';
import { type JobRef, keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { storeJob } from './add.js';
import { findJob, type Job } from './job.js';
import { purgeJob } from './remove.js';
import { deleteJob, emit } from './states.js';

/** How many consecutive run times an upsert may skip because they already have jobs. */
const TAKEN_SLOTS_MAX = 32;

export interface Template extends RepeatableOptions {
  readonly queue: string;
  readonly id: string;
  readonly data: string;
  readonly opts: JobsOptions;
  /**
   * When the scheduler's latest job is due. For an interval, BullMQ lets the backend calculate
   * this.
   */
  next: number;
}

export interface Scheduler extends Template {
  iterations: number;
  /**
   * Added to the time in the latest job's id, to keep the id unique if a promoted job has that
   * time.
   */
  idOffset?: number | undefined;
}

function toJobRef({ queue, id, next, idOffset = 0 }: Scheduler): JobRef {
  return { queue, id: `repeat:${id}:${next + idOffset}` };
}

export async function findScheduler(draft: Draft, queue: string, id: string | undefined) {
  return id === undefined ? undefined : draft.get<Scheduler>(keys.scheduler(queue, id));
}

function withNumbers<T extends RepeatableOptions>(options: T): T {
  return { ...options, every: toOptionalNumber(options.every), offset: toOptionalNumber(options.offset) };
}

/** Whether this is a scheduler's next job, whose removal would stop the scheduler. */
export async function isNextIteration(draft: Draft, job: Job): Promise<boolean> {
  const scheduler = await findScheduler(draft, job.queue, job.repeatJobKey);
  return scheduler !== undefined && toJobRef(scheduler).id === job.id;
}

/** Calculates an interval's next run time, skipping missed runs. */
function calculateNext({ every = 1, offset = 0, startDate }: Template, now: number, last?: number): number {
  const inThisPeriod = now - (now % every) + offset;
  const upcoming = inThisPeriod > now ? inThisPeriod : inThisPeriod + every;
  if (last !== undefined) return Math.floor(last + every >= now ? last + every : upcoming);
  if (startDate !== undefined) return Math.max(startDate, now);
  return offset > 0 ? Math.floor(upcoming) : now;
}

function addIteration(draft: Draft, scheduler: Scheduler, options: JobsOptions): [id: string, delay: number] {
  const { queue, id, name, data, next } = scheduler;
  const ref = toJobRef(scheduler);
  const opts = { ...options, jobId: ref.id, delay: Math.max(0, next - draft.now) };
  draft.set(keys.scheduler(queue, id), scheduler);
  storeJob(draft, { ...ref, name, data, opts, timestamp: draft.now, repeatJobKey: id });
  return [ref.id, opts.delay];
}

/** As on Redis, an upsert doesn't replace a job that is waiting in a paused queue. */
async function isReplaceable(draft: Draft, { queue, state }: Job): Promise<boolean> {
  if (state !== 'waiting') return state === 'delayed' || state === 'prioritized';
  return !(await draft.source.readText(keys.root(queue)))?.includes('"paused":true');
}

export async function upsertScheduler(
  draft: Draft,
  given: Template,
  options: JobsOptions,
  repeatsPromoted: boolean,
) {
  const template = withNumbers(given);
  const former = await findScheduler(draft, template.queue, template.id);
  const pending = former && (await findJob(draft, toJobRef(former)));
  const isReplacing = pending !== undefined && (await isReplaceable(draft, pending));
  if (isReplacing) await purgeJob(draft, pending);
  const scheduler: Scheduler = {
    ...template,
    offset: template.offset ?? 0,
    iterations: former?.iterations ?? 1,
  };
  const { every = 0 } = scheduler;
  if (every > 0) {
    // As on Redis, an interval passed as a string always counts as changed.
    const last = former && Number(former.every) === given.every ? former.next : undefined;
    scheduler.next = isReplacing && last !== undefined ? last : calculateNext(scheduler, draft.now, last);
    scheduler.offset ||= Math.floor(scheduler.next % every);
  }
  if (isReplacing) scheduler.offset = template.offset ?? former?.offset ?? 0;
  // The job for the new time was already promoted, so reuse the time of the job being replaced.
  if (!every && !repeatsPromoted && isReplacing && former && (await findJob(draft, toJobRef(scheduler))))
    Object.assign(scheduler, { next: former.next, idOffset: former.idOffset });
  for (let taken = 0; (await findJob(draft, toJobRef(scheduler))) !== undefined; taken += 1) {
    if (!every && !isReplacing) throw errors.takenIteration();
    if (taken === TAKEN_SLOTS_MAX) throw errors.takenSlots();
    if (every) scheduler.next += every;
    else scheduler.idOffset = taken + 1;
  }
  return addIteration(draft, scheduler, options);
}

/** Adds the scheduler's job that follows `producerId`, unless it was already added. */
export async function advanceScheduler(
  draft: Draft,
  { queue, id, next }: Pick<Template, 'queue' | 'id' | 'next'>,
  options: JobsOptions,
  producerId: string | undefined,
): Promise<string | null> {
  const former = await findScheduler(draft, queue, id);
  if (former === undefined || toJobRef(former).id !== producerId) return null;
  const scheduler: Scheduler = {
    ...withNumbers(former),
    next,
    idOffset: undefined,
    iterations: former.iterations + 1,
  };
  if (former.every) scheduler.next = calculateNext(scheduler, draft.now, former.next);
  // After a repeated run time, later times may also have promoted jobs whose ids are taken.
  while (former.idOffset !== undefined && (await findJob(draft, toJobRef(scheduler))) !== undefined)
    scheduler.idOffset = (scheduler.idOffset ?? 0) + 1;
  const existing = await findJob(draft, toJobRef(scheduler));
  if (existing === undefined) return addIteration(draft, scheduler, options)[0];
  emit(draft, existing, 'duplicated');
  return null;
}

export async function removeScheduler(draft: Draft, queue: string, id: string): Promise<boolean> {
  const scheduler = await findScheduler(draft, queue, id);
  if (scheduler === undefined) return false;
  draft.delete(keys.scheduler(queue, id));
  const job = await findJob(draft, toJobRef(scheduler));
  if (job?.state === 'delayed') {
    deleteJob(draft, job);
    emit(draft, job, 'removed', { prev: 'delayed' });
  }
  return true;
}

/** Converts a scheduler to the Redis hash that BullMQ expects. */
export function toHash({
  queue,
  id,
  next,
  idOffset,
  iterations,
  opts,
  ...rest
}: Scheduler): Record<string, string> {
  const fields = Object.entries<string | number | null>({
    ...rest,
    ic: iterations,
    opts: JSON.stringify(opts),
  });
  return Object.fromEntries(
    fields.flatMap(([name, value]) => (value === null || value === '{}' ? [] : [[name, String(value)]])),
  );
}

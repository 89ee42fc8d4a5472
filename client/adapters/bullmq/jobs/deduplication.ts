/** Implements the `deduplication` option: each deduplication id is held by one job at a time. */

import type { DeduplicationOptions } from 'bullmq';
import { TTL_MS_MAX } from '../../../../api/limits.js';
import { toNumber } from '../arguments.js';
import { keys } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { findJob, type Job, type NewJob } from './job.js';
import { deleteJob, emit, moveToDelayed } from './states.js';

interface Holder {
  readonly jobId: string;
  /** When the id expires. If absent, the job holds the id until it finishes. */
  readonly until?: number | undefined;
  /** With `keepLastIfActive`: the job to add when the holder finishes. */
  readonly next?: NewJob | undefined;
}

export async function findHolder(reader: Pick<Draft, 'get'>, key: string): Promise<Holder | undefined> {
  const holder = await reader.get<Holder>(key);
  return (holder?.until ?? Infinity) > Date.now() ? holder : undefined;
}

function saveHolder(draft: Draft, key: string, holder: Holder): void {
  draft.set(
    key,
    holder,
    holder.until && Math.max(1, Math.min(Math.ceil(holder.until - draft.now), TTL_MS_MAX)),
  );
}

function calculateEnd(draft: Draft, { ttl, keepLastIfActive }: DeduplicationOptions): number | undefined {
  return toNumber(ttl) > 0 && !keepLastIfActive ? draft.now + toNumber(ttl) : undefined;
}

/** Returns the existing job's id if the new job is a duplicate, and otherwise undefined. */
export async function deduplicate(draft: Draft, job: NewJob, isParent: boolean): Promise<string | undefined> {
  const options = job.opts.deduplication;
  if (!options) return undefined;
  const key = keys.deduplication(job.queue, options.id, draft.source.prefix);
  const until = calculateEnd(draft, options);
  const holder = await findHolder(draft, key);
  const other = holder && (await findJob(draft, { queue: job.queue, id: holder.jobId }));
  if (holder === undefined || (other === undefined && holder.until === undefined)) {
    saveHolder(draft, key, { jobId: job.id, until });
    return undefined;
  }
  const report = (jobId: string, deduplicatedJobId: string) =>
    draft.emit(job.queue, 'deduplicated', { jobId, deduplicationId: options.id, deduplicatedJobId });
  const replaces = Boolean(options.replace) && !isParent;
  if (replaces && other?.state === 'delayed') {
    deleteJob(draft, other);
    emit(draft, other, 'removed', { prev: 'delayed' });
    report(job.id, other.id);
    saveHolder(draft, key, { jobId: job.id, until: options.extend ? until : until && holder.until });
    return undefined;
  }
  if (options.keepLastIfActive && other?.state === 'active') {
    saveHolder(draft, key, { jobId: other.id, next: job });
    report(other.id, job.id);
  } else if (!replaces) {
    if (options.extend && options.ttl) saveHolder(draft, key, { ...holder, until });
    report(holder.jobId, job.id);
    if (options.reschedule && !isParent && other?.state === 'delayed')
      moveToDelayed(draft, other, job.timestamp, job.opts.delay ?? 0);
  }
  return holder.jobId;
}

/** Frees a finished job's deduplication id. Returns the job that was waiting for the id, if any. */
export async function passOnId(draft: Draft, job: Job): Promise<NewJob | undefined> {
  if (job.deduplicationId === undefined) return undefined;
  const key = keys.deduplication(job.queue, job.deduplicationId, draft.source.prefix);
  const holder = await findHolder(draft, key);
  if (holder?.jobId !== job.id) return undefined;
  if (holder.until === undefined || holder.next !== undefined) draft.delete(key);
  return holder.next && { ...holder.next, timestamp: draft.now };
}

/**
 * Frees a deduplication id, but with `jobId` only if that job holds it. Returns whether it was
 * freed.
 */
export async function freeId(draft: Draft, queue: string, id: string, jobId?: string): Promise<boolean> {
  const key = keys.deduplication(queue, id, draft.source.prefix);
  const holder = await findHolder(draft, key);
  if (holder === undefined || holder.jobId !== (jobId ?? holder.jobId)) return false;
  draft.delete(key);
  return true;
}

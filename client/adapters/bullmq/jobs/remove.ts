/** Removes one job, and releases its parent and its deduplication id. */

import { errors } from '../errors.js';
import type { JobRef } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { freeId } from './deduplication.js';
import { type Job, requireJob, saveJob } from './job.js';
import { findParent, isReady, unlink } from './parents.js';
import { deleteJob, emit, moveToWaiting, reposition } from './states.js';

/** A parent whose last child is removed goes to the front of the queue. */
const FRONT = { isFirst: true, priority: 0 };

/** Unlinks the job from its parent. Returns whether the parent was waiting for the job. */
export async function detach(draft: Draft, job: Job): Promise<boolean> {
  const parent = await findParent(draft, job);
  if (parent === undefined || !(await unlink(draft, parent, 'unprocessed', job))) return false;
  if (isReady(parent)) moveToWaiting(draft, parent, FRONT);
  return true;
}

export async function removeDependency(draft: Draft, ref: JobRef, parentKey: string): Promise<boolean> {
  const job = await requireJob(draft, ref, 'removeChildDependency');
  if ((await findParent(draft, job)) === undefined)
    throw errors.missingParent(parentKey, 'removeChildDependency');
  if (!(await detach(draft, job))) return false;
  job.parent = job.parentKey = undefined;
  saveJob(draft, job);
  return true;
}

async function deleteWithId(draft: Draft, job: Job): Promise<void> {
  if (job.deduplicationId !== undefined) await freeId(draft, job.queue, job.deduplicationId, job.id);
  deleteJob(draft, job);
}

/** Removes a job like BullMQ's `job.remove`. */
export async function removeJob(draft: Draft, job: Job): Promise<void> {
  await detach(draft, job);
  await deleteWithId(draft, job);
  emit(draft, job, 'removed', { prev: job.state === 'waiting' ? 'wait' : job.state });
}

/**
 * Removes a job like `drain` and `clean`: without events, and a parent in the same queue is removed
 * with its last child.
 */
export async function purgeJob(draft: Draft, job: Job): Promise<void> {
  await deleteWithId(draft, job);
  const parent = await findParent(draft, job);
  if (parent === undefined || !(await unlink(draft, parent, 'unprocessed', job)) || !isReady(parent)) return;
  if (parent.queue === job.queue) await purgeJob(draft, parent);
  else reposition(draft, parent, FRONT);
}

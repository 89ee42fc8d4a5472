/** Adds one job. */

import { toInteger, toOptionalNumber } from '../arguments.js';
import { errors } from '../errors.js';
import { qualify } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { deduplicate } from './deduplication.js';
import { checkJob, findJob, type Job, type NewJob, saveData, saveJob } from './job.js';
import { findParent, link, linkFinished, reportFailure } from './parents.js';
import { choosePosition, emit, moveToDelayed, moveToWaiting, moveToWaitingChildren } from './states.js';

/** Returns the job's id, or the existing job's id if the new job is deduplicated. */
export async function addJob(draft: Draft, given: NewJob, isParent = false): Promise<string> {
  const parent = await findParent(draft, given);
  const existing = await findJob(draft, given);
  if (existing !== undefined) {
    if (parent !== undefined) await adopt(draft, parent, existing, given);
    emit(draft, existing, 'duplicated');
    return existing.id;
  }
  const otherId = await deduplicate(draft, given, isParent);
  if (otherId !== undefined) return otherId;
  storeJob(draft, given, isParent);
  if (parent !== undefined) await link(draft, parent, 'unprocessed', given);
  return given.id;
}

/** Stores a new job. The caller must check that its id is unused. */
export function storeJob(draft: Draft, given: NewJob, isParent = false): void {
  checkJob(given);
  const [delay, priority] = [given.opts.delay, given.opts.priority].map(toOptionalNumber);
  const job: Job = { ...given, delay: delay && toInteger(delay), priority };
  saveData(draft, job, given.data);
  emit(draft, job, 'added', { name: job.name });
  if (isParent) moveToWaitingChildren(draft, job);
  else if (delay !== undefined && delay > 0) moveToDelayed(draft, job, job.timestamp, delay);
  else moveToWaiting(draft, job, choosePosition(job, job.opts.lifo));
}

async function adopt(draft: Draft, parent: Job, child: Job, given: NewJob): Promise<void> {
  const former = await findParent(draft, child);
  if (former !== undefined && former !== parent) throw errors.otherParent(qualify(parent));
  child.parent = given.parent;
  child.parentKey = given.parentKey;
  saveJob(draft, child);
  if (child.state === 'completed') await linkFinished(draft, parent, 'processed', child);
  else await link(draft, parent, 'unprocessed', child);
  // The flow is being added again. Report the failure again, or the parent would wait forever.
  if (child.state === 'failed' && former === parent) await reportFailure(draft, child);
}

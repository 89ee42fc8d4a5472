/** Asks the cluster what has become of a job, since the end of a claim does not say why. */

import type { ClaimedJob, JobDetails } from '../../../../api/types/queues.js';
import { KVError } from '../../../errors.js';
import type { QueueContext } from '../context.js';
import { fetchJob } from '../lookup.js';

/** A stopped run waits for the answer, which a limit or an outage may hold up. */
const INQUIRY_MS = 2000;

type Queue = QueueContext<unknown, unknown>;

/** Undefined if the job is gone, even if another one has its id now. */
async function fetchSame(queue: Queue, { id, enqueuedAt }: ClaimedJob): Promise<JobDetails | undefined> {
  const stored = await fetchJob(queue, id, { consistency: 'linearizable', timeoutMs: INQUIRY_MS });
  return stored?.enqueuedAt === enqueuedAt ? stored : undefined;
}

/**
 * Whether the job has ended with this claim, so that no other run builds on its steps. A job that
 * is gone may have been cancelled, or completed by a later run. Never rejects.
 *
 * @param isOnPurpose the claim can't have run out or timed out, which rules out a later run
 */
export async function isJobOver(queue: Queue, job: ClaimedJob, isOnPurpose: boolean): Promise<boolean> {
  const stored = await fetchSame(queue, job).catch(() => undefined);
  if (stored === undefined) return isOnPurpose;
  return (stored.state === 'cancelled' || stored.state === 'dead') && stored.attempt === job.attempt;
}

/** Whether the claim holds, or may hold once the cluster answers again. Never rejects. */
export async function mayClaimHold(queue: Queue, job: ClaimedJob): Promise<boolean> {
  try {
    const stored = await fetchSame(queue, job);
    return stored?.state === 'active' && stored.startedAt === job.startedAt;
  } catch (error) {
    return error instanceof KVError && error.retryable;
  }
}

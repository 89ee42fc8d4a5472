/**
 * Deletes keys whose time is up. The record of a job moves on instead: a delayed job joins the end
 * of its queue, and one whose claim has ended returns to its place. So queues need no timers.
 */

import { findKey, removeKey } from '../../kv/keys/keys.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { splitKey } from '../layout.js';
import { Queues, type Queue } from './queue.js';
import type { JobRecord } from './records.js';

const CLAIM_ENDED = 'the claim ended before the job was completed: its worker has died, or stalled';

/** The keys must be in the working set. Returns how many of them existed. */
export function* removeExpiredKeys(workingSet: WorkingSet, keys: readonly string[]): RowReads<number> {
  const queues = new Queues(workingSet);
  const moving: { queue: Queue; state: 'delayed' | 'active'; job: JobRecord }[] = [];
  let count = 0;
  for (const key of keys) {
    const parts = supports(workingSet.format, 'queues') ? splitKey(key) : undefined;
    const state = parts?.folder;
    if (parts !== undefined && (state === 'delayed' || state === 'active')) {
      const queue = queues.get(parts.queue);
      const job = yield* queue.readJob(key);
      if (job?.id === parts.name) moving.push({ queue, state, job });
    }
    if (removeKey(workingSet, findKey(workingSet, key), 'expired')) count += 1;
  }
  for (const queue of new Set(moving.map((one) => one.queue))) {
    const own = moving.filter((one) => one.queue === queue);
    const positions = own.flatMap(({ state, job }) => (state === 'active' ? (job.position ?? []) : []));
    const oldPlaces = positions.map((position) => queue.keyIn('waiting', position));
    yield* queue.prefetch(oldPlaces, own.length - positions.length);
  }
  for (const { queue, state, job } of moving)
    yield* state === 'delayed' ? queue.append(job) : endClaim(queue, job);
  return count;
}

/** The attempt counts, so that a job which kills its workers ends up dead. */
function endClaim(queue: Queue, job: JobRecord): RowReads<unknown> {
  if (job.attempt >= job.maxAttempts) return queue.fail(job, { error: CLAIM_ENDED });
  return queue.putBack({ ...job, error: CLAIM_ENDED, failedAt: queue.nowMs });
}

/**
 * The record of a job is not deleted when its time is up. It moves on: a delayed job joins its
 * queue, and one whose claim has ended returns to its place. So queues need no timers.
 */

import type { Hooks } from '../kv/hooks.js';
import { findKey } from '../kv/keys/keys.js';
import { scanCurrent } from '../kv/keys/reads.js';
import { hasPassed } from '../kv/layout/deadlines.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { listDelayedParts, takeFirst, type PositionedJob } from './indexes/delayed-rows.js';
import { splitKey } from './layout.js';
import { convertKey } from './older-formats/conversion.js';
import { Queue } from './queue.js';
import { hasEnded } from './records.js';

const CLAIM_ENDED = 'the claim ended before the job was completed: its worker has died, or stalled';

/** Moves the delayed jobs among the expired keys, in the order of their queues. */
export function* moveJobsFirst(
  workingSet: WorkingSet,
  keys: readonly string[],
): ReturnType<Hooks['beforeExpiry']> {
  let count = 0;
  const others = new Set(keys);
  for (const [queue, delayed] of groupDelayedJobs(workingSet, keys)) {
    const moved = yield* moveDueJobs(new Queue(workingSet, queue), delayed.length);
    count += moved;
    // If the list had fewer, the rest are rechecks, which it has at the ends of their waits.
    if (moved === delayed.length) for (const key of delayed) others.delete(key);
  }
  return { count, others: keys.filter((key) => others.has(key)) };
}

/** The keys of delayed jobs, by queue. The records of other jobs have a time to live instead. */
function groupDelayedJobs(workingSet: WorkingSet, keys: readonly string[]): Map<string, string[]> {
  const byQueue = new Map<string, string[]>();
  if (!supports(workingSet.format, 'delayOrder')) return byQueue;
  for (const key of keys) {
    const parts = splitKey(key);
    if (parts?.folder !== 'records' || (findKey(workingSet, key).header?.deadlineMs ?? 0) >= 0) continue;
    const delayed = byQueue.get(parts.queue) ?? [];
    delayed.push(key);
    byQueue.set(parts.queue, delayed);
  }
  return byQueue;
}

/**
 * The leader finds due jobs by clock and by key, which is not their order. So as many jobs move as
 * it has named, but the first ones of the queue's own list. It names the others again.
 */
function* moveDueJobs(queue: Queue, limit: number): RowReads<number> {
  const { workingSet } = queue;
  const due: PositionedJob[] = [];
  for (const { dueRows, decode } of listDelayedParts(queue.key, workingSet))
    due.push(...(yield* scanCurrent(workingSet, dueRows, limit, true)).map(decode));
  const keys = takeFirst(due, limit).map(({ id }) => queue.keyIn('records', id));
  yield* queue.fetch(keys);
  let count = 0;
  for (const key of keys) {
    // The list still has the jobs of a pending delete.
    const { header } = yield* queue.find(key);
    if (hasPassed(header?.deadlineMs ?? 0, workingSet) && (yield* moveJob(workingSet, key))) count += 1;
  }
  return count;
}

/** Returns whether the key was that of a job. */
export function* moveJob(workingSet: WorkingSet, key: string): RowReads<boolean> {
  const parts = splitKey(key);
  if (parts === undefined) return false;
  const { folder, name: id } = parts;
  const queue = new Queue(workingSet, parts.queue);
  const isJob =
    folder === 'delayed' || folder === 'active'
      ? yield* convertKey(queue, folder, key)
      : key === queue.keyIn('records', id);
  const job = isJob ? yield* queue.findJob(id) : undefined;
  if (job === undefined) return false;
  if (job.state === 'delayed') yield* queue.append(job);
  // The attempt counts, so that a job which kills its workers ends up dead.
  else if (job.state === 'active') yield* queue.fail(job, { error: CLAIM_ENDED }, true);
  else yield* queue.keepOnlyId(job, hasEnded(job) ? job.keepIdMs - (job.keepResultMs ?? 0) : 0);
  return true;
}

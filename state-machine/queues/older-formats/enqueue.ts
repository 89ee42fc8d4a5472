/** `enqueue`: adds jobs to the end of a queue, unless their ids are taken. */

import type { EnqueuedJob } from '../../../api/types.js';
import type { PlainOp } from '../../kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from '../../kv/operations/plan.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { JobInput, EnqueueOp, JobOp } from '../command.js';
import { keyIn } from '../layout.js';
import type { Queue } from './queue.js';
import { encodeJob, slotAt, type JobRecord } from './records.js';

/**
 * The keys that tell whether the ids and the places of new jobs are free. Their order is part of
 * the format, since fetching a key may purge it.
 */
export function keysOfNewJobs(ops: readonly (PlainOp | JobOp)[], revision: number): string[] {
  const keys: string[] = [];
  for (const [queue, jobs] of groupByQueue(ops)) {
    for (const { id, delayMs } of jobs) {
      if (id === undefined) continue;
      keys.push(keyIn(queue, 'jobs', id), keyIn(queue, 'done', id));
      if (delayMs > 0) keys.push(keyIn(queue, 'delayed', id));
    }
    for (const at of jobs.keys()) {
      const { position, id } = slotAt(revision, at);
      keys.push(keyIn(queue, 'waiting', position), keyIn(queue, 'jobs', id));
    }
  }
  return keys;
}

function groupByQueue(ops: readonly (PlainOp | JobOp)[]): ReadonlyMap<string, readonly JobInput[]> {
  const byQueue = new Map<string, JobInput[]>();
  for (const op of ops) {
    if (op.op !== 'enqueue') continue;
    const jobs = byQueue.get(op.key) ?? [];
    jobs.push(op);
    byQueue.set(op.key, jobs);
  }
  return byQueue;
}

export function* enqueueJob(queue: Queue, input: JobInput): RowReads<EnqueuedJob> {
  const { id: givenId, value, delayMs } = input;
  if (givenId !== undefined && (yield* queue.isIdTaken(givenId))) return { id: givenId, duplicate: true };
  const slot = yield* queue.takeSlot();
  const id = givenId ?? slot.id;
  yield* queue.create();
  yield* queue.put(queue.keyIn('jobs', id), value);
  yield* queue.append(createRecord(input, id, queue.nowMs), delayMs, slot);
  return { id, duplicate: false };
}

function createRecord(input: JobInput, id: string, enqueuedAt: number): JobRecord {
  const { maxAttempts, backoffMs, backoffMaxMs, schedule, dueAt } = input;
  const keepIdMs = input.id === undefined ? 0 : input.keepIdMs;
  return { id, attempt: 0, enqueuedAt, maxAttempts, backoffMs, backoffMaxMs, keepIdMs, schedule, dueAt };
}

/** In the year 2286. */
const LONGEST_TIME = 10 ** 13 - 1;

/** The most that a job writes, for limits and quotas. Each counts, though jobs share these keys. */
export function planEnqueue(op: EnqueueOp, known?: KnownKeys): PlannedOp[] {
  const slot = slotAt(known?.revision ?? Number.MAX_SAFE_INTEGER, 0);
  const { key: queue, id = slot.id, value, delayMs } = op;
  const recordKey = delayMs > 0 ? keyIn(queue, 'delayed', id) : keyIn(queue, 'waiting', slot.position);
  const record = encodeJob({
    ...createRecord(op, id, LONGEST_TIME),
    ...(delayMs === 0 && { position: slot.position, queuedAt: LONGEST_TIME }),
  });
  return [
    { op: 'set', key: queue },
    { op: 'set', key: keyIn(queue, 'jobs', id), value, isOptional: true },
    { op: 'set', key: recordKey, value: record, isOptional: true },
  ];
}

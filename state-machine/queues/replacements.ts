/**
 * A job that is under way can't be replaced at once, since its run and its steps belong to its
 * value. The new job waits in a key of its own, and `Queue.save` gives it the id as soon as the old
 * job ends, dies, or returns to its queue without steps.
 */

import { between, decodeRecord, encodeJson, listChecks, optional, FLAG } from './checks.js';
import { replacementKey, valueKey } from './layout.js';
import { LINE_FEED, decodeStoredJob, encodeStoredJob, type StoredJob } from './records.js';

interface Start {
  /** The end of its delay, which counts from the enqueue. */
  readonly deadline?: number | undefined;
  readonly lifo?: boolean | undefined;
}

export interface Replacement extends Start {
  readonly job: StoredJob;
}

const START = listChecks<Start>({ deadline: optional(between(Number.MIN_SAFE_INTEGER, -1)), lifo: FLAG });
export const START_BYTES_MAX = 64;

/** Whether the job runs, or has stored steps that belong to its present value. */
export function isUnderWay({ state, startedAt, steps }: StoredJob): boolean {
  const isQueued = state === 'waiting' || state === 'delayed';
  return state === 'active' || (isQueued && startedAt !== undefined && steps !== undefined);
}

/** A line of JSON with the start, and then the job's record. */
export function encodeReplacement({ deadline, lifo, job }: Replacement): Buffer {
  return Buffer.concat([encodeJson({ deadline, lifo }), Buffer.of(LINE_FEED), encodeStoredJob(job)]);
}

/** Undefined if a client has written something else to the key. */
export function decodeReplacement(id: string, bytes: Uint8Array): Replacement | undefined {
  const jobAt = bytes.indexOf(LINE_FEED) + 1;
  const start = decodeRecord(START, bytes.subarray(0, jobAt), START_BYTES_MAX);
  const job = decodeStoredJob(id, bytes.subarray(jobAt));
  if (start === undefined || job?.state !== 'waiting' || job.hasReplacement === true) return undefined;
  return { deadline: start.deadline, lifo: start.lifo, job };
}

/** Whether the job occupies the usual key of a long value, so its replacement needs the spare. */
export function needsSpareKey({ hasValueKey, usesSpareKey }: StoredJob): boolean {
  return hasValueKey === true && usesSpareKey !== true;
}

export function listReplacementKeys(queue: string, job: StoredJob): string[] {
  if (job.hasReplacement !== true) return [];
  return [replacementKey(queue, job.id), valueKey(queue, { id: job.id, usesSpareKey: needsSpareKey(job) })];
}

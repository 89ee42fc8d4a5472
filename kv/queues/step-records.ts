/**
 * The steps and messages that don't fit into the key of their job are spread over 16 buckets, by
 * the hash of their names. So a step reads and writes one further key, and a job with a thousand
 * steps is read or deleted without a scan. Each has a line of JSON, which its value follows.
 */

import { STEP_KINDS } from '../../api/queues.js';
import type { StepKind } from '../../api/types/queues.js';
import { hashString } from '../hash-chain.js';
import { COUNT, LABEL, TIME, among, decodeRecord, listChecks, optional, pickFields } from './checks.js';
import { keyIn } from './layout.js';
import { LINE_FEED, type JobRecord } from './records.js';

export interface StepRecord {
  readonly name: string;
  readonly kind: StepKind | 'message';
  /** Counts the steps and messages of its job from 0, in the order of their first writes. */
  readonly number: number;
  readonly attempt?: number | undefined;
  readonly startedAt: number;
  /** Absent while it is pending. */
  readonly finishedAt?: number | undefined;
  readonly until?: number | undefined;
  readonly value?: Uint8Array | undefined;
}

const BUCKETS = Array.from({ length: 16 }, (_, bucket) => bucket);
const LINE_BYTES_MAX = 1024;

const STEP = listChecks<Omit<StepRecord, 'value'> & { readonly valueBytes?: number }>({
  name: LABEL,
  kind: among(...STEP_KINDS, 'message'),
  number: COUNT,
  attempt: optional(COUNT),
  startedAt: TIME,
  finishedAt: optional(TIME),
  until: optional(TIME),
  valueBytes: optional(COUNT),
});

/** From 0 to below 1, and the same on every node. */
export function hashToFraction(text: string): number {
  const hash = { a: 0, b: 0 };
  hashString(hash, text);
  return (hash.a >>> 0) / 2 ** 32;
}

export function chooseBucket(name: string): number {
  return Math.floor(hashToFraction(name) * BUCKETS.length);
}

export function bucketKey(queue: string, id: string, bucket: number): string {
  return keyIn(queue, 'steps', `${bucket.toString(16)}-${id}`);
}

export function hasBucket({ stepBuckets = 0 }: JobRecord, bucket: number): boolean {
  return (stepBuckets & (1 << bucket)) !== 0;
}

/** The keys with the steps of the job. Any other bucket is left from a job that had its id. */
export function stepKeys(queue: string, job: JobRecord): string[] {
  if (job.stepBuckets === undefined) return [];
  return BUCKETS.filter((bucket) => hasBucket(job, bucket)).map((bucket) => bucketKey(queue, job.id, bucket));
}

export function encodeSteps(steps: readonly StepRecord[]): Buffer {
  return Buffer.concat(
    steps.flatMap(({ value, ...step }) => {
      const line = Buffer.from(
        `${JSON.stringify(pickFields(STEP, { ...step, valueBytes: value?.length }))}\n`,
      );
      return value === undefined ? [line] : [line, value];
    }),
  );
}

/** The steps of one bucket, up to the first bytes that are none. */
export function decodeSteps(bytes: Uint8Array = new Uint8Array()): StepRecord[] {
  const steps: StepRecord[] = [];
  for (let at = 0; ;) {
    const valueAt = bytes.indexOf(LINE_FEED, at) + 1;
    const line = decodeRecord(STEP, bytes.subarray(at, valueAt), LINE_BYTES_MAX);
    if (line === undefined) return steps;
    const { valueBytes, ...step } = pickFields(STEP, line);
    at = valueAt + (valueBytes ?? 0);
    if (at > bytes.length) return steps;
    steps.push(valueBytes === undefined ? step : { ...step, value: bytes.subarray(valueAt, at) });
  }
}

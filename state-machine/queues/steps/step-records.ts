/** The records of steps and messages, and their keys. Each is a line of JSON, then its value. */

import { CHILD_ENDS, JOB_RESULT_BYTES_MAX, STEP_KINDS, STEP_MARKS } from '../../../api/queues.js';
import type { ChildEnd, JobRef, StepKind, StepMark } from '../../../api/types/queues.js';
import { hashString } from '../../kv/hash-chain.js';
import { supports } from '../../kv/state-format.js';
import {
  COUNT,
  JOB_REF,
  LABEL,
  TIME,
  among,
  arrayOf,
  between,
  decodeRecord,
  exactly,
  listChecks,
  optional,
  pickFields,
} from '../checks.js';
import { keyIn } from '../layout.js';
import { INLINE_STEPS_BYTES_MAX, JOURNAL_MAX, LINE_FEED, type JobRecord } from '../records.js';

export interface StepRecord {
  readonly name: string;
  readonly kind: StepKind | 'message';
  /** Counts the steps and messages of its job from 0, in the order of their first writes. */
  readonly number: number;
  readonly attempt?: number | undefined;
  readonly startedAt: number;
  /** Absent while it is pending. */
  readonly finishedAt?: number | undefined;
  /**
   * When its wait ends: a date in state format 7, and then one of
   * `state-machine/kv/layout/deadlines.ts`.
   */
  readonly until?: number | undefined;
  readonly deadline?: number | undefined;
  /** Counts the outcomes of its job from 0. */
  readonly position?: number | undefined;
  readonly mark?: StepMark | 'late' | 'reset' | undefined;
  /** For a message: the numbers of the waits that it has found due (`timers.ts`). */
  readonly after?: readonly number[] | undefined;
  readonly holdMs?: number | undefined;
  readonly failedAttempts?: number | undefined;
  /** A `receive` with a child is a call, and a message with an end is its report. */
  readonly child?: JobRef | undefined;
  readonly end?: ChildEnd | undefined;
  readonly value?: Uint8Array | undefined;
}

const BUCKETS = Array.from({ length: 16 }, (_, bucket) => bucket);
const LINE_BYTES_MAX = 1024;
/** The line of a call has the key of a queue, and that of a message may name all timers. */
const CALL_LINE_BYTES_MAX = 8192;
export const PAGE_BYTES_MAX = INLINE_STEPS_BYTES_MAX + CALL_LINE_BYTES_MAX + JOB_RESULT_BYTES_MAX;

/** A page is a tail and one more record, and a record has over 50 bytes. */
const PAGE_RECORDS_MAX = 80;

/** The records of a page that count, since a client may have written more. */
export function limitPageRecords(format: number): number {
  return supports(format, 'boundedWork') ? PAGE_RECORDS_MAX : Infinity;
}

/** By the value of a key, and then by the name that was searched; undefined for all names. */
export type FoundSteps = Map<Uint8Array, Map<string | undefined, readonly StepRecord[]>>;

export function searchOnce(
  found: FoundSteps,
  bytes: Uint8Array,
  name: string | undefined,
  search: () => readonly StepRecord[],
): readonly StepRecord[] {
  const byName = found.get(bytes) ?? new Map<string | undefined, readonly StepRecord[]>();
  const steps = byName.get(name) ?? search();
  found.set(bytes, byName.set(name, steps));
  return steps;
}

const STEP = listChecks<Omit<StepRecord, 'value'> & { readonly valueBytes?: number }>({
  name: LABEL,
  kind: among(...STEP_KINDS, 'message'),
  number: COUNT,
  attempt: optional(COUNT),
  startedAt: TIME,
  finishedAt: optional(TIME),
  until: optional(TIME),
  deadline: optional(between(Number.MIN_SAFE_INTEGER, 0)),
  position: optional(COUNT),
  mark: among(undefined, ...STEP_MARKS, 'late', 'reset'),
  after: optional(arrayOf(COUNT, JOURNAL_MAX.timers)),
  holdMs: optional(COUNT),
  failedAttempts: optional(COUNT),
  child: optional(exactly<JobRef>(JOB_REF)),
  end: among(undefined, ...CHILD_ENDS),
  valueBytes: optional(COUNT),
});

/** A step and a message may have the same name. */
export const isNamed = (name: string, isMessage: boolean) => (step: StepRecord) =>
  step.name === name && (step.kind === 'message') === isMessage;

/** Whether it reports a failure of a child from before the latest retry of the parent. */
export function isVoid({ end = 'completed', number }: StepRecord, job: JobRecord | undefined): boolean {
  return end !== 'completed' && number < (job?.calls?.voidBefore ?? 0);
}

export const pageKey = (queue: string, id: string, page: number): string =>
  keyIn(queue, 'steps', `p${page}-${id}`);
export const indexKey = (queue: string, id: string, index: number): string =>
  keyIn(queue, 'steps', `i${index}-${id}`);
export const countIndexKeys = (pages: number): number => Math.ceil(pages / 2);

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

/**
 * The keys that the record names for the steps of its job. Any other one is left from a job that
 * had its id. A record that was written by hand may name thousands, so they are made one by one.
 */
export function* stepKeys(queue: string, job: JobRecord): Generator<string, void> {
  if (job.journal !== undefined) yield* journalKeys(queue, job.id, 0, job.journal.pages);
  else if (job.stepBuckets !== undefined)
    for (const bucket of BUCKETS) if (hasBucket(job, bucket)) yield bucketKey(queue, job.id, bucket);
}

/** The keys that a journal gains as it grows from one number of pages to another. */
export function* journalKeys(queue: string, id: string, from: number, to: number): Generator<string, void> {
  for (let page = from; page < to; page += 1) yield pageKey(queue, id, page);
  for (let index = countIndexKeys(from); index < countIndexKeys(to); index += 1)
    yield indexKey(queue, id, index);
}

/** The number of the keys that the record names for the journal of its job. */
export function countStepKeys({ journal }: JobRecord): number {
  return journal === undefined ? 0 : journal.pages + countIndexKeys(journal.pages);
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

/** The records in one key, up to the first bytes that are none. */
export function decodeSteps(bytes: Uint8Array = new Uint8Array(), recordsMax = Infinity): StepRecord[] {
  const steps: StepRecord[] = [];
  for (let at = 0; steps.length < recordsMax;) {
    const valueAt = bytes.indexOf(LINE_FEED, at) + 1;
    const line = decodeRecord(STEP, bytes.subarray(at, valueAt), CALL_LINE_BYTES_MAX);
    if (line === undefined || ((line.child ?? line.after) === undefined && valueAt - at > LINE_BYTES_MAX))
      return steps;
    const { valueBytes, ...step } = pickFields(STEP, line);
    at = valueAt + (valueBytes ?? 0);
    if (at > bytes.length) return steps;
    steps.push(valueBytes === undefined ? step : { ...step, value: bytes.subarray(valueAt, at) });
  }
  return steps;
}

/** How `encodeSteps` ends the line of a record that has a value. */
const VALUE_BYTES = /,"valueBytes":(\d+)\}\n$/;
const VALUE_BYTES_LENGTH_MAX = 32;

/** The records with this name. It steps over the others without decoding them. */
export function decodeNamedSteps(bytes: Buffer, name: string, recordsMax = Infinity): StepRecord[] {
  const start = Buffer.from(`{"name":${JSON.stringify(name)},`);
  const steps: StepRecord[] = [];
  for (let [at, match, count] = [0, bytes.indexOf(start), 0]; match >= 0 && count < recordsMax; count += 1) {
    const valueAt = bytes.indexOf(LINE_FEED, at) + 1;
    if (valueAt === 0) break;
    const lineEnd = bytes.toString('latin1', Math.max(at, valueAt - VALUE_BYTES_LENGTH_MAX), valueAt);
    const end = valueAt + Number(VALUE_BYTES.exec(lineEnd)?.[1] ?? 0);
    if (match === at) steps.push(...decodeSteps(bytes.subarray(at, end)));
    at = Math.min(end, bytes.length);
    if (match < at) match = bytes.indexOf(start, at);
  }
  return steps;
}

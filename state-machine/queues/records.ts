/** The records of jobs, of their failures, of schedules, and the settings of a queue. */

import { mapRunOptions } from '../../api/job-options.js';
import { TTL_MS_MAX } from '../../api/limits.js';
import {
  JOB_FAILURES_MAX,
  JOB_PRIORITY_LOWEST,
  JOB_PRIORITY_MAX,
  JOB_PROGRESS_LENGTH_MAX,
  JOB_STACK_LENGTH_MAX,
  QUEUE_LIMIT_MAX,
  WAKE_ON_MAX,
  scheduleNameError,
  JOB_STATUSES,
} from '../../api/queues.js';
import type {
  FailedAttempt,
  JobRef,
  JobStatus,
  MissedPolicy,
  OverlapPolicy,
  QueueRate,
  QueueSettings,
  RetryOptions,
  RunOptions,
} from '../../api/types/queues.js';
import { INLINE_BYTES_MAX } from '../kv/layout/records.js';
import {
  COUNT,
  DURATION,
  ERROR,
  FLAG,
  JOB_REF,
  LABEL,
  RETRY,
  TIME,
  among,
  arrayOf,
  between,
  decodeRecord,
  encodeJson,
  exactly,
  listChecks,
  optional,
  parseJson,
  passes,
  pickFields,
  text,
  textUpTo,
} from './checks.js';

type Optional<T> = { readonly [Name in keyof T]?: T[Name] | undefined };

/** The number of a pending wait, and its end (`steps/timers.ts`). */
export type Timer = readonly [number: number, deadline: number];

export interface JournalCounts extends Readonly<
  Record<'pages' | 'records' | 'outcomes' | 'messages', number>
> {
  readonly timers?: readonly Timer[] | undefined;
}

/** The latest `suspend` of a job, until its next outcome. */
export interface Suspension {
  /** The claim that may wake it. */
  readonly claim: number;
  /** How often the job was suspended before, since its latest outcome. */
  readonly count: number;
  readonly holdMs?: number | undefined;
  /** The number of messages that the job will have once all awaited children have reported. */
  readonly wakeAt?: number | undefined;
  /** The end of its wait, which users are shown. Its key has an earlier one for a recheck. */
  readonly deadline?: number | undefined;
}

/** What a job keeps of its calls (`children/`), besides their records in its journal. */
export interface Calls {
  /** The claim that has made the first call. It tells the job from later ones with the same id. */
  readonly since: number;
  readonly count: number;
  /** The number of its records at its latest retry. The failures of children in these are void. */
  readonly voidBefore: number;
  /** The number of its messages after the latest one that came from no child. */
  readonly sent: number;
}

export type Parent = JobRef & Pick<Calls, 'since'>;

export interface Link {
  /** With the name of the call. */
  readonly parent: Parent & { readonly name: string };
  readonly child: JobRef;
}

/** Times are times of day, in ms since 1970. */
interface JobFields extends RunOptions {
  /** Absent in state format 6. */
  state: JobStatus;
  /** When it last joined the waiting jobs. */
  queuedAt: number;
  /** Its place in the queue. For as long as a job has one, it holds up the rest of its group. */
  sequence: number;
  /** While it is delayed: its place among the jobs that are due at the same time. */
  delaySequence: number;
  /** While it is active: the revision of its claim. */
  claim: number;
  /** With `runTimeoutMs`: the log time from the start of that claim to its present deadline. */
  grantedMs: number;
  startedAt: number;
  worker: string;
  progress: string;
  /** The latest claim of the job has run out, as when its worker dies. */
  wasLost: boolean;
  /** The job may kill its workers, so it runs alone (`Queue.fail`). */
  suspect: boolean;
  /** Its worker waits for room to store a step. */
  needsRoom: boolean;
  error: string;
  failedAt: number;
  finishedAt: number;
  schedule: string;
  dueAt: number;
  traceparent: string;
  dedupeKey: string;
  /** The messages that end its delay. If it is empty, any message does. */
  wakeOn: readonly string[];
  /** The number and size of its steps and messages, and a bit for each bucket that has some. */
  steps: number;
  stepBytes: number;
  stepBuckets: number;
  journal: JournalCounts;
  suspension: Suspension;
  parent: Link['parent'];
  calls: Calls;
  /** Whether it has a key in `jobs/`, `results/` and `failures/`. */
  hasValueKey: boolean;
  hasResultKey: boolean;
  hasFailures: boolean;
  /** Its value is in the spare key (`layout.ts`), so that no replacement has to copy a value. */
  usesSpareKey: boolean;
  /** See `replacements.ts`. */
  hasReplacement: boolean;
  /** There was no room for its result. */
  resultDropped: boolean;
  /** The lengths of the value, the result and the steps that follow the record in its key. */
  valueBytes: number;
  resultBytes: number;
  inlineStepBytes: number;
}

export interface JobRecord extends Required<RetryOptions>, Optional<JobFields> {
  /**
   * The job is so many priorities below `-JOB_PRIORITY_MAX`. Earlier state formats ignore this
   * field, whereas a lower `priority` would make the record no job to them.
   */
  readonly rank?: number | undefined;
  readonly id: string;
  /** The number of its claims, without those that were released or snoozed. */
  readonly attempt: number;
  readonly keepIdMs: number;
  readonly enqueuedAt: number;
}

/** What a key in `records/` holds: a line with the record, then the value, result and steps. */
export interface StoredJob extends JobRecord {
  readonly state: JobStatus;
  readonly value?: Uint8Array | undefined;
  readonly result?: Uint8Array | undefined;
  readonly inlineSteps?: Uint8Array | undefined;
}

interface ScheduleBase extends Required<RetryOptions> {
  readonly cron: string;
  readonly timeZone: string;
  readonly missed: MissedPolicy;
  /** The first due time that has no job yet; absent if there is none. */
  readonly nextAt?: number | undefined;
  readonly lastAt?: number | undefined;
  readonly error?: string | undefined;
}

export type TimeSpan = readonly [from: number, to: number];

export const SERVED_SPANS_MAX = 4;

export interface ScheduleRecord extends ScheduleBase, RunOptions {
  readonly overlap?: OverlapPolicy | undefined;
  /** The due times that have had their jobs, in order. */
  readonly served?: readonly TimeSpan[] | undefined;
}

/** A longer value or result has a key of its own, since each change of a job writes its record. */
export const JOB_INLINE_BYTES_MAX = 1024;
/** The steps and messages that a job has in its own key, where no quota of keys can stop them. */
export const INLINE_STEPS_BYTES_MAX = 4096;

/** Both are above the largest record that its fields allow. */
export const JOB_RECORD_BYTES_MAX = 36 * 1024;
export const FAILURES_BYTES_MAX = 96 * 1024;

/** Sequences begin at 1. The negative ones are for `lifo`, and for the jobs of state format 6. */
export const SEQUENCE_MAX = 2 ** 52 - 1;

const RANK = between(1, -JOB_PRIORITY_LOWEST - JOB_PRIORITY_MAX);
const RUN = mapRunOptions({
  label: () => optional(LABEL),
  priority: () => optional(between(-JOB_PRIORITY_MAX, JOB_PRIORITY_MAX)),
  timeout: () => optional(DURATION),
  ttl: () => optional(DURATION),
  delay: () => optional(DURATION),
});

/** The pages and records are above what the bytes of a journal allow. */
export const JOURNAL_MAX = { pages: 2 ** 14, records: 2 ** 21, timers: 32 };
const RECORDS = between(0, JOURNAL_MAX.records);
const DEADLINE = between(Number.MIN_SAFE_INTEGER, 0);
const isTimer = (timer: unknown): boolean =>
  Array.isArray(timer) && timer.length === 2 && COUNT(timer[0]) && DEADLINE(timer[1]);
const JOURNAL = listChecks<JournalCounts>({
  pages: between(0, JOURNAL_MAX.pages),
  records: RECORDS,
  outcomes: RECORDS,
  messages: RECORDS,
  timers: optional(arrayOf(isTimer, JOURNAL_MAX.timers)),
});
const SUSPENSION = listChecks<Suspension>({
  claim: COUNT,
  count: COUNT,
  holdMs: optional(DURATION),
  wakeAt: optional(COUNT),
  deadline: optional(DEADLINE),
});

const JOB = listChecks<JobRecord>({
  id: JOB_REF.id,
  state: among(undefined, ...JOB_STATUSES),
  attempt: COUNT,
  ...RETRY,
  ...RUN,
  // Any value, as before state format 10. `shapeJob` drops what is no rank.
  rank: () => true,
  keepIdMs: DURATION,
  enqueuedAt: TIME,
  queuedAt: optional(TIME),
  sequence: optional(between(-SEQUENCE_MAX, SEQUENCE_MAX)),
  delaySequence: optional(between(0, SEQUENCE_MAX)),
  claim: optional(COUNT),
  grantedMs: optional(COUNT),
  startedAt: optional(TIME),
  worker: optional(LABEL),
  progress: optional(textUpTo(JOB_PROGRESS_LENGTH_MAX)),
  wasLost: FLAG,
  suspect: FLAG,
  needsRoom: FLAG,
  error: ERROR,
  failedAt: optional(TIME),
  finishedAt: optional(TIME),
  schedule: optional(text((name) => scheduleNameError(name) === undefined)),
  dueAt: optional(TIME),
  traceparent: optional(LABEL),
  dedupeKey: optional(LABEL),
  wakeOn: optional(arrayOf(LABEL, WAKE_ON_MAX)),
  steps: optional(COUNT),
  stepBytes: optional(COUNT),
  stepBuckets: optional(between(0, 0xffff)),
  journal: optional((counts) => passes(JOURNAL, counts)),
  suspension: optional((last) => passes(SUSPENSION, last)),
  parent: optional(exactly<Link['parent']>({ ...JOB_REF, since: COUNT, name: LABEL })),
  calls: optional(exactly<Calls>({ since: COUNT, count: COUNT, voidBefore: COUNT, sent: COUNT })),
  hasValueKey: FLAG,
  hasResultKey: FLAG,
  hasFailures: FLAG,
  // Any values, as before state format 12. `shapeJob` keeps only `true`.
  usesSpareKey: () => true,
  hasReplacement: () => true,
  resultDropped: FLAG,
  valueBytes: optional(between(0, JOB_INLINE_BYTES_MAX)),
  resultBytes: optional(between(0, JOB_INLINE_BYTES_MAX)),
  inlineStepBytes: optional(between(0, INLINE_STEPS_BYTES_MAX)),
});

export function hasEnded({ state }: JobRecord): boolean {
  return state === 'completed' || state === 'cancelled';
}

/**
 * The known fields in their order, with these inline parts. Since all jobs then have one shape,
 * V8 copies and encodes them several times as fast as with `pickFields`.
 */
export function shapeJob<Job extends JobRecord>(
  job: Job,
  value?: Uint8Array,
  result?: Uint8Array,
  inlineSteps?: Uint8Array,
): Required<Omit<StoredJob, 'state'>> & { readonly state: Job['state'] } {
  return {
    id: job.id,
    state: job.state,
    attempt: job.attempt,
    maxAttempts: job.maxAttempts,
    backoffMs: job.backoffMs,
    backoffMaxMs: job.backoffMaxMs,
    group: job.group,
    priority: job.priority,
    rank: RANK(job.rank) ? job.rank : undefined,
    runTimeoutMs: job.runTimeoutMs,
    keepResultMs: job.keepResultMs,
    keepDeadMs: job.keepDeadMs,
    keepIdMs: job.keepIdMs,
    enqueuedAt: job.enqueuedAt,
    queuedAt: job.queuedAt,
    sequence: job.sequence,
    delaySequence: job.delaySequence,
    claim: job.claim,
    grantedMs: job.grantedMs,
    startedAt: job.startedAt,
    worker: job.worker,
    progress: job.progress,
    wasLost: job.wasLost,
    suspect: job.suspect,
    needsRoom: job.needsRoom,
    error: job.error,
    failedAt: job.failedAt,
    finishedAt: job.finishedAt,
    schedule: job.schedule,
    dueAt: job.dueAt,
    traceparent: job.traceparent,
    dedupeKey: job.dedupeKey,
    wakeOn: job.wakeOn,
    steps: job.steps,
    stepBytes: job.stepBytes,
    stepBuckets: job.stepBuckets,
    journal: job.journal,
    suspension: job.suspension,
    parent: job.parent,
    calls: job.calls,
    hasValueKey: job.hasValueKey,
    hasResultKey: job.hasResultKey,
    hasFailures: job.hasFailures,
    usesSpareKey: job.usesSpareKey === true ? true : undefined,
    hasReplacement: job.hasReplacement === true ? true : undefined,
    resultDropped: job.resultDropped,
    valueBytes: undefined,
    resultBytes: undefined,
    inlineStepBytes: undefined,
    value,
    result,
    inlineSteps,
  };
}

/** Whether `decodeStoredJob` would accept the encoded job. */
export function isValidJob(job: StoredJob): boolean {
  return passes(JOB, job);
}

export function encodeJob(job: JobRecord): Buffer {
  return encodeJson(shapeJob(job));
}

/** Reads a record of a claim's result, or of state format 6. Undefined if the value is none. */
export function decodeJob(value: Uint8Array): JobRecord | undefined {
  return decodeRecord(JOB, value, JOB_RECORD_BYTES_MAX);
}

export const LINE_FEED = 0x0a;

export function encodeStoredJob(job: StoredJob): Buffer {
  const { value, result, inlineSteps } = job;
  const record = Object.assign(shapeJob(job), {
    valueBytes: value?.length,
    resultBytes: result?.length,
    inlineStepBytes: inlineSteps?.length,
  });
  const line = Buffer.from(`${JSON.stringify(record)}\n`);
  return Buffer.concat([line, value, result, inlineSteps].filter((part) => part !== undefined));
}

/** Undefined if the bytes are not those of the job with this id. */
export function decodeStoredJob(id: string, bytes: Uint8Array): StoredJob | undefined {
  const valueAt = bytes.indexOf(LINE_FEED) + 1;
  const job = bytes.length > JOB_RECORD_BYTES_MAX ? undefined : decodeJob(bytes.subarray(0, valueAt));
  if (job?.id !== id || job.state === undefined) return undefined;
  const { valueBytes, resultBytes, inlineStepBytes } = job;
  const resultAt = valueAt + (valueBytes ?? 0);
  const stepsAt = resultAt + (resultBytes ?? 0);
  if (stepsAt + (inlineStepBytes ?? 0) !== bytes.length) return undefined;
  return shapeJob(
    job as StoredJob,
    valueBytes === undefined ? undefined : bytes.subarray(valueAt, resultAt),
    resultBytes === undefined ? undefined : bytes.subarray(resultAt, stepsAt),
    inlineStepBytes === undefined ? undefined : bytes.subarray(stepsAt),
  );
}

const FAILURE = listChecks<FailedAttempt>({
  attempt: COUNT,
  worker: optional(LABEL),
  startedAt: optional(TIME),
  failedAt: TIME,
  error: ERROR,
  stack: optional(textUpTo(JOB_STACK_LENGTH_MAX)),
});

/** Keeps only the latest failed attempts. */
export function encodeFailures(failures: readonly Optional<FailedAttempt>[]): Buffer {
  return encodeJson(failures.slice(-JOB_FAILURES_MAX).map((failure) => pickFields(FAILURE, failure)));
}

export function decodeFailures(value: Uint8Array | undefined): FailedAttempt[] {
  const parsed = value && parseJson(value, FAILURES_BYTES_MAX);
  if (!Array.isArray(parsed)) return [];
  return parsed.flatMap((one: unknown) => (passes(FAILURE, one) ? pickFields(FAILURE, one) : []));
}

const RATE = listChecks<QueueRate>({ max: between(1, QUEUE_LIMIT_MAX), perMs: between(1, TTL_MS_MAX) });
const SETTINGS = listChecks<QueueSettings>({
  concurrency: optional(between(1, QUEUE_LIMIT_MAX)),
  rate: optional((rate) => passes(RATE, rate)),
  paused: FLAG,
});

export function encodeSettings(settings: Optional<QueueSettings>): Buffer {
  const picked = pickFields(SETTINGS, { ...settings, paused: settings.paused === true ? true : undefined });
  return Object.keys(picked).length === 0 ? Buffer.alloc(0) : encodeJson(picked);
}

/** A queue whose key holds anything else has no settings. */
export function decodeSettings(value: Uint8Array | undefined): QueueSettings {
  const settings = (value && decodeRecord(SETTINGS, value, INLINE_BYTES_MAX)) ?? {};
  return pickFields(SETTINGS, { ...settings, rate: settings.rate && pickFields(RATE, settings.rate) });
}

const BASE_FIELDS = {
  cron: text(Boolean),
  timeZone: text(Boolean),
  missed: among('once', 'skip'),
  ...RETRY,
  nextAt: optional(TIME),
  lastAt: optional(TIME),
  error: ERROR,
};
const SCHEDULE_BASE = listChecks<ScheduleBase>(BASE_FIELDS);
const SCHEDULE = listChecks<ScheduleRecord>({
  ...BASE_FIELDS,
  ...RUN,
  overlap: among(undefined, 'allow', 'skip'),
  served: optional(
    arrayOf((span) => Array.isArray(span) && span.length === 2 && span.every(TIME), SERVED_SPANS_MAX),
  ),
});

export function encodeSchedule(schedule: ScheduleRecord): Buffer {
  return encodeJson(pickFields(SCHEDULE, schedule));
}

/**
 * Undefined if the value is no such record. One is never a blob, which the index relies on. Only
 * the fields of state format 6 decide that, so that all releases index the same schedules.
 */
export function decodeSchedule(value: Uint8Array): ScheduleRecord | undefined {
  const base = decodeRecord(SCHEDULE_BASE, value, INLINE_BYTES_MAX);
  return base === undefined || passes(SCHEDULE, base) ? base : pickFields(SCHEDULE_BASE, base);
}

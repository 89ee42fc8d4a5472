/** Queues and schedules in the HTTP API. Times are milliseconds since 1970. */

import type { WireRunOptions } from '../job-options.js';

/** A job behind another of its group is `waiting`. One that sleeps or snoozes is `delayed`. */
export type JobState = 'waiting' | 'delayed' | 'active' | 'dead';

/** A job that has ended keeps its record for as long as its id or its result is kept. */
export type JobStatus = JobState | 'completed' | 'cancelled';

/** How a job is retried. */
export interface RetryOptions {
  /** The job is dead after this many attempts. */
  readonly maxAttempts?: number;
  /** The delay after the first failure, which doubles with each further one. */
  readonly backoffMs?: number;
  /** The longest of these delays. */
  readonly backoffMaxMs?: number;
}

/** Controls when a job runs, how long it may take, and what is retained afterwards. */
export type RunOptions = WireRunOptions;

/** No job is added while the latest one with this key is waiting, delayed or active. */
export interface Dedupe {
  readonly key: string;
  /** That job gets the new value instead. If it is under way, one more job follows it. */
  readonly keepLast?: boolean;
}

/** The value of `endsKey` is an array of these. */
export interface JobEnd {
  readonly id: string;
  readonly state: 'completed' | 'cancelled' | 'dead' | 'removed';
  /** Why it is dead. */
  readonly error?: string;
}

export interface DrainRequest {
  readonly key: string;
  /** Also removes the delayed jobs. */
  readonly delayed?: boolean;
}

export interface DrainResponse {
  readonly revision: string;
  readonly removed: number;
  /** Jobs may be left, so the request is to be repeated. */
  readonly more: boolean;
}

/** What a handler has returned: at most one of the two. */
interface ResultFields {
  readonly result?: string;
  readonly resultBase64?: string;
}

/** Exactly one of `value` and `valueBase64`. */
interface ValueFields {
  readonly value?: string;
  readonly valueBase64?: string;
}

/** `value` if the bytes are UTF-8. */
type Value =
  | { readonly value: string; readonly valueBase64?: never }
  | { readonly valueBase64: string; readonly value?: never };

export interface NewJob extends ValueFields, RetryOptions, RunOptions {
  /** No other job gets this id while the job exists, and for `keepIdMs` after its completion. */
  readonly id?: string;
  readonly delayMs?: number;
  /** In place of `delayMs`; in ms since 1970. */
  readonly runAt?: number;
  readonly keepIdMs?: number;
  /** It takes the place of a job with its id, unless that is active or between its steps. */
  readonly replace?: boolean;
  readonly dedupe?: Dedupe;
  /** It goes before the waiting jobs of its priority. Not with a group, `dedupe` or a delay. */
  readonly lifo?: boolean;
  /** The W3C `traceparent` of the call that enqueues it. */
  readonly traceparent?: string;
}

export interface EnqueueRequest {
  /** The key of the queue, such as `queues/mail/`. */
  readonly key: string;
  readonly jobs: readonly NewJob[];
}

export interface EnqueuedJob {
  readonly id: string;
  /** The id was taken, so no job was added. */
  readonly duplicate: boolean;
  /** Whether the job replaced another, or will once that has run. */
  readonly replaced?: boolean;
}

export interface EnqueueResponse {
  readonly revision: string;
  readonly jobs: readonly EnqueuedJob[];
}

export interface ClaimRequest {
  readonly key: string;
  readonly limit?: number;
  readonly ttlMs?: number;
  /** The name of the worker, for people to read. */
  readonly worker?: string;
  /** The worker runs other jobs, so it gets no suspect. */
  readonly busy?: boolean;
  /** With `busy`: suspects keep their places, and the claim goes on behind them. */
  readonly passSuspects?: boolean;
}

/** A job in the queue with this key. */
export interface JobRef {
  readonly key: string;
  readonly id: string;
}

/** `removed`: also by a drain or a delete. `dropped`: there was no room for its result. */
export type ChildEnd = 'completed' | 'dead' | 'cancelled' | 'removed' | 'dropped';

/** The cluster chooses its id. */
export interface NewChild extends Omit<NewJob, 'id' | 'keepIdMs' | 'replace' | 'dedupe'> {
  readonly key: string;
}

interface JobFacts extends RunOptions {
  readonly id: string;
  /** The parent job, and the name of the call that created this job. */
  readonly parent?: JobRef & { readonly name: string };
  /** The number of the children that it has called, if any. */
  readonly children?: number;
  /** The attempts so far, with the one that is under way. */
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly enqueuedAt: number;
  /** Why the latest attempt that has ended failed, and when. */
  readonly error?: string;
  readonly failedAt?: number;
  /** The schedule that made the job, and the time for which it did. */
  readonly schedule?: string;
  readonly dueAt?: number;
  readonly traceparent?: string;
  /** When it was last claimed, and by whom. Absent before state format 7. */
  readonly startedAt?: number;
  readonly worker?: string;
  /** What its handler has last reported; the SDK writes JSON. */
  readonly progress?: string;
  /** The number of its steps and messages, if it has any. */
  readonly steps?: number;
  /** Whether the job's last claim expired. */
  readonly wasLost?: boolean;
  /** Two of its claims ran out, so it may crash its workers. It is claimed alone. */
  readonly suspect?: boolean;
  /**
   * Set while an active job waits for store or quota space to save a step. Also set while rate
   * limiting delays its result beyond `runTimeoutMs`.
   */
  readonly needsRoom?: boolean;
}

export type ClaimedJob = JobFacts &
  Value & {
    readonly claim: string;
    /** The outcomes in its journal. Absent if its steps began before state format 8. */
    readonly outcomes?: number;
    /** What a `wake` has asked for. */
    readonly holdMs?: number;
  };

export interface ClaimResponse {
  readonly revision: string;
  readonly jobs: readonly ClaimedJob[];
  /** Further jobs can be claimed. Without any in `jobs`: by a worker that is not `busy`. */
  readonly more: boolean;
}

interface ClaimOfJob {
  readonly id: string;
  readonly claim: string;
}

/**
 * What is to happen to a job. `retry` takes a dead or a delayed one, `remove` any but an active
 * one, and `cancel` any that has not ended.
 */
export type Settlement =
  | (ClaimOfJob & ResultFields & { readonly action: 'complete' })
  | (ClaimOfJob & { readonly action: 'progress'; readonly progress: string })
  | (ClaimOfJob & { readonly action: 'extend'; readonly ttlMs: number })
  | (ClaimOfJob & {
      readonly action: 'fail';
      readonly error?: string;
      /** The name, the stack and the causes of the error, as text. */
      readonly stack?: string;
      /** In place of the backoff. */
      readonly delayMs?: number;
      /** The job is dead, even if it has attempts left. */
      readonly final?: boolean;
      /** Pending steps that lose their values, in which the SDK keeps their errors. */
      readonly resetSteps?: readonly string[];
    })
  | (ClaimOfJob & { readonly action: 'release' })
  | (ClaimOfJob & { readonly action: 'await-room' })
  | (ClaimOfJob & Snooze & { readonly action: 'snooze' })
  | (ClaimOfJob & Suspend & { readonly action: 'suspend' })
  | (ClaimOfJob & { readonly action: 'wake'; readonly holdMs: number })
  | { readonly action: 'cancel'; readonly id: string }
  | { readonly action: 'retry'; readonly id: string; readonly resetSteps?: readonly string[] }
  | { readonly action: 'remove'; readonly id: string };

/** Gives a job back for later, without using an attempt. With only `wakeOn`, no time wakes it. */
export interface Snooze {
  readonly delayMs?: number;
  readonly runAt?: number;
  /** A message with one of these names wakes it earlier; at once, if it has one already. */
  readonly wakeOn?: readonly string[];
}

/** Gives a job with a journal back until one of its waits ends. */
export interface Suspend {
  /** The messages that the worker has seen. If there are more, the job returns at once. */
  readonly messages: number;
  /** The pending step at whose deadline it returns. */
  readonly timer: string;
  /** The messages that wake it. If it is empty, any does. */
  readonly wakeOn?: readonly string[];
  /** The handler may not have been idle, so the job also returns after ever longer times. */
  readonly recheck?: boolean;
  /** With an empty `wakeOn`: the children that it awaits. Only the last one wakes it at once. */
  readonly children?: number;
}

export interface SettleRequest {
  readonly key: string;
  readonly jobs: readonly Settlement[];
}

/** `lost`: the claim has ended. `missing`: there is no job that the action takes. */
export type SettledState = JobStatus | 'removed' | 'lost' | 'missing';

export interface SettledJob {
  readonly id: string;
  readonly state: SettledState;
}

export interface SettleResponse {
  readonly revision: string;
  readonly jobs: readonly SettledJob[];
}

export type StepKind = 'step' | 'sleep' | 'receive';

/**
 * `nested`: it ran within another step, and gets no position. `received`: its value is the message
 * of its name. `retry`: an attempt has failed with the error in `value`, and `waitMs` is the pause.
 */
export type StepMark = 'nested' | 'received' | 'retry';

/**
 * The record of a step, with or without a value. It may replace a pending one, whose `startedAt`
 * and `until` it keeps. If the step has finished before, its transaction fails with `check-failed`.
 */
export interface NewStep extends ValueFields {
  readonly name: string;
  /** Default: `step`. */
  readonly kind?: StepKind;
  readonly mark?: StepMark;
  /** For how long a later run waits for its call, before it takes the step for dropped. */
  readonly holdMs?: number;
  /** For how long it has run. */
  readonly durationMs?: number;
  /** It has only begun to wait: for `waitMs`, up to the date `until`, or else without an end. */
  readonly pending?: boolean;
  readonly waitMs?: number;
  readonly until?: number;
}

/** A job keeps the first message of each name. */
export interface SendRequest extends ValueFields {
  readonly key: string;
  readonly id: string;
  readonly name: string;
}

export interface SentMessage {
  readonly id: string;
  /** `duplicate`: the job has one of that name. `missing`: there is no job, or it has ended. */
  readonly state: 'sent' | 'duplicate' | 'missing';
}

export interface SendResponse extends SentMessage {
  readonly revision: string;
}

/** In a transaction. One whose claim has ended fails it with `job-lost`. */
export type TxnJobOp = { readonly key: string } & (
  | (NewJob & { readonly op: 'enqueue' })
  | (ClaimOfJob & ResultFields & { readonly op: 'complete' })
  | (ClaimOfJob & NewStep & { readonly op: 'step' })
  | (ClaimOfJob & Pick<NewStep, 'name' | 'holdMs'> & { readonly op: 'call'; readonly child: NewChild })
  | (SendRequest & { readonly op: 'send' })
  | { readonly op: 'cancel'; readonly id: string }
);

export interface StoredStep {
  readonly id: string;
  readonly state: 'stored';
  /** The date at which the wait of a pending step ends. */
  readonly until?: number;
  /** The time until then. */
  readonly ttlMs?: number;
  /** The place of its outcome in the journal. */
  readonly position?: number;
}

export type TxnJobResponse = (EnqueuedJob | SettledJob | SentMessage | StoredStep) & { readonly key: string };

/** At most `max` jobs start in any window of `perMs`. */
export interface QueueRate {
  readonly max: number;
  readonly perMs: number;
}

/** They hold for all workers together. */
export interface QueueSettings {
  /** The maximum number of jobs active at once. */
  readonly concurrency?: number;
  readonly rate?: QueueRate;
  /** No job is claimed. Absent if false. */
  readonly paused?: boolean;
}

/** A setting that is left out stays as it is; null removes it. */
export interface ConfigureRequest {
  readonly key: string;
  readonly concurrency?: number | null;
  readonly rate?: QueueRate | null;
  readonly paused?: boolean;
}

export interface QueueStats extends Readonly<Record<JobState, number>>, QueueSettings {
  readonly key: string;
  readonly schedules: number;
  /** For how long the first job has been waiting; null if none waits. */
  readonly oldestAgeMs: number | null;
  /** Completed jobs and failed attempts, in the life of the queue. Absent before state format 7. */
  readonly completed?: number;
  readonly failed?: number;
  /** The number of workers that recently asked for jobs, if known. */
  readonly workers?: number;
  /** The number of active jobs with `needsRoom`. Absent if there are none. */
  readonly needRoom?: number;
  /** Set if recent attempts mostly fail and the queue still has jobs to run. */
  readonly failing?: boolean;
}

export interface WorkerInfo {
  /** Empty if it has given none. */
  readonly name: string;
  /** The jobs that it can run at a time, and its free slots, if it has reported them. */
  readonly concurrency?: number;
  readonly slots?: number;
}

export interface QueueMinute {
  /** Its start. */
  readonly at: number;
  readonly completed: number;
  readonly failed: number;
}

export interface QueueActivity {
  readonly workers: readonly WorkerInfo[];
  /** Each of the last `ACTIVITY_MINUTES`, ending with the current one. */
  readonly minutes: readonly QueueMinute[];
}

/** What one worker, or one caller that awaits results, wants to know about a queue. */
export interface PolledQueue {
  readonly key: string;
  /** The jobs that it would take now. Default: 0. */
  readonly slots?: number;
  /** With a name, it is listed among the workers of the queue. */
  readonly worker?: string;
  readonly concurrency?: number;
  /** The jobs that it runs. */
  readonly claims?: readonly ClaimOfJob[];
  /** The ids of the jobs whose ends it awaits. */
  readonly results?: readonly string[];
}

export interface PollRequest {
  /** A random name. A later poll with that name ends this one, so that no connection is closed. */
  readonly poller?: string;
  readonly queues: readonly PolledQueue[];
}

export interface QueueUpdate {
  /** The position in `queues` of the request. */
  readonly index: number;
  /** Its share of the jobs that can be claimed: the `limit` for its next claim. */
  readonly ready?: number;
  /** Those of `claims` that have ended, as by a cancel. */
  readonly lost?: readonly ClaimOfJob[];
  /** Those of `results` that are completed, cancelled, dead or missing. */
  readonly ended?: readonly string[];
  /** The client may not read this queue. */
  readonly forbidden?: boolean;
}

export interface PollResponse {
  /** Empty if `waitMs` has passed, or if a later poll has ended this one. */
  readonly updates: readonly QueueUpdate[];
}

export interface QueuesResponse {
  readonly queues: readonly QueueStats[];
  readonly cursor: string | null;
}

interface JobTimes {
  /** The time until a delayed job is due, or until the claim of an active one ends. */
  readonly ttlMs?: number;
  /** When a delayed job is due, and the messages that wake it. */
  readonly runAt?: number;
  readonly wakeOn?: readonly string[];
}

export type JobInfo = JobFacts &
  JobTimes &
  Value & {
    readonly state: JobStatus;
    readonly finishedAt?: number;
    /** For a dead job: the revision at which it died. */
    readonly revision?: string;
  };

export interface FailedAttempt {
  readonly attempt: number;
  readonly worker?: string;
  readonly startedAt?: number;
  readonly failedAt: number;
  readonly error?: string;
  readonly stack?: string;
}

/** A job that has ended has its value and its result only with `keepResultMs`. */
export interface JobDetails extends JobFacts, JobTimes, ValueFields, ResultFields {
  readonly state: JobStatus;
  /** When it was completed or cancelled. */
  readonly finishedAt?: number;
  /** A full quota had no room for its result. */
  readonly resultDropped?: boolean;
  /** The latest ones, up to `JOB_FAILURES_MAX`, the oldest first. */
  readonly failures: readonly FailedAttempt[];
}

/** A step, or a message that was sent to the job. The two may have the same name. */
export interface StepInfo extends ValueFields {
  readonly name: string;
  readonly kind: StepKind | 'message';
  /** Counts the steps and messages in the order of their first writes. */
  readonly number?: number;
  /** Counts the outcomes in the order in which the handler gets them. */
  readonly position?: number;
  /** `late`: the message came after the end of its wait. `reset`: see `resetSteps`. */
  readonly mark?: StepMark | 'late' | 'reset';
  /** For a message: the numbers of the waits whose time was up when it came. */
  readonly after?: readonly number[];
  readonly holdMs?: number;
  readonly failedAttempts?: number;
  /** This `receive` is a call of that job. */
  readonly child?: JobRef;
  /** How the child has ended. The value is its result or error. In a journal, it is a message. */
  readonly end?: ChildEnd;
  /** That failure came before a retry of this job, so the call is to be repeated. */
  readonly void?: boolean;
  readonly error?: string;
  /** The time until its wait ends. */
  readonly ttlMs?: number;
  /** The attempt that has written the step. */
  readonly attempt?: number;
  readonly startedAt: number;
  /** Absent while it is pending. */
  readonly finishedAt?: number;
  readonly until?: number;
}

export interface StepsResponse {
  /** In the order of their first writes. */
  readonly steps: readonly StepInfo[];
  readonly cursor: string | null;
  /** With `journal`: further records are there already. */
  readonly more?: boolean;
}

export interface JobsResponse {
  readonly jobs: readonly JobInfo[];
  readonly cursor: string | null;
}

/** What missed times give: one job for the latest of them, or none. */
export type MissedPolicy = 'once' | 'skip';

/** With `skip`, a time gets no job while the schedule's last job is waiting, delayed or active. */
export type OverlapPolicy = 'allow' | 'skip';

export interface ScheduleRequest extends ValueFields, RetryOptions, RunOptions {
  readonly key: string;
  readonly name: string;
  readonly cron: string;
  readonly timeZone?: string;
  readonly missed?: MissedPolicy;
  readonly overlap?: OverlapPolicy;
}

export interface Schedule {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly missed: MissedPolicy;
  /** Absent for `allow`. */
  readonly overlap?: OverlapPolicy;
  /** The next due time; null if there is none. */
  readonly nextAt: number | null;
  /** The due time of its latest job. */
  readonly lastAt?: number;
  /** Why the schedule has no next run. */
  readonly error?: string;
}

export interface SchedulesResponse {
  readonly schedules: readonly Schedule[];
  readonly cursor: string | null;
}

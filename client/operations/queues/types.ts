/** The public types of queues. */

import type { Codec } from '../../codec.js';
import type { KVError } from '../../errors.js';
import type { CallOptions, Duration, ReadOptions } from '../../options.js';
import type { Watch } from '../../types.js';
import type { JobHandler, Worker, WorkOptions } from './worker/types.js';
import type { RunOptions, JobOptions, EnqueuedJob, SendResult } from '../../job-types.js';

/** All but the codecs are defaults for the jobs that this object enqueues or schedules. */
export interface QueueOptions<J, I = never, R = unknown> extends RunOptions {
  /** The codec of the jobs' values. Default: that of the client. */
  codec?: Codec<J, I> | undefined;
  /**
   * The codec of what the handlers return. Default: JSON, of the type `unknown`; a result that is
   * not JSON is then read as a string, or as bytes if it is not UTF-8.
   */
  resultCodec?: Codec<R> | undefined;
  /** How long the `id` of a completed job still prevents doubles; may be 0. Default: one day. */
  keepIdMs?: Duration | undefined;
}

export interface EnqueueOptions extends JobOptions, CallOptions {}

/**
 * `waiting`: it is due. `delayed`: it is not due yet, pauses after a failure, sleeps, or waits for
 * a message. `active`: a worker has claimed it. `dead`: its last attempt has failed.
 */
export type JobState = 'waiting' | 'delayed' | 'active' | 'dead';

/** A job in a listing. */
export interface StoredJob<J = string> {
  readonly id: string;
  readonly state: JobState;
  readonly value: J;
  /** The number of attempts so far. */
  readonly attempt: number;
  readonly maxAttempts: number;
  readonly enqueuedAt: Date;
  /** The time until a delayed job is due, or until the claim of an active one ends. */
  readonly ttlMs?: number;
  /** Why its last attempt failed. */
  readonly error?: string;
  readonly failedAt?: Date;
  /** The name of the schedule that has made the job. */
  readonly schedule?: string;
  /** The time for which that schedule has made it. */
  readonly dueAt?: Date;
  readonly group?: string;
  readonly priority?: number;
  readonly runTimeoutMs?: number;
  readonly keepResultMs?: number;
  readonly keepDeadMs?: number;
  /** When a delayed job is due. */
  readonly runAt?: Date;
  /** The names of the messages for which a delayed job waits. */
  readonly wakeOn?: readonly string[];
  /** When it was last claimed. */
  readonly startedAt?: Date;
  /** The name of the worker that has last claimed it. */
  readonly worker?: string;
  /** What its handler has last passed to `job.progress`. */
  readonly progress?: unknown;
  /** The number of its steps and messages, if it has any. */
  readonly steps?: number;
  /** The job that has called it, with the name of that call. */
  readonly parent?: JobRef & { readonly name: string };
  /** The number of its children, if it has any. `steps` lists them. */
  readonly children?: number;
  /** Its last claim ran out. */
  readonly wasLost?: boolean;
  /** Two of its claims ran out, so it may crash its workers. It runs beside no other suspect. */
  readonly suspect?: boolean;
  /**
   * It is active, and waits for room in the store or in a quota, to store a step. It is also set
   * while a limit holds the result of a run for longer than `runTimeoutMs`.
   */
  readonly needsRoom?: boolean;
  /** The trace of the call that has enqueued it. */
  readonly traceparent?: string;
}

/** A job in any queue. */
export interface JobRef {
  /** The key of its queue, with the whole namespace, such as `shop/queues/mail/`. */
  readonly key: string;
  readonly id: string;
}

/** A job in a listing of those that have ended. `get` also has its result. */
export interface EndedJob<J = string> extends Omit<StoredJob<J>, 'state'> {
  readonly state: 'completed' | 'cancelled';
  readonly finishedAt: Date;
}

/** The end of a job. A dead job has another one if it is retried, cancelled or removed. */
export interface JobEvent {
  readonly id: string;
  readonly state: 'completed' | 'cancelled' | 'dead' | 'removed';
  /** Why it is dead. */
  readonly error?: string;
  /** Pass it as `after`, to go on with the next event. */
  readonly cursor: string;
}

/** `timeoutMs` limits only the start. */
export interface JobEventOptions extends CallOptions {
  /** The `cursor` of the last event that was handled. Default: the events begin now. */
  after?: string | undefined;
}

export interface RetryJobOptions extends CallOptions {
  /** Up to 16 failed steps that run again, even if the job has reacted to their errors. */
  resetSteps?: readonly string[] | undefined;
}

export interface DrainOptions extends CallOptions {
  /** Also delete the delayed jobs, among them those that sleep between steps. Default: false. */
  delayed?: boolean | undefined;
}

/** A job as `get` returns it. */
export interface JobDetails<J = string, R = unknown> extends Omit<StoredJob<J>, 'state' | 'value'> {
  readonly state: JobState | 'completed' | 'cancelled';
  /** After the job's end, it is kept only with `keepResultMs`. */
  readonly value?: J;
  /** What its handler has returned, if the job has `keepResultMs`. */
  readonly result?: R;
  /** The store or a quota had no room for its result. */
  readonly resultDropped?: boolean;
  /** When it was completed or cancelled. */
  readonly finishedAt?: Date;
  /** Its latest failed attempts, the oldest first. */
  readonly failures: readonly JobFailure[];
}

/** A failed attempt. */
export interface JobFailure {
  readonly attempt: number;
  readonly worker?: string;
  readonly startedAt?: Date;
  readonly failedAt: Date;
  /** The messages of the error and of its causes. */
  readonly error?: string;
  /** Their names, codes and stacks. */
  readonly stack?: string;
}

/** A step of a job, or a message that was sent to it. */
export interface JobStep {
  readonly name: string;
  readonly kind: 'step' | 'sleep' | 'receive' | 'message';
  /** Its result. An unfinished step has the error that its handler has caught. */
  readonly value: unknown;
  readonly attempt?: number;
  readonly startedAt: Date;
  /** Absent while it waits, or if it has failed. */
  readonly finishedAt?: Date;
  /** The place of its outcome in the order in which the handler gets them, from 0. */
  readonly position?: number;
  /** While it pauses between attempts of its own: how many have failed, and why the last did. */
  readonly failedAttempts?: number;
  readonly error?: string;
  /** This `receive` is the `job.call` of that child. */
  readonly child?: JobRef;
  /** How the child has ended. `dropped`: there was no room for its result. */
  readonly end?: 'completed' | 'dead' | 'cancelled' | 'removed' | 'dropped';
  /** When its wait ends. */
  readonly until?: Date;
}

/** Limits for all workers together. One that is left out stays as it is, and null removes it. */
export interface QueueLimits {
  /** The most jobs that are active at a time. */
  concurrency?: number | null | undefined;
  /** At most `max` jobs start in any span of `perMs`. */
  rate?: { max: number; perMs: Duration } | null | undefined;
}

/** What `configure` and `pause` have set. */
export interface QueueSettings {
  readonly concurrency?: number;
  readonly rate?: { readonly max: number; readonly perMs: number };
  readonly paused?: boolean;
}

/** Who works on a queue, and how much gets done. */
export interface QueueActivity {
  /** Those that have lately asked for jobs. `slots` is how many more each would take. */
  readonly workers: readonly {
    readonly name: string;
    readonly concurrency?: number;
    readonly slots?: number;
  }[];
  /** The completed jobs and failed attempts of each minute of the last hour. */
  readonly minutes: readonly { readonly at: Date; readonly completed: number; readonly failed: number }[];
}

export type QueueReadOptions = Omit<ReadOptions, 'revision'>;

export interface JobListOptions extends Omit<ReadOptions, 'revision'> {
  /**
   * Called for a value that the codec can't decode; the listing leaves it out, and goes on.
   * Default: the listing rejects with the error.
   */
  onDecodeError?: ((error: KVError, id: string) => void) | undefined;
}

/** The numbers of a queue's jobs in each state, and of its schedules. */
export interface QueueStats extends QueueSettings {
  readonly waiting: number;
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  readonly schedules: number;
  /** How long the first waiting job has been waiting; null if none waits. */
  readonly oldestAgeMs: number | null;
  /** The completed jobs in the life of the queue. */
  readonly completed?: number;
  /** The failed attempts in the life of the queue. */
  readonly failed?: number;
  /** The workers that have lately asked for jobs; absent if that is not known. */
  readonly workers?: number;
  /** The active jobs that have `needsRoom`; absent if none does. */
  readonly needRoom?: number;
  /** Most of its latest attempts have failed, and it has jobs left to run. Absent if false. */
  readonly failing?: boolean;
}

/** A queue in a listing. */
export interface QueueSummary extends QueueStats {
  readonly name: string;
  /** The prefix of its namespace; empty if it belongs to the client that lists it. */
  readonly namespace: string;
}

export interface ScheduleOptions extends RunOptions, CallOptions {
  /** The name of a time zone, such as `Europe/Berlin`. Default: `UTC`. */
  timeZone?: string | undefined;
  /**
   * What becomes of due times that passed more than a minute ago without a job, because the cluster
   * was down. `once`: the latest of them gets a job. `skip`: none does. Default: `once`.
   */
  missed?: 'once' | 'skip' | undefined;
  /** With `skip`, a time gets no job while the last one is not done. Default: `allow`. */
  overlap?: 'allow' | 'skip' | undefined;
}

export interface Schedule {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly missed: 'once' | 'skip';
  /** Absent for `allow`. */
  readonly overlap?: 'allow' | 'skip';
  /** Null if no further time is due. */
  readonly nextAt: Date | null;
  /** The latest time that has got a job. */
  readonly lastAt?: Date;
  /** Why it has no next time. */
  readonly error?: string;
}

/**
 * A queue of jobs. It needs no creation, and its keys start with `queues/NAME/`.
 *
 * @typeParam J the type of the jobs' values.
 * @typeParam V the type of the values of the client that it came from.
 * @typeParam I what `enqueue` accepts besides `J`, such as the input of a schema.
 * @typeParam R the type of the jobs' results.
 */
export interface Queue<J = string, V = string, I = never, R = unknown> {
  readonly name: string;
  /**
   * Adds a job. Resolves once it is durable on a majority of the nodes. Concurrent calls share
   * requests and keep their order. To add a job together with other writes, use `Atomic.enqueue`.
   */
  enqueue(value: J | I, options?: EnqueueOptions): Promise<EnqueuedJob>;
  /**
   * Starts a worker, which claims jobs in their order and calls the handler for each.
   *
   * @throws {InvalidArgumentError} names the invalid option.
   */
  work(handler: JobHandler<J, V, R>, options?: WorkOptions): Worker;
  /** Reads a job. Resolves with undefined if there is none, or if it has ended and is not kept. */
  get(id: string, options?: QueueReadOptions): Promise<JobDetails<J, R> | undefined>;
  /**
   * Waits until a job with `keepResultMs` is completed, and resolves with what its handler has
   * returned. Only a `timeoutMs` of this call limits the wait.
   *
   * @throws {KVError} with the code `job-dead`, `job-cancelled` or `job-not-found`.
   */
  result(id: string, options?: CallOptions): Promise<R>;
  /** Reads the steps and messages of a job, in the order in which they were stored. */
  steps(id: string, options?: QueueReadOptions): Promise<JobStep[]>;
  /**
   * Sends a job a message for `job.receive`, as JSON. The job keeps the first one of each name,
   * even if it does not wait for it yet. Without a value, it receives null.
   */
  send(id: string, name: string, value?: unknown, options?: CallOptions): Promise<SendResult>;
  /**
   * Ends a job in any state. If it runs, its `signal` is aborted, and it can commit nothing more.
   * Resolves with false if there is no such job, or if it has ended.
   */
  cancel(id: string, options?: CallOptions): Promise<boolean>;
  /** Sets limits that the cluster keeps for all workers together. */
  configure(limits: QueueLimits, options?: CallOptions): Promise<QueueSettings>;
  /** Lets no worker claim a job until `resume`. Running jobs go on, and new ones are accepted. */
  pause(options?: CallOptions): Promise<void>;
  /** Ends a pause. */
  resume(options?: CallOptions): Promise<void>;
  /** Lists the workers, and counts the completed and failed jobs by the minute. */
  activity(options?: QueueReadOptions): Promise<QueueActivity>;
  /** Counts the jobs. */
  stats(options?: QueueReadOptions): Promise<QueueStats>;
  /** Lists the jobs that have ended within their `keepResultMs`, the latest first. */
  jobs(state: EndedJob['state'], options?: JobListOptions): AsyncIterableIterator<EndedJob<J>>;
  /** Lists the jobs in a state, page by page: waiting ones in order, delayed ones by time. */
  jobs(state: JobState, options?: JobListOptions): AsyncIterableIterator<StoredJob<J>>;
  /**
   * Yields the ends of jobs in their order, without a gap through a failover. Without `after`, it
   * begins now, as a watch does.
   *
   * @throws {KVError} with the code `revision-compacted`, if the history no longer reaches `after`.
   */
  events(options?: JobEventOptions): Watch<JobEvent>;
  /** Deletes the waiting jobs, page by page, and resolves with their number. All else stays. */
  drain(options?: DrainOptions): Promise<number>;
  /**
   * Moves a dead or delayed job to the end of the queue. A dead one starts at its first attempt
   * again. Resolves with false if there is no such job.
   */
  retry(id: string, options?: RetryJobOptions): Promise<boolean>;
  /** Deletes a job that is not active, and frees its id. Resolves with false if there is none. */
  remove(id: string, options?: CallOptions): Promise<boolean>;
  /** Retries all dead jobs, in the order of their enqueues, and resolves with their number. */
  retryDead(options?: CallOptions): Promise<number>;
  /** Deletes all dead jobs, page by page, and resolves with their number. */
  removeDead(options?: CallOptions): Promise<number>;
  /**
   * Creates or replaces a schedule, which adds one job with this value for each due time. Every
   * instance of an application may call it at its start.
   *
   * @param cron five fields, from the minute to the day of the week; or six, with seconds first.
   * An interval is written as `@every 90s`.
   */
  schedule(name: string, cron: string, value: J | I, options?: ScheduleOptions): Promise<Schedule>;
  /** Deletes a schedule, but not the jobs that it has made. Resolves with true if it existed. */
  unschedule(name: string, options?: CallOptions): Promise<boolean>;
  /** Lists the schedules by their names. */
  schedules(options?: QueueReadOptions): AsyncIterableIterator<Schedule>;
  /** Deletes the queue with all its jobs and schedules. Workers lose the jobs that they run. */
  delete(options?: CallOptions): Promise<void>;
}

/** The public types of jobs that transactions share with queues (`operations/queues/types.ts`). */

import type { Duration } from './options.js';

/** How often a job is attempted, and how long it waits after a failure. */
export interface AttemptOptions {
  /** A job is dead once this many attempts have failed. Default: 10. */
  maxAttempts?: number | undefined;
  /** The delay after the first failed attempt. It doubles after each failure. Default: 1 s. */
  backoffMs?: Duration | undefined;
  /** The maximum delay between attempts. Default: one hour, or `backoffMs` if longer. */
  backoffMaxMs?: Duration | undefined;
}

/** Controls when a job runs, how long it may take, and what is retained afterwards. */
export interface RunOptions extends AttemptOptions {
  /** Jobs in the same group run one at a time and in order, even across retries. */
  group?: string | undefined;
  /** Jobs with a higher number are claimed first. It may be negative. Default: 0. */
  priority?: number | undefined;
  /** If a handler runs longer, the attempt fails and its slot is freed. Default: no limit. */
  runTimeoutMs?: Duration | undefined;
  /** How long a finished job and its result stay available to `get` and `result`. Default: 0. */
  keepResultMs?: Duration | undefined;
  /** How long a dead job is retained. Default: until it is retried or removed. */
  keepDeadMs?: Duration | undefined;
}

export interface JobOptions extends RunOptions {
  /**
   * Prevents duplicates: no job is added while one with this id exists, even a dead one, or for
   * `keepIdMs` after its completion. Must be 1 to 200 characters. Default: a new id.
   */
  id?: string | undefined;
  /**
   * Replaces the job with the same `id`. If that job is running, the new one runs after it. Use it
   * to debounce, or to move a reminder. Default: false.
   */
  replace?: boolean | undefined;
  /**
   * An alternative to `id`: no job is added while the latest job with this `key` is waiting,
   * delayed or active. With `keepLast`, that job gets the new value or, if it has already started,
   * one more job runs after it. The key is also the default `group`.
   */
  dedupe?: { key: string; keepLast?: boolean | undefined } | undefined;
  /** How long the job is delayed before it joins the queue. Negative means now. Default: 0. */
  delayMs?: Duration | undefined;
  /** Delays the job until this date. An alternative to `delayMs`. A past date means now. */
  runAt?: Date | number | undefined;
  /** How long `id` prevents duplicates after the job completes. Default: one day. */
  keepIdMs?: Duration | undefined;
}

export interface EnqueuedJob {
  readonly id: string;
  /** True if the id was taken, so that no job was added. */
  readonly duplicate: boolean;
  /** True if the job replaced another, or will once that has run. */
  readonly replaced?: boolean;
}

/**
 * `duplicate`: the job already has a message with that name, which it keeps. `missing`: there is no
 * such job, or it has ended.
 */
export type SendResult = 'sent' | 'duplicate' | 'missing';

/** A queue from `kv.queue`, in any namespace, that accepts job values of type `J`. */
export interface QueueFor<J> {
  readonly enqueue: (value: J) => Promise<EnqueuedJob>;
}

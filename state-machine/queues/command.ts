/** The commands on queues, and their results. Their `key` is that of the queue (`layout.ts`). */

import type {
  EnqueuedJob,
  NewStep,
  RetryOptions,
  RunOptions,
  SentMessage,
  SettledJob,
  Snooze,
  StoredStep,
  Suspend,
  Dedupe,
} from '../../api/types/queues.js';
import type { SessionTag } from '../kv/layout/session-rows.js';
import type { OpOutcome } from '../kv/operations/operation.js';

/** A new job. It has all its options, so that a later release may change their defaults. */
export interface JobInput extends Required<RetryOptions>, RunOptions {
  readonly value: Uint8Array;
  readonly id?: string;
  readonly delayMs: number;
  /** In place of the delay: the time of day at which it joins the queue. */
  readonly runAt?: number;
  readonly keepIdMs: number;
  readonly schedule?: string;
  readonly dueAt?: number;
  readonly replace?: boolean;
  /** Only without an `id`. */
  readonly dedupe?: Dedupe;
  readonly lifo?: boolean;
  /** See `JobRecord.rank`. */
  readonly rank?: number;
  readonly traceparent?: string;
}

export interface EnqueueCommand {
  readonly op: 'enqueue';
  readonly key: string;
  readonly jobs: readonly JobInput[];
  readonly session?: SessionTag;
}

export interface ClaimCommand {
  readonly op: 'claim';
  readonly key: string;
  readonly limit: number;
  /** The claims end after this much log time, unless they are extended. */
  readonly ttlMs: number;
  readonly worker?: string;
  /** The worker runs other jobs, so the claim stops at a suspect. */
  readonly busy?: boolean;
  /** With `busy`: the claim passes over suspects, and takes the jobs behind them. */
  readonly passSuspects?: boolean;
  readonly session?: SessionTag;
}

/** Names a claim. It holds while the job is active, and was claimed at the revision `claim`. */
export interface ClaimRef {
  readonly id: string;
  readonly claim: number;
}

export interface Failure {
  readonly error?: string;
  readonly stack?: string;
  /** In place of the backoff. */
  readonly delayMs?: number;
  readonly isFinal?: boolean;
  /** Pending steps that lose their values. */
  readonly resetSteps?: readonly string[];
}

export interface Completion extends ClaimRef {
  /** Kept only if the job has `keepResultMs`. */
  readonly result?: Uint8Array;
}

export type JobAction =
  | (Completion & { readonly action: 'complete' })
  | (ClaimRef & { readonly action: 'extend'; readonly ttlMs: number })
  | (ClaimRef & Failure & { readonly action: 'fail' })
  | (ClaimRef & { readonly action: 'release' })
  | (ClaimRef & { readonly action: 'await-room' })
  | (ClaimRef & { readonly action: 'progress'; readonly progress: string })
  | (ClaimRef & Snooze & { readonly action: 'snooze' })
  | (ClaimRef & Suspend & { readonly action: 'suspend' })
  | (ClaimRef & { readonly action: 'wake'; readonly holdMs: number })
  | { readonly action: 'cancel'; readonly id: string }
  | { readonly action: 'retry'; readonly id: string; readonly resetSteps?: readonly string[] }
  | { readonly action: 'remove'; readonly id: string };

/** The actions are independent: one whose claim has ended fails alone. */
export interface SettleCommand {
  readonly op: 'settle';
  readonly key: string;
  readonly jobs: readonly JobAction[];
  /** Set by the leader at `limits.dataBytes`, which the state does not know: nothing may grow. */
  readonly isFull?: boolean;
  readonly session?: SessionTag;
}

/** Removes the next waiting jobs. Its result names them, and none once the queue is drained. */
export interface DrainCommand {
  readonly op: 'drain';
  readonly queue: string;
  readonly delayed?: boolean;
  readonly session?: SessionTag;
}

export type EnqueueOp = JobInput & { readonly op: 'enqueue'; readonly key: string };
/** If its claim has ended, its whole transaction fails. */
export type CompleteOp = Completion & { readonly op: 'complete'; readonly key: string };

/** Its transaction fails if the claim has ended, or if the step has finished before. */
export interface StepOp extends ClaimRef, Omit<NewStep, 'value' | 'valueBase64'> {
  readonly op: 'step';
  readonly key: string;
  readonly value?: Uint8Array;
}

export interface ChildInput extends Omit<JobInput, 'id' | 'replace' | 'dedupe'> {
  readonly key: string;
}

/** Calls a child. Its transaction fails for the same reasons as that of a step. */
export interface CallOp extends ClaimRef, Pick<NewStep, 'name' | 'holdMs'> {
  readonly op: 'call';
  readonly key: string;
  readonly child: ChildInput;
}

export interface SendOp {
  readonly op: 'send';
  readonly key: string;
  readonly id: string;
  readonly name: string;
  readonly value?: Uint8Array;
}

export interface CancelOp {
  readonly op: 'cancel';
  readonly key: string;
  readonly id: string;
}

export type JobOp = EnqueueOp | CompleteOp | StepOp | SendOp | CancelOp | CallOp;

/** See `children/tasks.ts`. */
export interface FollowLinksCommand {
  readonly op: 'follow-links';
}

/** Converts the next jobs that the queue has in the layout of state format 6. */
export interface ConvertJobsCommand {
  readonly op: 'convert-jobs';
  readonly key: string;
}

export type JobOpResult =
  | (EnqueuedJob & { readonly status: 'enqueued' })
  | { readonly status: 'completed'; readonly id: string }
  | (Omit<StoredStep, 'state'> & { readonly status: 'stored' })
  | (SentMessage & { readonly status: 'sent' })
  | { readonly status: 'cancelled'; readonly id: string; readonly state: 'cancelled' | 'missing' };

export interface EnqueueResult {
  readonly status: 'enqueued';
  readonly revision: number;
  readonly jobs: readonly EnqueuedJob[];
}

export interface ClaimResult {
  readonly status: 'claimed';
  /** This revision is also the `claim` of each job. */
  readonly revision: number;
  readonly more: boolean;
  /** `record` is an encoded `JobRecord`. */
  readonly jobs: readonly { readonly record: Buffer; readonly value: Buffer }[];
}

export interface SettleResult {
  readonly status: 'settled';
  readonly revision: number;
  readonly jobs: readonly SettledJob[];
}

/** A transaction completes a job whose claim has ended; nothing changed. */
export interface JobLost {
  readonly status: 'job-lost';
  readonly id: string;
}

/** A job has no room for a further step or message; nothing changed. */
export interface JobFull {
  readonly status: 'job-full';
  readonly id: string;
}

/** A set would replace a job by a value that is not its record; nothing changed. */
export interface NotAJob {
  readonly status: 'not-a-job';
  readonly id: string;
}

export type JobRefusal = JobLost | JobFull | NotAJob;

/** What an operation has done, which may have been one on a job. */
export interface JobOutcome extends OpOutcome {
  readonly job?: JobOpResult;
}

/** The commands that are no list of operations. */
export type QueueCommand =
  | ClaimCommand
  | SettleCommand
  | DrainCommand
  | ConvertJobsCommand
  | FollowLinksCommand;

/** Errors with the codes and messages of BullMQ, since applications compare both. */

import { ConnectionClosedError, ErrorCode, UnrecoverableError } from 'bullmq';
import type { KVError } from '../../errors.js';

const withCode = (code: ErrorCode, message: string): Error => Object.assign(new Error(message), { code });

export const errors = {
  missingJob: (id: string, command: string) =>
    withCode(ErrorCode.JobNotExist, `Missing key for job ${id}. ${command}`),
  missingLock: (id: string, command: string) =>
    withCode(ErrorCode.JobLockNotExist, `Missing lock for job ${id}. ${command}`),
  foreignLock: (id: string, command: string) =>
    withCode(ErrorCode.JobLockMismatch, `Lock mismatch for job ${id}. Cmd ${command} from active`),
  wrongState: (id: string, state: string, command: string) =>
    withCode(ErrorCode.JobNotInState, `Job ${id} is not in the ${state} state. ${command}`),
  pendingChildren: (id: string) =>
    withCode(ErrorCode.JobPendingChildren, `Job ${id} has pending dependencies. moveToFinished`),
  failedChildren: (id: string, command: string) =>
    Object.assign(
      new UnrecoverableError(
        `Cannot complete job ${id} because it has at least one failed child. ${command}`,
      ),
      { code: ErrorCode.JobHasFailedChildren },
    ),
  /** Unrecoverable, since another attempt would only repeat the handler's side effects. */
  largeResult: (id: string) =>
    Object.assign(
      new UnrecoverableError(
        `the result of job ${id} is too large for one request; store it elsewhere and return a reference`,
      ),
      { code: 'too-large' },
    ),
  missingParent: (key: string, command: string) =>
    withCode(ErrorCode.ParentJobNotExist, `Missing key for parent job ${key}. ${command}`),
  otherParent: (key: string) =>
    withCode(ErrorCode.ParentJobCannotBeReplaced, `The parent job ${key} cannot be replaced. addJob`),
  scheduledJob: (id: string) =>
    withCode(
      ErrorCode.JobBelongsToJobScheduler,
      `Job ${id} belongs to a job scheduler and cannot be removed directly. removeJob`,
    ),
  takenIteration: () =>
    withCode(
      ErrorCode.SchedulerJobIdCollision,
      'Cannot create job scheduler iteration - job ID already exists. addJobScheduler',
    ),
  takenSlots: () =>
    withCode(
      ErrorCode.SchedulerJobSlotsBusy,
      'Cannot create job scheduler iteration - current and next time slots already have jobs. addJobScheduler',
    ),
  unsupported: (what: string, remedy: string) =>
    new Error(`quorumkv/bullmq does not support ${what}; ${remedy}`),
};

/** Avoids `instanceof`, since the error may come from another copy of the SDK. */
export function isConnectionError(error: unknown): boolean {
  const { retryable, outcome } = error as Partial<KVError>;
  return retryable === true || outcome === 'unknown';
}

export const hasCode = (error: unknown, code: KVError['code']): boolean =>
  (error as Partial<KVError>).code === code;

/**
 * BullMQ's worker retries a call only after a connection error. After any other error, it would
 * fail a job whose handler succeeded, or stop a job scheduler. A framework's own copy of BullMQ
 * doesn't recognize this error class, but does recognize the code.
 */
export function translateError(error: unknown): Error {
  if (!isConnectionError(error)) return error as Error;
  return Object.assign(new ConnectionClosedError((error as Error).message, error), { code: 'ECONNREFUSED' });
}

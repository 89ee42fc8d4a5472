/** Calls the function of a step, and commits its writes together with its result. */

import { JOB_DEFAULTS } from '../../../../api/queues.js';
import type { NewStep, RetryOptions } from '../../../../api/types/queues.js';
import { createError, invalidArgument } from '../../../errors.js';
import { createAsyncContext } from '../../../platform.js';
import type { CommitResult } from '../../../types.js';
import { createAtomic, type SendCommit } from '../../transaction.js';
import { stringifyResult } from '../results.js';
import { isUnrecoverable } from '../unrecoverable-error.js';
import type { Claim } from './claim.js';
import type { StepContext } from './types.js';

type Commit<T> = (send: SendCommit, result: T) => Promise<CommitResult>;

export interface StepBody {
  readonly run: (commit: Commit<unknown>, attempt: number) => Promise<unknown>;
  /** Restores the asynchronous context of the call. */
  readonly enter: <R>(task: () => R) => R;
  /** Set if it has attempts of its own. */
  readonly retry?: RetryOptions | undefined;
}

/** `name` is undefined once the step has ended. */
type Scope = { readonly claim: Claim; name: string | undefined };

const context = createAsyncContext<Scope>();
let openCount = 0;
let onStack: Scope | undefined;

/** The step whose function makes the present call. On the web, only up to its first await. */
export function findEnclosingStep(claim: Claim): string | undefined {
  const scope = onStack ?? context?.getStore();
  return scope?.claim === claim ? scope.name : undefined;
}

export async function runStep(
  claim: Claim,
  name: string,
  body: StepBody,
  attempt: number,
  commit: Commit<NewStep>,
): Promise<void> {
  claim.checkHeld();
  const startedAt = claim.now;
  const finish: Commit<unknown> = (send, result) => {
    claim.checkMayFinish();
    const value = stringifyResult(`the result of the step ${JSON.stringify(name)}`, result);
    return commit(send, { name, durationMs: claim.now - startedAt, ...(value !== undefined && { value }) });
  };
  const scope: Scope = (onStack = { claim, name });
  openCount += 1;
  const run = () => body.run(finish, attempt);
  const ended = body.enter(() => context?.run(scope, run) ?? run());
  onStack = undefined;
  await ended.finally(() => {
    scope.name = undefined;
    // Before Node.js 24, an enabled context slows down every promise of the process.
    if ((openCount -= 1) === 0) context?.disable();
  });
}

export function withAtomic(
  claim: Claim,
  name: string,
  run: (step: StepContext<unknown>) => unknown,
): StepBody['run'] {
  const what = `the step ${JSON.stringify(name)}`;
  return async (commit, attempt) => {
    let returned: { readonly value: unknown } | undefined = undefined;
    const atomic = createAtomic(claim.queue.namespace, {
      onWrite() {
        if (returned !== undefined)
          throw invalidArgument(
            'atomic',
            `${what} has already returned; await all of its work before it returns`,
          );
      },
      commit(send): Promise<CommitResult> {
        if (returned !== undefined)
          return commit(send, returned.value === atomic ? undefined : returned.value);
        throw invalidArgument('atomic', `${what} commits its writes when it returns; don't call commit()`);
      },
    });
    returned = { value: await run({ key: `${claim.key}/${name}`, atomic, attempt }) };
    const result = await atomic.commit();
    if (result.ok) return;
    const keys = result.failed.map((key) => JSON.stringify(key)).join(', ');
    throw createError({ code: 'check-failed', message: `the check on ${keys} failed in ${what}` });
  };
}

/** Undefined if the step has no further attempt of its own. */
export function calculateBackoff(
  retry: RetryOptions | undefined,
  failed: number,
  error: unknown,
): number | undefined {
  const { maxAttempts, backoffMs } = { ...JOB_DEFAULTS, ...retry };
  if (retry === undefined || failed >= maxAttempts || isUnrecoverable(error)) return undefined;
  const { backoffMaxMs = Math.max(backoffMs, JOB_DEFAULTS.backoffMaxMs) } = retry;
  return Math.min(backoffMs * 2 ** Math.min(failed - 1, 53), backoffMaxMs);
}

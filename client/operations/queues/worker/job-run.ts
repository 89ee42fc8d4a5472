/** One run of a handler: the `job` that it gets, and the result that its end stands for. */

import { TIMER_MS_MAX } from '../../../../api/limits.js';
import { JOB_PROGRESS_LENGTH_MAX } from '../../../../api/queues.js';
import type { Settlement, Snooze } from '../../../../api/types/queues.js';
import { createError, invalidArgument, type KVError } from '../../../errors.js';
import { toBase64 } from '../../../platform.js';
import { checkFunction, checkOptions } from '../../../settings.js';
import type { Atomic, CommitResult } from '../../../types.js';
import { bytesOf, checkDate, decodeValue, encodeValue } from '../../encoding.js';
import { createAtomic } from '../../transaction.js';
import { checkDelay, checkResultSize, stringifyJson } from '../encoding.js';
import { fetchJob } from '../lookup.js';
import type { Claim } from './claim.js';
import { isUnrecoverable } from './failure.js';
import { never } from './step-promise.js';
import { Steps } from './steps.js';
import type { Job, Snoozed } from './types.js';

const SNOOZED: Snoozed = Object.freeze({ snoozed: true });
const GRACES_MAX = 1000;
const GRACE_MS_MIN = 20;

export interface RunHost {
  readonly handler: (job: Job<unknown, unknown>) => unknown;
  /** By the names of some waits: how long the handler may be at work beside them. */
  readonly gracesMs: Map<string, number>;
  /** Called when a transaction that completes the job is sent, and again if it fails. */
  readonly onCommit: (run: JobRun, isCompleting: boolean) => void;
  /** Called once, when the run no longer takes a slot. */
  readonly onEnd: (run: JobRun) => void;
}

export class JobRun {
  readonly claim: Claim;
  /** Resolves when the cluster has the result. Never rejects. */
  readonly ended: Promise<void>;
  readonly #host: RunHost;
  #resolve: ((sent: Promise<void>) => void) | undefined;
  #steps: Steps | undefined;
  /** The handler's commits. It never rejects. */
  #commits: Promise<unknown> | undefined;
  /** Why the job is not completed, once the handler has added a write or called `commit`. */
  #createCommitError: (() => unknown) | undefined;
  #cancelTimeout: (() => void) | undefined;
  readonly #cleanups: (() => unknown)[] = [];

  constructor(host: RunHost, claim: Claim) {
    this.claim = claim;
    this.#host = host;
    this.ended = new Promise((resolve) => (this.#resolve = resolve));
  }

  /** Never rejects. */
  async start(): Promise<void> {
    const { claim } = this;
    const { id, claim: token } = claim.job;
    this.#startTimer();
    let settlement: Settlement;
    try {
      const returned = await this.#host.handler(this.#createJob());
      if (this.#steps !== undefined) await this.#steps.end();
      this.#steps?.checkObserved();
      if (this.#commits !== undefined) await this.#commits;
      if (!claim.hasEnded) claim.checkMayFinish();
      if (!claim.hasEnded && this.#createCommitError !== undefined) throw this.#createCommitError();
      settlement = { action: 'complete', id, claim: token, ...this.#encodeResult(returned) };
    } catch (error) {
      if (this.#steps !== undefined) await this.#steps.end();
      settlement =
        claim.verdict ??
        this.#steps?.createFailure(error) ??
        claim.createFailure(error, isUnrecoverable(error));
    }
    if (this.#steps?.isAtWork === true)
      claim.decide(settlement, createError({ code: 'aborted', message: 'the handler has ended' }));
    void this.#finish(settlement);
  }

  /** The next run finds free what this one has held. Never rejects. */
  async #finish(settlement: Settlement): Promise<void> {
    if (this.#cleanups.length > 0) {
      this.claim.verdict ??= settlement;
      await this.#cleanUp();
    }
    this.#end(settlement);
  }

  async #cleanUp(): Promise<void> {
    while (this.#cleanups.length > 0) {
      try {
        await this.#cleanups.pop()?.();
      } catch (error) {
        this.claim.report(error);
      }
    }
  }

  /** Gives the job back, without using up an attempt, and without waiting for its handler. */
  release(): void {
    this.claim.abort(createError({ code: 'closed', message: 'the worker is closed' }));
    this.#end(this.claim.createRelease());
  }

  #end(settlement: Settlement): void {
    const resolve = this.#resolve;
    if (resolve === undefined) return;
    this.#resolve = undefined;
    this.#cancelTimeout?.();
    resolve(this.claim.end(this.claim.verdict ?? settlement));
    this.#host.onEnd(this);
  }

  #startTimer(): void {
    const { claim } = this;
    const { runTimeoutMs } = claim.job;
    if (runTimeoutMs === undefined || this.#resolve === undefined) return;
    const expire = (): void => {
      const message = `the handler has not ended within its runTimeoutMs of ${runTimeoutMs} ms`;
      const error = createError({ code: 'timeout', message, retryable: true });
      const failure = claim.hasEnded ? claim.createRelease() : claim.createFailure(error);
      claim.decide(failure, error);
      this.#end(failure);
    };
    // A commit that was sent in time decides by itself.
    const onTime = () => void Promise.resolve(this.#commits).then(expire);
    this.#cancelTimeout = claim.queue.namespace.clock.after(
      Math.min(runTimeoutMs, TIMER_MS_MAX),
      onTime,
      true,
    );
  }

  #encodeResult(result: unknown) {
    const { job, queue, hasEnded } = this.claim;
    if (result === undefined || hasEnded || (job.keepResultMs ?? 0) === 0) return undefined;
    const encoded = this.claim.encodeResult(() =>
      checkResultSize(
        'the result of the job',
        encodeValue(queue.resultCodec, result, 'the result of the job'),
      ),
    );
    return typeof encoded === 'string' ? { result: encoded } : { resultBase64: toBase64(encoded) };
  }

  #createJob(): Job<unknown, unknown> {
    const { claim } = this;
    const {
      id,
      attempt,
      maxAttempts,
      enqueuedAt,
      error,
      schedule,
      dueAt,
      group,
      traceparent,
      value,
      valueBase64,
    } = claim.job;
    return {
      id,
      value: decodeValue(claim.queue.codec, id, bytesOf({ value, valueBase64 })),
      attempt,
      maxAttempts,
      enqueuedAt: new Date(enqueuedAt),
      error,
      schedule,
      dueAt: dueAt === undefined ? undefined : new Date(dueAt),
      group,
      traceparent,
      get signal() {
        return claim.signal;
      },
      atomic: (options = {}) => {
        checkOptions('jobAtomic', options);
        return this.#createAtomic(options.result);
      },
      progress: (progress) => claim.setProgress(encodeProgress(progress)),
      defer: (cleanup) => {
        checkFunction('cleanup', cleanup);
        this.#cleanups.push(cleanup);
      },
      snooze: (time) => {
        this.#checkUpgraded();
        this.#steps?.onSnooze();
        const reason = createError({
          code: 'job-lost',
          message: 'the job is snoozed; return from its handler',
        });
        claim.decide(claim.createSnooze(encodeTime(time)), reason);
        return SNOOZED;
      },
      step: (name, run) => this.#openSteps().step(name, run) as Promise<never>,
      sleep: (name, time) => {
        const { runAt: until, delayMs: waitMs = 0 } = encodeTime(time);
        return this.#openSteps().wait(
          name,
          'sleep',
          until === undefined ? { waitMs } : { until },
        ) as Promise<void>;
      },
      receive: (name: string, options: { waitMs?: unknown } = {}) => {
        checkOptions('receive', options);
        const waitMs = options.waitMs === Infinity ? undefined : checkWait('waitMs', options.waitMs);
        return this.#openSteps().wait(
          name,
          'receive',
          waitMs === undefined ? {} : { waitMs },
        ) as Promise<never>;
      },
    };
  }

  #createAtomic(result: unknown): Atomic<unknown> {
    const { claim } = this;
    const op = claim.createOp('complete', this.#encodeResult(result));
    return createAtomic(claim.queue.namespace, {
      onWrite: () => (this.#createCommitError ??= createUncommittedError),
      commit: (send, options = {}) => {
        this.#steps?.reportActivity();
        if (this.#steps?.isSuspended === true) return never();
        if (claim.verdict !== undefined) throw createDecidedError(claim.signal.reason as Error | undefined);
        const { signal = claim.limits.signal, timeoutMs = claim.limits.timeoutMs } = options;
        const commit = claim.track(send(op, { ...options, signal, timeoutMs }), ({ ok }) => ok);
        this.#follow(commit);
        return this.#steps?.track(commit) ?? commit;
      },
    });
  }

  #follow(commit: Promise<CommitResult>): void {
    const fail = (error: unknown): void => {
      this.#createCommitError = () => error;
      this.#host.onCommit(this, false);
    };
    const followed = commit.then(
      (result) => (result.ok ? undefined : fail(createCheckError(result.failed))),
      fail,
    );
    this.#commits = this.#commits === undefined ? followed : Promise.all([this.#commits, followed]);
    // Older nodes take no claim in the request of a transaction.
    if (this.claim.isUpgraded) this.#host.onCommit(this, true);
  }

  #checkUpgraded(): void {
    if (this.claim.isUpgraded) return;
    const message = 'steps and snooze need version 0.5.0 on every node; finish the upgrade';
    throw createError({ code: 'upgrade-pending', message, retryable: true });
  }

  #openSteps(): Steps {
    this.#checkUpgraded();
    if (this.claim.hasEnded && this.#resolve !== undefined)
      throw invalidArgument(
        'name',
        'job.atomic() has completed the job, so no step can follow; use the atomic of a step',
      );
    return (this.#steps ??= new Steps(this.claim, {
      graceMs: (waits) => this.#host.gracesMs.get(waits) ?? 0,
      suspend: (snooze) => void this.#finish(this.claim.createSnooze(snooze)),
      onRoom: (hasRoom) => (hasRoom ? this.#startTimer() : this.#cancelTimeout?.()),
      onLate: (waits, lateMs) =>
        void this.#resume(waits, lateMs).catch((error: unknown) => this.claim.report(error)),
    }));
  }

  /**
   * The handler was awaiting something that is no step, as in `Promise.all([job.receive(…), f()])`,
   * which can't be seen. So the job is woken, and its next run is given the time for that.
   */
  async #resume(waits: string, lateMs: number): Promise<void> {
    const { gracesMs } = this.#host;
    const { queue, job } = this.claim;
    if (gracesMs.size >= GRACES_MAX) gracesMs.clear();
    gracesMs.set(waits, 2 * lateMs + GRACE_MS_MIN);
    await this.ended;
    await this.#cleanUp();
    const stored = await fetchJob(queue, job.id, { ...this.claim.limits, consistency: 'linearizable' });
    if (stored?.state === 'delayed' && stored.startedAt === job.startedAt)
      await queue.settle({ action: 'retry', id: job.id }, this.claim.limits);
  }
}

/** A time such as `dueAt - Date.now()` is negative in the run that follows the wait. */
function checkWait(name: string, time: unknown): number | undefined {
  return checkDelay(name, typeof time === 'number' ? Math.max(0, time) : time);
}

function encodeTime(time: unknown): Snooze {
  if (time instanceof Date) return { runAt: checkDate('time', time) };
  const delayMs = checkWait('time', time);
  if (delayMs !== undefined) return { delayMs };
  throw invalidArgument('time', "time is missing; give a duration such as '5m', or a Date");
}

function encodeProgress(progress: unknown): string {
  const text = stringifyJson('progress', progress) ?? 'null';
  if (text.length <= JOB_PROGRESS_LENGTH_MAX) return text;
  throw invalidArgument(
    'progress',
    `progress must have at most ${JOB_PROGRESS_LENGTH_MAX} characters as JSON`,
  );
}

function createDecidedError(cause: Error | undefined): KVError {
  return createError({
    code: 'job-lost',
    message: `this attempt can commit nothing more: ${cause?.message ?? 'its handler has ended'}`,
    cause,
  });
}

function createUncommittedError(): KVError {
  const message = 'the handler returned without committing job.atomic(); await its commit()';
  return invalidArgument('handler', message);
}

function createCheckError(keys: readonly string[]): KVError {
  const names = keys.map((key) => JSON.stringify(key)).join(', ');
  const remedy = 'commit again, or complete the job without writes by job.atomic().commit()';
  return createError({
    code: 'check-failed',
    message: `the handler returned after the check of ${names} had failed; ${remedy}`,
  });
}

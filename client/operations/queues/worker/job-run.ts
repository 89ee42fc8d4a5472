/** One run of a handler: builds its `job` argument, and settles the job when the handler ends. */

import { JOB_PROGRESS_LENGTH_MAX } from '../../../../api/queues.js';
import type { Snooze, StepKind } from '../../../../api/types/queues.js';
import { createError, invalidArgument, type KVError } from '../../../errors.js';
import { isDate } from '../../../json.js';
import type { CallOptions } from '../../../options.js';
import { captureContext, rejectQuietly, toBase64 } from '../../../platform.js';
import { checkFunction, checkOptions } from '../../../settings.js';
import type { Atomic, CommitResult } from '../../../types.js';
import { bytesOf, checkDate, decodeValue } from '../../encoding.js';
import { transact } from '../../transact/transact.js';
import type { Tx } from '../../transact/types.js';
import { createAtomic, type SendCommit } from '../../transaction.js';
import { checkWait, encodeRunOptions, stringifyJson } from '../encoding.js';
import { encodeResult } from '../results.js';
import { createOlderJobError, prepareCall } from '../children.js';
import { readStats } from '../listings.js';
import { fetchJob } from '../lookup.js';
import type { Claim } from './claim.js';
import { Cleanups } from './cleanups.js';
import { type StepBody, withAtomic } from './step-body.js';
import { never } from './step-promise.js';
import { Steps, type StepsHost } from './steps.js';
import type { Job, Snoozed } from './types.js';
import type { WaitTime } from './waits.js';

const SNOOZED: Snoozed = Object.freeze({ snoozed: true });

/** The fraction of `ttlMs` for which a hung run's cleanups may delay reporting its failure. */
const CLEANUP_FRACTION = 0.1;

type TxBody = (tx: Tx<unknown>) => unknown;
type CallStep = (name: string, kind: StepKind, work: StepBody | WaitTime) => Promise<never>;

export interface RunHost extends StepsHost {
  readonly handler: (job: Job<unknown, unknown>) => unknown;
  /** Called when a transaction that completes the job is sent, and again if it fails. */
  readonly onCommit: (run: JobRun, isCompleting: boolean) => void;
  /** Called once, when the settlement of the run is sent. */
  readonly onEnd: (run: JobRun) => void;
}

export class JobRun {
  readonly claim: Claim;
  /** Resolves when the cluster has the result. Never rejects. */
  readonly ended: Promise<void>;
  readonly #host: RunHost;
  #resolve: ((sent: Promise<void>) => void) | undefined;
  /** Created on demand, since most jobs have no steps. */
  #steps: Steps | undefined;
  #isStarting = true;
  /** The handler has ended or was suspended, before anything asked it to stop. */
  #hasEndedInTime = false;
  /** The handler's commits. It never rejects. */
  #commits: Promise<unknown> | undefined;
  /** Why the job is not completed, once the handler has added a write or called `commit`. */
  #createCommitError: (() => unknown) | undefined;
  #cancelTimeout: (() => void) | undefined;
  #cleanups: Cleanups | undefined;

  constructor(host: RunHost, claim: Claim) {
    this.claim = claim;
    this.#host = host;
    this.ended = new Promise((resolve) => (this.#resolve = resolve));
  }

  /** Never rejects. */
  async start(): Promise<void> {
    const { claim } = this;
    const { id, claim: token } = claim.job;
    claim.timedFromMs = claim.ageMs;
    claim.isRunning = true;
    this.#startTimer();
    try {
      if ((claim.job.steps ?? 0) > 0) await this.#openSteps().journal.load();
      const running = this.#host.handler(this.#createJob((...args) => this.#call(...args)));
      this.#isStarting = false;
      const returned = await running;
      if (this.#steps !== undefined) await this.#steps.drain();
      if (this.#commits !== undefined) await this.#commits;
      if (claim.may('commit')) {
        claim.checkMayFinish();
        if (this.#createCommitError !== undefined) throw this.#createCommitError();
        claim.decide({ action: 'complete', id, claim: token, ...this.#encodeResult(returned) });
      }
    } catch (error) {
      claim.move('throw');
      if (this.#steps !== undefined) await this.#steps.drain();
      if (claim.move('drain') || claim.may('commit') || claim.state === 'completed')
        claim.decide(await this.#openSteps().failures.createSettlement(error, (call) => this.#runDry(call)));
    }
    void this.#finish();
  }

  async #runDry(call: CallStep): Promise<unknown> {
    await this.#cleanups?.call();
    return this.#host.handler({
      ...this.#createJob(call),
      snooze: () => SNOOZED,
      progress: () => Promise.resolve(),
    });
  }

  /**
   * Runs the job's cleanups before the run ends, so that the next attempt can take the same locks.
   * Never rejects.
   */
  async #finish(): Promise<void> {
    this.#hasEndedInTime ||= this.claim.isHeld || this.claim.isSnoozed;
    if (this.claim.isSnoozed) await this.#steps?.failures.onSnooze();
    if (this.#steps?.isAtWork === true)
      this.claim.abort(createError({ code: 'aborted', message: 'the handler has ended' }));
    if (this.#cleanups !== undefined) await this.#cleanups.call();
    this.#end();
  }

  /** Gives the job back, without using up an attempt, and without waiting for its handler. */
  release(): void {
    this.claim.release();
    this.#end();
  }

  #end(): void {
    const resolve = this.#resolve;
    if (resolve === undefined) return;
    this.#resolve = undefined;
    this.claim.isRunning = false;
    this.#cleanups?.restartTimer();
    this.#cancelTimeout?.();
    resolve(this.claim.end());
    this.#host.onEnd(this);
  }

  #startTimer(): void {
    const { claim } = this;
    const { runTimeoutMs } = claim.job;
    if (runTimeoutMs === undefined || this.#resolve === undefined) return;
    const expire = (): void => {
      const message = `the handler timed out after ${runTimeoutMs} ms (runTimeoutMs)`;
      const error = createError({ code: 'timeout', message, retryable: true });
      claim.decide(claim.may('renew') ? claim.createFailure(error) : claim.createRelease(), error);
      void this.#endOverdue();
    };
    const check = () => (claim.ageMs < claim.timeoutAtMs ? this.#startTimer() : expire());
    // A commit that was sent before the timeout may still complete the job, so wait for it.
    const onTime = () => void Promise.resolve(this.#commits).then(check);
    this.#cancelTimeout = claim.atAge(claim.timeoutAtMs, onTime);
  }

  /**
   * Ends a run that has timed out. Its handler may still be running, so the job keeps its place in
   * its group and in its queue's concurrency until the handler or the claim ends. So does a run
   * with cleanups, since the next attempt would fail on what it holds. Never rejects.
   */
  async #endOverdue(): Promise<void> {
    const { claim } = this;
    const { namespace, key } = claim.queue;
    if (this.#resolve === undefined) return;
    this.#host.slots.free(claim);
    this.#cancelTimeout = claim.atAge(claim.settleByMs, () => void this.#giveUp());
    if (claim.job.group !== undefined || this.#cleanups?.isHolding === true) return;
    const stats = await readStats(namespace, key, {}).catch(() => undefined);
    if (stats?.concurrency === undefined) this.#end();
  }

  /** The claim of a run that hangs is about to run out. Never rejects. */
  async #giveUp(): Promise<void> {
    const { claim } = this;
    this.#cancelTimeout = claim.atAge(claim.ageMs + CLEANUP_FRACTION * claim.ttlMs, () => this.#end());
    await this.#cleanups?.force();
    this.#end();
  }

  #encodeResult(result: unknown) {
    const { job, queue } = this.claim;
    if (result === undefined || (job.keepResultMs ?? 0) === 0) return undefined;
    const encoded = encodeResult(queue.resultCodec, result);
    if (encoded === undefined) return undefined;
    return typeof encoded === 'string' ? { result: encoded } : { resultBase64: toBase64(encoded) };
  }

  #createJob(call: CallStep): Job<unknown, unknown> {
    const { claim } = this;
    const { id, attempt, maxAttempts, enqueuedAt, error, schedule, dueAt, group, traceparent } = claim.job;
    return {
      id,
      key: claim.key,
      value: decodeValue(claim.queue.codec, id, bytesOf({ ...claim.job })),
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
      transact: (...args: unknown[]) => this.#transact(call, args) as Promise<never>,
      progress: async (progress) => {
        try {
          await claim.setProgress(encodeProgress(progress));
        } catch (invalid) {
          claim.report(invalid);
        }
      },
      defer: (cleanup) => {
        checkFunction('cleanup', cleanup);
        (this.#cleanups ??= new Cleanups(claim, () => this.#hasEndedInTime)).add(cleanup);
      },
      snooze: (time) => {
        const reason = createError({
          code: 'job-lost',
          message: 'the job is snoozed; return from its handler',
        });
        claim.decide(claim.createSnooze(encodeTime(time)), reason);
        return SNOOZED;
      },
      step: (name, run, options = {}) => {
        checkFunction('run', run);
        checkOptions('step', options);
        claim.queue.namespace.refuseInCallback('job.step');
        const retry = encodeRunOptions(options, {});
        const body = { run: withAtomic(claim, name, run), enter: captureContext() };
        return call(name, 'step', Object.keys(retry).length > 0 ? { ...body, retry } : body);
      },
      sleep: (name, time) => {
        const { runAt: until, delayMs: waitMs = 0 } = encodeTime(time);
        return call(name, 'sleep', until === undefined ? { waitMs } : { until });
      },
      call: (name, queue, value, options = {}) => {
        claim.queue.namespace.refuseInCallback('job.call');
        if (claim.job.outcomes === undefined) throw createOlderJobError();
        const { child, decode } = prepareCall(name, queue, value, options, traceparent);
        return call(name, 'receive', { child }).then(decode) as Promise<never>;
      },
      receive: (name: string, options: { waitMs?: unknown } = {}) => {
        checkOptions('receive', options);
        const waitMs = options.waitMs === Infinity ? undefined : checkWait('waitMs', options.waitMs);
        return call(name, 'receive', waitMs === undefined ? {} : { waitMs });
      },
    };
  }

  #createAtomic(result: unknown): Atomic<unknown> {
    const encoded = this.#encodeResult(result);
    return createAtomic(this.claim.queue.namespace, {
      onWrite: () => (this.#createCommitError ??= createUncommittedError),
      commit: (send, options) => this.#hideStop(this.#complete(send, encoded, options)),
    });
  }

  /** With a name, it is a step. Without one, it completes the job. */
  #transact(call: CallStep, args: unknown[]): Promise<unknown> {
    const name = typeof args[0] === 'string' ? String(args.shift()) : undefined;
    const [body, options = {}] = args as [TxBody, CallOptions?];
    checkFunction('body', body);
    this.claim.queue.namespace.refuseInCallback('job.transact');
    const withoutTx: TxBody = async (tx) => {
      const result = await body(tx);
      return result === tx ? undefined : result;
    };
    const run: StepBody['run'] = (commit) => transact(this.claim.queue.namespace, withoutTx, options, commit);
    if (name !== undefined) return call(name, 'step', { run, enter: captureContext() });
    this.#createCommitError ??= createUncommittedError;
    return this.#hideStop(run((send, result) => this.#complete(send, this.#encodeResult(result)), 1));
  }

  /**
   * In a job with steps, the final commit stays pending if the job continues in another run. A job
   * without steps starts over in each run, so its commit rejects and its handler may undo its work.
   */
  #hideStop<T>(commit: Promise<T>): Promise<T> {
    const steps = this.#steps;
    if (steps === undefined) return commit;
    return new Promise((resolve, reject) => {
      commit.then(resolve, async (error: unknown) => {
        if (await this.claim.findGoesOn()) resolve(steps.stopAtCommit());
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- only passed on
        else rejectQuietly(() => reject(error));
      });
    });
  }

  #complete(send: SendCommit, result: object | undefined, options: CallOptions = {}): Promise<CommitResult> {
    const { claim } = this;
    this.#steps?.onActivity();
    if (claim.isSuspended) return never();
    if (!claim.may('commit'))
      return new Promise((_, reject) => rejectQuietly(() => reject(createDecidedError(claim.reason))));
    const { signal = claim.limits.signal, timeoutMs = claim.limits.timeoutMs } = options;
    claim.flushProgress();
    const sent = send(claim.createOp('complete', result), { ...options, signal, timeoutMs });
    const commit = claim.track(sent, ({ ok }) => ok);
    this.#follow(commit);
    return commit;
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
    this.#host.onCommit(this, true);
  }

  #openSteps(): Steps {
    return (this.#steps ??= new Steps(this.claim, this.#host, {
      hasCleanups: () => this.#cleanups?.hasPending === true,
      suspend: (settlement) => {
        if (this.claim.move('suspend', settlement)) void this.#finish();
      },
      leave: () => void this.#finish(),
      wake: (holdMs, idleSinceMs) =>
        void this.#wake(holdMs, idleSinceMs).catch((error: unknown) => this.claim.report(error)),
    }));
  }

  #call(...args: Parameters<CallStep>): Promise<never> {
    if (this.claim.state !== 'completed' || this.#resolve === undefined)
      return this.#openSteps().call(...args, this.#isStarting) as Promise<never>;
    const message =
      "job.atomic() already completed the job, so no more steps can run; use a step's atomic instead";
    throw invalidArgument('name', message);
  }

  /** Wakes a job that was suspended during a plain `await`. Its next run gets `holdMs` for it. */
  async #wake(holdMs: number, idleSinceMs: number): Promise<void> {
    const { queue, job, ageMs } = this.claim;
    await this.ended;
    await this.#cleanups?.call();
    if (this.claim.limitHold(idleSinceMs, holdMs) < ageMs)
      throw invalidArgument(
        'runTimeoutMs',
        'work that runs alongside a wait uses up most of runTimeoutMs; move that work into a step',
      );
    const { id, claim } = job;
    if (job.outcomes !== undefined) {
      await queue.settle({ action: 'wake', id, claim, holdMs });
      return;
    }
    const stored = await fetchJob(queue, id, { consistency: 'linearizable' });
    if (stored?.state === 'delayed' && stored.startedAt === job.startedAt)
      await queue.settle({ action: 'retry', id });
  }
}

function encodeTime(time: unknown): Snooze {
  if (isDate(time)) return { runAt: checkDate('time', time) };
  const delayMs = checkWait('time', time);
  if (delayMs !== undefined) return { delayMs };
  throw invalidArgument('time', "time is missing; pass a duration such as '5m', or a Date");
}

function encodeProgress(progress: unknown): string {
  const text = stringifyJson('progress', progress) ?? 'null';
  if (text.length <= JOB_PROGRESS_LENGTH_MAX) return text;
  throw invalidArgument('progress', `progress must be at most ${JOB_PROGRESS_LENGTH_MAX} characters as JSON`);
}

function createDecidedError(cause: Error | undefined): KVError {
  return createError({
    code: 'job-lost',
    message: `this attempt can no longer commit: ${cause?.message ?? 'it has ended'}`,
    cause,
  });
}

function createUncommittedError(): KVError {
  const message =
    'the handler returned without committing job.atomic(); await its commit(), or job.transact()';
  return invalidArgument('handler', message);
}

function createCheckError(keys: readonly string[]): KVError {
  const names = keys.map((key) => JSON.stringify(key)).join(', ');
  const remedy = 'commit again, or complete the job without writes by calling job.atomic().commit()';
  return createError({
    code: 'check-failed',
    message: `the handler returned after the check on ${names} failed; ${remedy}`,
  });
}

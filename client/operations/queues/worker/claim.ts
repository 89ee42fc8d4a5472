/** A worker's claim on one job: whether it still holds, and what is sent under it. */

import type { ClaimedJob, Settlement, Snooze } from '../../../../api/types/queues.js';
import { createError, KVError } from '../../../errors.js';
import type { CallOptions } from '../../../options.js';
import type { QueueContext } from '../queue.js';
import { describeStack, describeThrown } from './failure.js';
import type { JobAttempt } from './types.js';

export interface ClaimHost {
  readonly queue: QueueContext<unknown, unknown>;
  readonly onError: (error: unknown, job?: JobAttempt) => void;
  /** The limits of the calls that carry results. */
  limits: CallOptions;
}

export class Claim {
  readonly queue: QueueContext<unknown, unknown>;
  readonly job: ClaimedJob;
  /** It was completed by a transaction, or its result is on the way: there is nothing to send. */
  hasEnded = false;
  /** The result, whatever the handler goes on to do. It can commit nothing any more. */
  verdict: Settlement | undefined;
  readonly #host: ClaimHost;
  readonly #isRenewed: () => boolean;
  readonly #receivedMs: number;
  /** Created on demand, since that takes longer than many a job. */
  #controller: AbortController | undefined;
  /** Why the handler should stop. */
  #abortReason: Error | undefined;
  /** Transactions that are under way. Only their answers tell whether the claim has held. */
  #commits = 0;
  #deferredLoss: { readonly error: KVError; isQuiet: boolean } | undefined;
  #progress: string | undefined;
  #progressSent: Promise<void> = Promise.resolve();

  /** @param isRenewed whether it can't have run out; if it may have, `onExpired` is called */
  constructor(
    host: ClaimHost,
    queue: ClaimHost['queue'],
    job: ClaimedJob,
    receivedMs: number,
    isRenewed: () => boolean,
  ) {
    this.#isRenewed = isRenewed;
    this.queue = queue;
    this.job = job;
    this.#host = host;
    this.#receivedMs = receivedMs;
  }

  get limits(): CallOptions {
    return this.#host.limits;
  }

  get ageMs(): number {
    return this.queue.namespace.clock.nowMs() - this.#receivedMs;
  }

  /** The cluster's time of day, or a little less. This machine's own may be wrong. */
  get now(): number {
    return (this.job.startedAt ?? 0) + Math.floor(this.ageMs);
  }

  /** Whether every node knows steps, progress and stacks. */
  get isUpgraded(): boolean {
    return this.job.startedAt !== undefined;
  }

  get isHeld(): boolean {
    return this.#abortReason === undefined;
  }

  /** Whether its end would be news. */
  get isWatched(): boolean {
    return this.isHeld && !this.hasEnded && this.#commits === 0;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortReason !== undefined) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }

  /** Throws unless new work may begin. The handler then can't complete the job without it. */
  checkHeld(): void {
    if (this.#abortReason === undefined) return;
    this.verdict ??= this.createRelease();
    throw this.#abortReason;
  }

  /** Throws if work that has ended may not count: a signal may have cut it short. */
  checkMayFinish(): void {
    if (this.#abortReason !== undefined && (this.#controller ?? this.verdict) !== undefined) {
      this.verdict ??= this.createFailure(this.#abortReason);
      throw this.#abortReason;
    }
  }

  createOp(op: 'complete' | 'step', fields: object | undefined) {
    return { op, key: this.queue.key, id: this.job.id, claim: this.job.claim, ...fields };
  }

  createRelease(): Settlement {
    return { action: 'release', id: this.job.id, claim: this.job.claim };
  }

  createSnooze(snooze: Snooze): Settlement {
    return { action: 'snooze', id: this.job.id, claim: this.job.claim, ...snooze };
  }

  /** Reports the error, unless the handler was asked to stop, and has only done so. */
  createFailure(thrown: unknown, isFinal = false): Extract<Settlement, { action: 'fail' }> {
    const { id, claim } = this.job;
    const error = this.#abortReason ?? thrown;
    if (this.isHeld) this.report(error);
    const details = {
      ...(this.isUpgraded && { stack: describeStack(error) }),
      ...(isFinal && { final: true }),
    };
    return { action: 'fail', id, claim, error: describeThrown(error), ...details };
  }

  /** A result that can't be stored makes the job dead, since each attempt would repeat its work. */
  encodeResult<T>(encode: () => T): T {
    try {
      return encode();
    } catch (error) {
      this.decide(this.createFailure(error, true), error as KVError);
      throw error;
    }
  }

  onStoreError(error: KVError): void {
    this.decide(
      error.code === 'disk-full'
        ? this.createRelease()
        : this.createFailure(error, error.code === 'too-large'),
      error,
    );
  }

  /** Fixes the result, and asks the handler to stop. */
  decide(verdict: Settlement, reason: Error): void {
    this.verdict ??= verdict;
    this.abort(reason);
  }

  /** Asks the handler to stop. */
  abort(reason: Error): void {
    this.#abortReason ??= reason;
    this.#controller?.abort(reason);
  }

  /** Follows a transaction that checks the claim. */
  async track<T>(commit: Promise<T>, completes?: (result: T) => boolean): Promise<T> {
    this.#commits += 1;
    try {
      const result = await commit;
      if (completes?.(result) === true) this.hasEnded = true;
      if (this.#deferredLoss !== undefined) this.#deferredLoss.isQuiet = true;
      return result;
    } catch (error) {
      if (error instanceof KVError && error.code === 'job-lost') this.onEnded();
      throw error;
    } finally {
      this.#commits -= 1;
      if (this.#deferredLoss !== undefined) this.#lose(this.#deferredLoss);
    }
  }

  onExpired(): void {
    const message = this.queue.namespace.cluster.isReplaced()
      ? 'the job is lost: its cluster was replaced by another one'
      : 'the job is lost: its claim could not be renewed in time; if this worker was only busy, raise its ttlMs';
    this.#lose({ error: createError({ code: 'job-lost', message }), isQuiet: false });
  }

  /** The cluster has ended the claim. If it has not run out, that was on purpose, and no fault. */
  onEnded(): void {
    if (!this.#isRenewed()) return;
    // The cluster counts from the claim, and so may notice a timeout a moment before the worker.
    const isOverdue = this.ageMs >= 0.9 * (this.job.runTimeoutMs ?? Infinity);
    const message = `the job is lost: it ${isOverdue ? 'has reached its runTimeoutMs, or was cancelled' : 'was cancelled or deleted'}`;
    this.#lose({ error: createError({ code: 'job-lost', message }), isQuiet: !isOverdue });
  }

  #lose(loss: { readonly error: KVError; isQuiet: boolean }): void {
    if (this.hasEnded || !this.isHeld) return;
    if (this.#commits > 0) this.#deferredLoss ??= loss;
    else {
      this.abort(loss.error);
      if (!loss.isQuiet) this.report(loss.error);
    }
  }

  /** Rejects if the claim may not have been extended. */
  async extend(ttlMs: number): Promise<void> {
    if (this.hasEnded) return;
    const { id, claim } = this.job;
    if ((await this.queue.settle({ action: 'extend', id, claim, ttlMs })) === 'lost') this.onEnded();
  }

  /** Of the reports that are made while one is under way, only the last is sent. Never rejects. */
  setProgress(progress: string): Promise<void> {
    if (this.#progress === undefined)
      this.#progressSent = this.#progressSent.then(() => this.#sendProgress());
    this.#progress = progress;
    return this.#progressSent;
  }

  async #sendProgress(): Promise<void> {
    const { id, claim } = this.job;
    const progress = this.#progress;
    this.#progress = undefined;
    if (progress === undefined || this.hasEnded || !this.isUpgraded) return;
    try {
      if ((await this.queue.settle({ action: 'progress', id, claim, progress })) === 'lost') this.onEnded();
    } catch (error) {
      this.report(error);
    }
  }

  /** Sends the result, unless the claim has ended. Never rejects. */
  async end(settlement: Settlement): Promise<void> {
    if (this.hasEnded) return;
    if (this.#progress !== undefined) void this.#sendProgress();
    this.hasEnded = true;
    try {
      const isLost = (await this.queue.settle(settlement, this.limits)) === 'lost';
      if (isLost && settlement.action === 'complete' && this.isHeld && !this.#isRenewed()) {
        const message =
          'the job is lost: its claim had ended when the handler returned; if this worker was only busy, raise its ttlMs';
        this.report(createError({ code: 'job-lost', message }));
      }
    } catch (error) {
      const isRefused = error instanceof KVError && ['too-large', 'bad-request'].includes(error.code);
      if (isRefused && settlement.action !== 'fail') {
        this.hasEnded = false;
        await this.end(this.createFailure(error, true));
      } else this.report(error);
    }
  }

  report(error: unknown): void {
    const { id, attempt, maxAttempts } = this.job;
    this.#host.onError(error, { id, attempt, maxAttempts });
  }
}

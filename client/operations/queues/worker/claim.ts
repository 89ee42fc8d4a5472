/** A worker's claim on one job: whether it still holds, and what is sent under it. */

import { TIMER_MS_MAX } from '../../../../api/limits.js';
import type { ClaimedJob, Settlement, Snooze } from '../../../../api/types/queues.js';
import { createError, KVError } from '../../../errors.js';
import type { CallOptions } from '../../../options.js';
import { sleep } from '../../../transport/signals.js';
import { SAFE_FRACTION } from '../../renewer.js';
import type { QueueContext } from '../context.js';
import { RUN_STATES, invariant, type RunEvent, type RunRight, type RunState } from './run-state.js';
import { describeStack, describeThrown } from './failure.js';
import { isJobOver, mayClaimHold } from './inquiry.js';
import type { Term } from './term.js';
import type { JobAttempt } from './types.js';

/** How often a step that has found no room is sent again. */
const ROOM_RETRY_MS = 2000;

/** How long the result of a job waits for its last progress report, which a limit may delay. */
const PROGRESS_WAIT_MS = 1000;

export interface ClaimHost {
  readonly queue: QueueContext<unknown, unknown>;
  readonly onError: (error: unknown, job?: JobAttempt) => void;
  /** The limits of the calls that carry results. */
  limits: CallOptions;
}

export class Claim {
  readonly queue: QueueContext<unknown, unknown>;
  readonly job: ClaimedJob;
  /** Called when the state changes, a transaction ends, or the worker closes. */
  onChange: (() => void) | undefined;
  /** Called whenever the handler is asked to stop. */
  onAbort: (() => void) | undefined;
  /** The age from which `runTimeoutMs` counts. It begins anew after a wait for room. */
  timedFromMs = 0;
  /** True from the call of its handler until its run has ended. */
  isRunning = false;
  #state: RunState = 'running';
  #settlement: Settlement | undefined;
  readonly #host: ClaimHost;
  readonly #term: Term;
  /** The age at which the request was sent that has last extended it. */
  #extendedMs: number;
  /** Created on demand, since that takes longer than many a job. */
  #controller: AbortController | undefined;
  /** Why the handler should stop. */
  #abortReason: Error | undefined;
  #goesOn = false;
  /**
   * Set once the cluster has ended the claim. True if the claim can't have run out or timed out.
   */
  #isEndedOnPurpose: boolean | undefined;
  /** Pending while the cluster is asked whether the job goes on. */
  #inquiry: Promise<void> | undefined;
  /** The extensions that the cluster has not confirmed. Each may have met the timeout there. */
  #unconfirmedExtensions = 0;
  /** Transactions that are under way. Only their answers tell whether the claim has held. */
  #commits = 0;
  #onCommitsEnded: (() => void)[] | undefined;
  /** The requests under way that end the run: its settlement, or commits that complete its job. */
  #endings = 0;
  /** The age at which the latest request that ends the run was made. */
  #endedMs = Infinity;
  #deferredLoss: { readonly error: KVError; isQuiet: boolean } | undefined;
  #progress: string | undefined;
  /** Resolves when the last report has ended; undefined before the first. */
  #progressSent: Promise<void> | undefined;
  #stopReports: AbortController | undefined;

  constructor(host: ClaimHost, queue: ClaimHost['queue'], job: ClaimedJob, term: Term) {
    this.queue = queue;
    this.job = job;
    this.#host = host;
    this.#term = term;
    this.#extendedMs = term.sentMs - term.receivedMs;
    term.add(this);
  }

  get state(): RunState {
    return this.#state;
  }

  may(right: RunRight): boolean {
    return RUN_STATES[this.#state].may.includes(right);
  }

  /** Returns whether the event has changed the state. */
  move(event: RunEvent, settlement?: Settlement): boolean {
    const next = RUN_STATES[this.#state][event];
    if (next === undefined) return false;
    this.#state = next;
    this.#settlement ??= settlement;
    this.onChange?.();
    return true;
  }

  get isSuspended(): boolean {
    return this.#state === 'suspending' || this.#state === 'suspended';
  }

  get hasThrown(): boolean {
    return this.#state === 'failing' || this.#state === 'failed';
  }

  get isSnoozed(): boolean {
    return this.#state === 'decided' && this.#settlement?.action === 'snooze';
  }

  get isCommitting(): boolean {
    return this.#commits > 0;
  }

  get isEnding(): boolean {
    return this.#endings > 0;
  }

  get reason(): Error | undefined {
    return this.#abortReason;
  }

  /**
   * Whether the handler was asked to stop while its job goes on, or may, in another run. Undefined
   * while the cluster is asked; `onChange` follows.
   */
  get goesOn(): boolean | undefined {
    return this.#inquiry === undefined ? this.#goesOn : undefined;
  }

  /** Resolves with `goesOn`, once a loss that is known has had its effect. */
  async findGoesOn(): Promise<boolean> {
    if (this.#deferredLoss !== undefined && this.isCommitting)
      await new Promise<void>((resolve) => (this.#onCommitsEnded ??= []).push(resolve));
    await this.#inquiry;
    return this.#goesOn;
  }

  /** Whether the job is completed, cancelled or dead, or will be by the settlement. */
  get #isLastRun(): boolean {
    const settlement = this.#settlement;
    if (this.#state === 'completed' || settlement?.action === 'complete') return true;
    return settlement?.action === 'fail' && (settlement.final === true || this.#isLastAttempt);
  }

  get #isLastAttempt(): boolean {
    return this.job.attempt >= this.job.maxAttempts;
  }

  /** An id may be used again, by a job that must not pass for a repetition. */
  get key(): string {
    return `${this.queue.key}${this.job.id}/${this.job.enqueuedAt}`;
  }

  /** The age at which a hold ends. It must not make the run reach its `runTimeoutMs`. */
  limitHold(sinceMs: number, holdMs: number): number {
    return sinceMs + Math.min(holdMs, 0.8 * (this.timeoutAtMs - sinceMs));
  }

  /** Runs the task at that age, or earlier if no timer lasts that long. The result cancels it. */
  atAge(ageMs: number, task: () => void): () => void {
    const leftMs = Math.min(Math.max(0, Math.ceil(ageMs - this.ageMs)), TIMER_MS_MAX);
    return this.queue.namespace.clock.after(leftMs, task, true);
  }

  get limits(): CallOptions {
    return this.#host.limits;
  }

  get ttlMs(): number {
    return this.#term.ttlMs;
  }

  get ageMs(): number {
    return this.toAge(this.queue.namespace.clock.nowMs());
  }

  toAge(clockMs: number): number {
    return clockMs - this.#term.receivedMs;
  }

  /** The age at which a settlement must be sent, in order to arrive before the claim runs out. */
  get settleByMs(): number {
    return this.#extendedMs + 0.8 * this.#term.ttlMs;
  }

  /** The age at which the run times out, or infinity. */
  get timeoutAtMs(): number {
    return this.timedFromMs + (this.job.runTimeoutMs ?? Infinity);
  }

  /** The cluster's time of day, or a little less. This machine's own may be wrong. */
  get now(): number {
    return (this.job.startedAt ?? 0) + Math.floor(this.ageMs);
  }

  get isHeld(): boolean {
    return this.#abortReason === undefined;
  }

  /**
   * Whether the worker wants to hear that the cluster has ended this claim. It does not while the
   * handler commits, since that commit may end the claim itself.
   */
  get isWatched(): boolean {
    return this.isHeld && this.may('renew') && this.#commits === 0;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortReason !== undefined) this.#controller.abort(this.#abortReason);
    return this.#controller.signal;
  }

  /** Throws unless new work may begin. The handler then can't complete the job without it. */
  checkHeld(): void {
    if (this.#abortReason === undefined) return;
    this.decide(this.createRelease());
    throw this.#abortReason;
  }

  /** Throws if work that has ended may not count: a signal may have cut it short. */
  checkMayFinish(): void {
    if (this.#abortReason !== undefined && (this.#controller !== undefined || !this.may('commit'))) {
      this.decide(this.createFailure(this.#abortReason));
      throw this.#abortReason;
    }
  }

  createOp(op: 'complete' | 'step' | 'call', fields: object | undefined) {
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
      stack: describeStack(error),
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

  onStoreError(error: Error): void {
    const code = error instanceof KVError ? error.code : undefined;
    if (code === 'job-lost' && this.#deferredLoss?.isQuiet === true) this.abort(this.#deferredLoss.error);
    if (!this.may('commit')) this.abort(error);
    else
      this.decide(
        code === 'disk-full' ? this.createRelease() : this.createFailure(error, code === 'too-large'),
        error,
      );
  }

  /** Fixes the settlement. With a reason, it asks the handler to stop. */
  decide(settlement: Settlement, reason?: Error): void {
    this.move('decide', settlement);
    if (reason !== undefined) this.abort(reason);
  }

  release(): void {
    this.decide(this.createRelease(), createError({ code: 'closed', message: 'the worker is closed' }));
  }

  /** Asks the handler to stop. */
  abort(reason: Error): void {
    if (this.isHeld) {
      this.#goesOn = !this.#isLastRun;
      if (this.#goesOn && this.#isEndedOnPurpose !== undefined)
        this.#inquiry = this.#ask(this.#isEndedOnPurpose);
    }
    this.#abortReason ??= reason;
    if (!this.move('lose')) this.onChange?.();
    this.onAbort?.();
    this.#controller?.abort(reason);
  }

  async #ask(isOnPurpose: boolean): Promise<void> {
    this.#goesOn = !(await isJobOver(this.queue, this.job, isOnPurpose));
    this.#inquiry = undefined;
    this.onChange?.();
  }

  /** Whether a result would still count, although the handler was asked to stop. Never rejects. */
  async mayStillComplete(): Promise<boolean> {
    return this.may('commit') && this.#isEndedOnPurpose === undefined && mayClaimHold(this.queue, this.job);
  }

  /** Without room, it keeps the job and tries again, since another run would repeat the step. */
  async commitWithRoom<T>(send: () => Promise<T>): Promise<T> {
    const { queue, job, limits } = this;
    for (let tries = 0; ; tries += 1) {
      this.checkMayFinish();
      try {
        return await this.track(send());
      } catch (error) {
        if (!(error instanceof KVError && error.code === 'disk-full' && error.outcome === 'not-applied'))
          throw error;
        if (tries === 0) this.report(error);
        // A worker that closes aborts this signal, and has none from then on.
        if (limits.signal?.aborted !== false) throw error;
        this.timedFromMs = this.ageMs + ROOM_RETRY_MS;
        if (
          (await queue.settle({ action: 'await-room', id: job.id, claim: job.claim }, this.limits)) === 'lost'
        )
          throw error;
        await sleep(queue.namespace.clock, ROOM_RETRY_MS, limits.signal);
      }
    }
  }

  /** Follows a transaction that checks the claim. */
  async track<T>(commit: Promise<T>, completes?: (result: T) => boolean): Promise<T> {
    this.#commits += 1;
    try {
      const result = await (completes === undefined ? commit : this.#renewDuring(() => commit));
      if (completes?.(result) === true) this.move('complete');
      if (this.#deferredLoss !== undefined) this.#deferredLoss.isQuiet = true;
      return result;
    } catch (error) {
      if (error instanceof KVError && error.code === 'job-lost') this.onEnded();
      throw error;
    } finally {
      this.#commits -= 1;
      this.onChange?.();
      if (this.#deferredLoss !== undefined) this.#lose(this.#deferredLoss);
      if (!this.isCommitting) for (const resolve of this.#onCommitsEnded?.splice(0) ?? []) resolve();
    }
  }

  /** Keeps the claim until the cluster has acknowledged the end of the run. */
  async #renewDuring<T>(end: () => Promise<T>): Promise<T> {
    this.#endings += 1;
    this.#endedMs = this.ageMs;
    try {
      return await end();
    } finally {
      this.#endings -= 1;
    }
  }

  /** @param closed the error of the client, if that was closed */
  onExpired(closed?: Error): void {
    if (!this.isRunning) return;
    const message = this.queue.namespace.cluster.isReplaced()
      ? 'the job is lost: its cluster was replaced by another one'
      : 'the job is lost: its claim could not be renewed in time; if this worker was only busy, raise its ttlMs';
    if (closed !== undefined) this.abort(closed);
    else this.#lose({ error: createError({ code: 'job-lost', message }), isQuiet: false });
  }

  /** The cluster has ended the claim. If that was on purpose, it is no fault. */
  onEnded(): void {
    if (!this.#term.isRenewed()) return;
    const isOnPurpose = (this.#isEndedOnPurpose ??= !this.#mayHaveRunOut && !this.#mayHaveTimedOut);
    const message = `the job is lost: it ${isOnPurpose ? 'was cancelled or deleted' : 'has reached its runTimeoutMs, or was cancelled'}`;
    this.#lose({ error: createError({ code: 'job-lost', message }), isQuiet: isOnPurpose });
  }

  get #mayHaveRunOut(): boolean {
    return !this.#term.isRenewed() || this.ageMs >= this.#extendedMs + SAFE_FRACTION * this.#term.ttlMs;
  }

  /**
   * The cluster times a run out only when it gets an extension. It counts from the claim, which it
   * may have made as soon as the request was sent, long before its answer has arrived.
   */
  get #mayHaveTimedOut(): boolean {
    const longestMs = this.ageMs - this.toAge(this.#term.sentMs);
    return (
      this.#unconfirmedExtensions > 0 && longestMs >= SAFE_FRACTION * (this.job.runTimeoutMs ?? Infinity)
    );
  }

  #lose(loss: { readonly error: KVError; isQuiet: boolean }): void {
    if (!this.may('renew') || !this.isHeld) return;
    if (this.#commits > 0) this.#deferredLoss ??= loss;
    else {
      this.abort(loss.error);
      if (!loss.isQuiet) this.report(loss.error);
    }
  }

  /** Rejects if the claim may not have been extended. */
  async extend(): Promise<void> {
    const [{ ageMs }, { ttlMs }] = [this, this.#term];
    const { id, claim } = this.job;
    if (!this.may('renew') && !this.isEnding) return;
    // An extension that arrives after the timeout ends the claim at once. So a job that has yet to
    // start gets none if its whole run fits into the rest of its claim.
    const isUnstarted = !this.isRunning && this.#state === 'running';
    if (isUnstarted && ageMs + (this.job.runTimeoutMs ?? Infinity) <= this.settleByMs) return;
    // Neither does a claim that outlasts the timeout by half of its time to live, unless its run
    // has ended in time.
    if (this.#extendedMs + ttlMs / 2 >= this.timeoutAtMs) {
      if (!this.isEnding || this.#endedMs >= this.timeoutAtMs || ageMs < this.#extendedMs + ttlMs / 2) return;
      // The cluster times out no job that waits for room.
      await this.queue.settle({ action: 'await-room', id, claim });
    }
    this.#unconfirmedExtensions += 1;
    if ((await this.queue.settle({ action: 'extend', id, claim, ttlMs })) === 'lost') this.onEnded();
    else {
      this.#unconfirmedExtensions -= 1;
      this.#extendedMs = Math.max(this.#extendedMs, ageMs);
    }
  }

  /** Of the reports that are made while one is under way, only the last is sent. Never rejects. */
  setProgress(progress: string): Promise<void> {
    if (this.#progress === undefined || this.#progressSent === undefined)
      this.#progressSent = Promise.resolve(this.#progressSent).then(() => this.sendProgress());
    this.#progress = progress;
    return this.#progressSent;
  }

  /** Sends the last report now, so that a call that ends the run can follow it. Never rejects. */
  async sendProgress(): Promise<void> {
    const { id, claim } = this.job;
    const progress = this.#progress;
    this.#progress = undefined;
    if (progress === undefined || !this.may('renew')) return;
    const { signal } = (this.#stopReports ??= new AbortController());
    try {
      const state = await this.queue.settle({ action: 'progress', id, claim, progress }, { signal });
      if (state === 'lost') this.onEnded();
    } catch (error) {
      if (!signal.aborted) this.report(error);
    }
  }

  /** Sends the result, unless the claim has ended. Never rejects. */
  async end(): Promise<void> {
    invariant(!this.may('commit'), 'a run ends without a settlement');
    const reports = this.#progressSent && Promise.all([this.#progressSent, this.sendProgress()]);
    const settlement = this.#settlement;
    if (!this.move('settle') || settlement === undefined) return;
    if (reports !== undefined) this.#withdrawUnderLimit(reports);
    // In this turn, so that the claim that fills its slot finds the result, and follows it.
    await this.#renewDuring(() => this.#send(settlement));
  }

  /** The result follows the reports of its job, so a report that a limit holds back is dropped. */
  #withdrawUnderLimit(reports: Promise<unknown>): void {
    const { clock, context } = this.queue.namespace;
    const check = (): void => {
      if (context.calls.throttledForMs() > 0) this.#stopReports?.abort();
      else cancel = clock.after(PROGRESS_WAIT_MS, check);
    };
    let cancel = clock.after(PROGRESS_WAIT_MS, check);
    void reports.then(() => cancel());
  }

  async #send(settlement: Settlement): Promise<void> {
    try {
      const isLost = (await this.queue.settle(settlement, this.limits)) === 'lost';
      if (isLost && settlement.action === 'complete' && this.isHeld && this.#mayHaveRunOut) {
        const message =
          'the job is lost: its claim had ended when the handler returned; if this worker was only busy, raise its ttlMs';
        this.report(createError({ code: 'job-lost', message }));
      }
    } catch (error) {
      const isRefused = error instanceof KVError && ['too-large', 'bad-request'].includes(error.code);
      if (isRefused && settlement.action !== 'fail') await this.#send(this.createFailure(error, true));
      else this.report(error);
    }
  }

  report(error: unknown): void {
    const { id, attempt, maxAttempts } = this.job;
    this.#host.onError(error, { id, attempt, maxAttempts });
  }
}

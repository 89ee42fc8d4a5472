/** A call tries one node after another until it succeeds, fails for good, or times out. */

import type { Outcome } from '../../api/errors.js';
import type { Retry } from '../../api/operations/operation.js';
import { createError, KVError } from '../errors.js';
import type { AbortSignalLike } from '../options.js';
import { attempt, resultOf } from './attempt.js';
import type { StreamPool } from './streams/stream-pool.js';
import { type Failure, isThrottle } from '../transport/failure.js';
import { type ClusterPin, type KnownCluster, replacedFailure } from '../transport/known-cluster.js';
import type { MemberDiscovery } from './member-discovery.js';
import type { NodeRequest, Route } from '../transport/nodes.js';
import type { CallResponse } from '../transport/response.js';
import { onAbort, RequestSignal } from '../transport/signals.js';
import type { BatchContext } from './batch.js';
import type { Batcher } from './batcher.js';
import type { RegisteredCall } from './call-registry.js';
import type { CircuitBreaker } from './circuit-breaker.js';
import type {
  AttemptResult,
  AttemptLimits,
  FailedAttempt,
  Operation,
  PipelineOperation,
} from './operation.js';
import type { KeyClaim } from './ordering/key-claims.js';
import type { QueuedCall, SharedOperation, SharedRequest } from './queued-call.js';
import { Place } from './ordering/call-order.js';
import { outcomeNote, RetryState } from './retry-state.js';
import type { SequenceNumber, Waiter } from './session.js';
import type { Orders } from './ordering/orders.js';
import { attemptWithHedges } from './hedge.js';
import type { StreamStarts } from './stream-starts.js';

export interface CallLimits {
  readonly timeoutMs: number;
  /** The time limit is the client's, not one that was given for this call. */
  readonly isDefault: boolean;
  readonly signal?: AbortSignalLike | undefined;
  /** Aborted when the client or the namespace is closed. */
  readonly closed: readonly AbortSignal[];
  /** The key that its errors name. */
  readonly key?: string | undefined;
  readonly pin?: ClusterPin | undefined;
}

/** Shared by all calls of a client. */
export interface ClientContext extends BatchContext {
  readonly members: MemberDiscovery;
  /** `urgent` takes renewals of claims, and all urgent calls while the others are throttled. */
  readonly batchers: Readonly<Record<Route | 'urgent', Batcher>>;
  readonly orders: Orders;
  /** Whether calls that are sent alone keep their place among the others. */
  readonly isOrdered: boolean;
  /** What `close` waits for: calls that may have a place in a lock's queue, and its releases. */
  readonly cleanups: Set<Promise<unknown>>;
  /** Aborted when `close` no longer waits for them. */
  readonly destroyed: AbortController;
  readonly streams: StreamPool;
  readonly starts: StreamStarts;
  readonly breaker: CircuitBreaker;
}

/** Pending calls per client; further ones are refused. */
export const CALLS_MAX = 250_000;

/**
 * No attempt is started with less time left: it would just time out, and hide the more useful error
 * of the previous one.
 */
export const ATTEMPT_MIN_MS = 10;

export class Call<T> implements Waiter, RegisteredCall, QueuedCall {
  /** Its position in the registry. */
  index = 0;
  number = 0;
  deadlineMs: number;
  isExtensible = false;
  readonly pipelined: PipelineOperation | undefined;
  readonly retryState: RetryState;
  /**
   * Present if it keeps its order among the calls on its keys. It stays there until it is settled
   * and its request has ended, even if it was aborted, unless it `mayBeOvertaken`.
   */
  place: Place | undefined = undefined;
  /** It is in one of the batcher's lists. */
  isListed = false;
  /** It has a job that may be sent in a new group. */
  mayGroup: boolean;
  jobGroup: SharedOperation | undefined = undefined;
  /** It is waiting to be sent by the batcher, or for the response to its batch. */
  isWaiting = false;
  /** The batch that it was sent in, possibly alone; undefined once that request has ended. */
  batch: SharedRequest | undefined = undefined;
  traceparent: string | undefined = undefined;
  /**
   * Present for a write that has been sent. Invariants: once the outcome of an attempt is unknown,
   * all later ones use the same number; a call that has a number of the open session never waits
   * for a call that has none.
   */
  sequence: SequenceNumber | undefined = undefined;
  readonly #context: ClientContext;
  readonly #operation: Operation<T>;
  readonly #limits: CallLimits;
  /** Where its attempts so far have gone. */
  #cluster: KnownCluster;
  /** Ends the current attempt. */
  #settle: (result: AttemptResult<unknown>) => void = () => undefined;
  /** It is a write that waits for the start of a stream. */
  #isHeld = false;
  #isCancelled = false;
  #isSettled = false;
  #endBackoff: (() => void) | undefined = undefined;
  /** Aborts the request of this call only. */
  #stop: RequestSignal | undefined = undefined;

  constructor(context: ClientContext, operation: Operation<T>, limits: CallLimits) {
    const startMs = context.clock.nowMs();
    this.deadlineMs = startMs + limits.timeoutMs;
    this.pipelined = operation.pipelined;
    this.mayGroup = operation.pipelined?.job !== undefined;
    this.retryState = new RetryState(operation, context, startMs);
    this.#context = context;
    this.#operation = operation;
    this.#limits = limits;
    this.#cluster = context.identity.cluster;
  }

  /** Resolves with the result of the call. Rejects with a `KVError`. */
  async run(): Promise<T> {
    const { calls, orders, isOrdered, starts } = this.#context;
    const { signal, pin } = this.#limits;
    admit(this.#context, this.#limits);
    calls.add(this);
    const removeListener = signal && onAbort(signal, () => this.cancel());
    const { claims } = this;
    if (
      (isOrdered || this.pipelined !== undefined) &&
      this.#operation.route === 'leader' &&
      claims.length > 0
    )
      this.place = new Place(orders.current, this, claims);
    this.#isHeld = starts.isPending && this.retry !== 'read';
    try {
      for (;;) {
        const result = await new Promise<AttemptResult<unknown>>((resolve) => {
          this.#settle = resolve;
          if (this.#isHeld) this.#waitForStarts();
          else this.#send();
        });
        if ('value' in result || result.failure.retryable === false) calls.recordAnswer(this);
        if ('value' in result) {
          if (pin !== undefined) pin.cluster ??= this.#cluster;
          return result.value as T;
        }
        await this.#backOff(result);
      }
    } finally {
      this.#isSettled = true;
      calls.delete(this);
      this.sequence?.release();
      this.leaveGroup();
      removeListener?.();
      if (this.batch === undefined) this.place?.leave();
    }
  }

  get retry(): Retry {
    return this.#operation.retry;
  }

  get isUrgent(): boolean {
    return this.#operation.isUrgent === true;
  }

  get isApart(): boolean {
    return this.#operation.isRenewal === true || (this.isUrgent && this.#context.calls.isThrottled);
  }

  get claims(): readonly KeyClaim[] {
    return this.#operation.claims ?? [];
  }

  get #isClosed(): boolean {
    return this.#limits.closed.some(({ aborted }) => aborted);
  }

  nodeRequest(): NodeRequest {
    return this.retryState.nodeRequest();
  }

  /**
   * Makes a write wait for a sequence number. Must not be called while earlier calls on the same
   * key are waiting, since it might take the last free number.
   */
  waitForNumber(): void {
    this.isWaiting = false;
    this.#context.sessions.wait(this);
  }

  onFree(): void {
    this.#makeWay();
    this.#context.batchers[this.isApart ? 'urgent' : this.#operation.route].offer(this);
  }

  #makeWay(): void {
    const { place } = this;
    if (this.#operation.mayBeOvertaken !== true || !this.#context.calls.isThrottled) return;
    this.place = undefined;
    // Not at once, since thousands behind it may make way in turn, which would overflow the stack.
    void Promise.resolve().then(() => place?.leave());
  }

  /**
   * Must precede each attempt, in the same turn. False if the call has failed instead, since it
   * can't follow the client to a new cluster: a backup may contain a write of unknown outcome, and
   * a new session would apply it again.
   */
  prepareAttempt(): boolean {
    const { cluster } = this.#context.identity;
    const isUncertain = this.retryState.outcome === 'unknown';
    const bound = this.#limits.pin?.cluster ?? (isUncertain ? this.#cluster : cluster);
    if (bound !== cluster || (isUncertain && this.#cluster !== cluster)) {
      const code = isUncertain && this.retry === 'session' ? 'session-expired' : 'wrong-cluster';
      this.isWaiting = false;
      this.#settle({ origin: undefined, failure: { ...replacedFailure(bound), code } });
      return false;
    }
    this.#cluster = cluster;
    const { sequence } = this;
    if (sequence !== undefined && sequence.session.cluster !== cluster) {
      this.sequence = undefined;
      sequence.release();
    }
    return true;
  }

  /** Called when its turn has come, if no batch takes it. */
  proceedAlone(): void {
    const { nodes, sessions } = this.#context;
    if (!this.prepareAttempt()) return;
    this.isWaiting = false;
    if (this.#lacksNumber) sessions.wait(this);
    else void this.sendAlone(nodes.pick(this.nodeRequest()));
    if (this.place?.isFollower === true) this.place.leave();
  }

  /** Called when the request of its batch has ended. */
  leaveBatch(): void {
    this.batch = undefined;
    if (this.#isSettled) this.place?.leave();
    else if (this.isWaiting) this.onFree();
  }

  leaveGroup(): void {
    this.jobGroup?.sequence?.release();
    this.jobGroup = undefined;
  }

  resume(result: SequenceNumber | FailedAttempt): void {
    if ('failure' in result) {
      this.#settle(result);
      return;
    }
    this.sequence = result;
    this.#send();
  }

  /** Resolves when the request has ended. */
  async sendAlone(origin: string): Promise<void> {
    this.isWaiting = false;
    this.isExtensible = false;
    const session = this.sequence?.header();
    const { isSlow, spec } = this.#operation;
    const send = isSlow === true && spec.isLongPoll !== true ? attemptWithHedges : attempt;
    this.#settle(await send(this.#context, this.#operation, origin, this.#attemptLimits(), session));
  }

  /** Receives its result from the response to its batch, unless it has stopped waiting. */
  receive(origin: string, result: CallResponse): void {
    if (!this.isWaiting) return;
    this.isWaiting = false;
    this.#settle(resultOf(this.#operation, result, origin));
  }

  /** Called at the deadline. A request that was sent alone times out by itself. */
  expire(): void {
    this.#stopWaiting(true);
  }

  cancelIfClosed(): void {
    if (this.#isClosed) this.cancel();
  }

  /** Called when its signal is aborted, or its client or namespace is closed. */
  cancel(): void {
    this.#isCancelled = true;
    this.#stopWaiting(false);
    this.#stop?.abort();
    this.#endBackoff?.();
  }

  /** Stops waiting for a sequence number, for its turn, or for a batch. */
  #stopWaiting(isTimeout: boolean): void {
    const ms = this.deadlineMs - this.retryState.attemptStartMs;
    const sessionFailure = this.#context.sessions.cancelWait(this, ms, isTimeout);
    if (sessionFailure !== undefined) this.#settle(sessionFailure);
    if (!this.isWaiting && !this.#isHeld) return;
    const cause = this.#isHeld ? ', since it follows a watch whose start no node has confirmed' : '';
    this.isWaiting = this.#isHeld = false;
    const origin = this.batch?.isSent === true ? this.batch.origin : undefined;
    this.batch?.leave(isTimeout);
    const what = origin === undefined ? 'it could not be sent' : `no response from ${origin}`;
    const message = `${what} within ${Math.round(ms)} ms${cause}`;
    const outcome = origin === undefined ? 'not-applied' : 'unknown';
    this.#settle({ origin, failure: { code: 'timeout', message, retryable: true, outcome } });
  }

  get #lacksNumber(): boolean {
    return this.retry === 'session' && this.sequence === undefined;
  }

  #waitForStarts(): void {
    this.isExtensible = this.#limits.isDefault;
    this.#context.starts.wait(() => {
      if (!this.#isHeld) return;
      this.#isHeld = false;
      this.#send();
    });
  }

  #send(): void {
    const { sessions } = this.#context;
    this.isExtensible = this.#limits.isDefault;
    // A batch assigns sequence numbers to its calls.
    if (this.pipelined !== undefined && this.#lacksNumber && !sessions.isOpen)
      sessions.wait(this, () => this.#send());
    else {
      this.isWaiting = true;
      this.onFree();
    }
  }

  #attemptLimits(): AttemptLimits {
    this.#stop ??= new RequestSignal();
    return {
      remainingMs: Math.max(0, this.deadlineMs - this.#context.clock.nowMs()),
      signal: this.#stop,
      traceparent: this.traceparent,
    };
  }

  /** Waits until the next attempt is due. Throws the error of the call if there is none. */
  async #backOff(failed: FailedAttempt): Promise<void> {
    const { clock } = this.#context;
    this.retryState.recordFailure(failed.failure);
    // What may have been applied must be repeated as it was.
    if (this.retryState.outcome === 'unknown') this.mayGroup = false;
    else this.leaveGroup();
    if (isThrottle(failed.failure)) this.#slowDown(failed.failure);
    const nextMs = this.#isCancelled ? undefined : this.#nextAttemptMs(failed);
    const isInTime = nextMs !== undefined && nextMs + ATTEMPT_MIN_MS < this.deadlineMs;
    if (isInTime) await this.#sleep(Math.max(0, nextMs - clock.nowMs()));
    if (this.#isCancelled) throw this.#stopError();
    // A busy event loop may have delayed the timer.
    if (!isInTime || clock.nowMs() >= this.deadlineMs)
      throw this.retryState.toError(failed.failure, this.#limits.key);
  }

  /** Only a time limit that was given for this call ends its wait for a limit of the cluster. */
  #slowDown({ retryAfterMs = 0 }: Failure): void {
    const deadlineMs = this.#context.calls.recordThrottle(retryAfterMs);
    if (this.#limits.isDefault) this.deadlineMs = Math.max(this.deadlineMs, deadlineMs);
    this.#makeWay();
    if (this.retryState.outcome === 'unknown') return;
    // Its number would hold up the window of the session, and with it the renewals. Later calls on
    // its keys were refused with it, and give up theirs too.
    this.sequence?.release();
    this.sequence = undefined;
  }

  /** Without a signal, which costs more than a call, since a whole burst may back off at once. */
  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#context.clock.after(ms, resolve);
      this.#endBackoff = () => {
        cancel();
        resolve();
      };
    });
  }

  /** When the next attempt is due; undefined if the failure is final. */
  #nextAttemptMs(failed: FailedAttempt): number | undefined {
    const { code } = failed.failure;
    if (code !== 'session-expired' && code !== 'session-conflict')
      return this.retryState.nextAttemptMs(failed);
    this.sequence?.session.end();
    const nextMs = this.retryState.nextSessionMs(failed.failure);
    if (nextMs === undefined) return undefined;
    this.sequence?.release();
    this.sequence = undefined;
    return nextMs;
  }

  #stopError(): KVError {
    return stopError(this.#limits, this.retryState.outcome);
  }
}

/** Throws the error of a call that must not even start. */
export function admit({ calls }: ClientContext, limits: CallLimits): void {
  if (calls.size >= CALLS_MAX) {
    const message = `this client has ${CALLS_MAX} pending calls; wait for some of them`;
    throw createError({ code: 'overloaded', message, retryable: true });
  }
  if (limits.signal?.aborted === true || limits.closed.some(({ aborted }) => aborted))
    throw stopError(limits);
}

/** The error of an aborted call, or of one whose client was closed. */
export function stopError(
  { closed, signal, key }: Pick<CallLimits, 'closed' | 'signal' | 'key'>,
  outcome: Outcome = 'not-applied',
): KVError {
  const note = outcomeNote(outcome);
  const closing = closed.find(({ aborted }) => aborted);
  if (closing !== undefined) {
    const given: unknown = closing.reason;
    // Without a cause, the signal makes up an `AbortError`.
    if (!(given instanceof Error) || given.name === 'AbortError')
      return createError({ code: 'closed', message: `the client is closed${note}`, outcome, key });
    const message = `the client is closed: ${given.message}${note}`;
    return createError({ code: 'closed', message, outcome, key, cause: given });
  }
  const cause: unknown = signal?.reason;
  // The signal of a lock, a lease or a leadership that was lost.
  const why = cause instanceof KVError ? `: ${cause.message}` : '';
  return createError({
    code: 'aborted',
    message: `the call was aborted${why}${note}`,
    outcome,
    key,
    cause,
  });
}

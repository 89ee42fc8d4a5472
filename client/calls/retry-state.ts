/** The failed attempts of a call. Decides whether it is tried again, when, and on which node. */

import type { Outcome } from '../../api/errors.js';
import { createError, type KVError } from '../errors.js';
import type { Channel } from './attempt.js';
import type { NodeRequest } from '../nodes/pool.js';
import { type Failure, isFinalAnswer, isThrottle } from '../transport/failure.js';
import { isFailedCondition } from '../transport/response.js';
import { describeOutage, isReported } from '../nodes/describe-outage.js';
import type { FailedAttempt, Operation } from './operation.js';
import type { Session } from './sequence-number.js';
import { calculatePauseMs } from './throttle.js';

/** How often a write is retried in a new session. Once is normal after an idle period. */
const RENEWALS_MAX = 3;

type Target = Pick<Operation<unknown>, 'retry' | 'route' | 'preferred'>;

export class RetryState {
  /** The start of the next attempt, or of the current one. */
  attemptStartMs: number;
  readonly #operation: Target;
  readonly #channel: Channel;
  readonly #startedMs: number;
  /** When each node that sent `Retry-After` may be asked again. */
  #readyTimes: Map<string, number> | undefined;
  /** The node of the last attempt, if another one is to be tried next. */
  #avoided: string | undefined;
  /** How often each node has answered with `askAnotherNode`. */
  #misses: Map<string, number> | undefined;
  #isUncertain = false;
  /**
   * A rate limit refused the write under its current number. The outcome is still unknown: a proxy
   * may have sent the write twice, and the first copy may have been applied and used up the limit.
   */
  #wasRefused = false;
  /**
   * A lower bound on when any copy of the write, with its current sequence number, reached a node.
   */
  #firstSentMs = Infinity;
  #attempts = 0;
  /** Consecutive redirects. */
  #redirects = 0;
  #renewals = 0;
  /** Refusals by a rate limit, which slow the client down but don't lengthen the backoff. */
  #throttles = 0;
  /**
   * The refusals by a limit of operations or bytes, which don't count against `attemptsMax` either.
   */
  #uncountedThrottles = 0;
  /**
   * Refusals caused by other calls in the same batch, which don't count as attempts. They can't
   * repeat forever, since a batch's first call on each key, and its first read, are never refused
   * this way.
   */
  batchRefusals = 0;
  /** The last error response, as opposed to a failure without a response. */
  #lastRefusal: Failure | undefined;
  /** The last one with `askAnotherNode`. */
  #lastMiss: Failure | undefined;
  /** The last failure to connect, with its cause, such as a certificate that is not trusted. */
  #lastConnectionError: Failure | undefined;
  /** The last node that has got the request, and has not answered in time. */
  #silentOrigin: string | undefined;

  constructor(operation: Target, channel: Channel, startedMs: number) {
    this.#operation = operation;
    this.#channel = channel;
    this.#startedMs = startedMs;
    this.attemptStartMs = startedMs;
  }

  /** Whether the outcome of any attempt is unknown. */
  get isUncertain(): boolean {
    return this.#isUncertain;
  }

  /** What the caller is told if the call ends now. */
  get outcome(): Outcome {
    return this.#isUncertain || this.#wasRefused ? 'unknown' : 'not-applied';
  }

  /** The other calls of a group send the same write, so their attempts count too. */
  learnFrom(group: { readonly mayBeApplied: boolean; readonly wasRefused: boolean } | undefined): void {
    this.#isUncertain ||= group?.mayBeApplied === true;
    this.#wasRefused ||= group?.wasRefused === true;
  }

  nodeRequest(): NodeRequest {
    const { route, preferred } = this.#operation;
    const readyAt = (origin: string): number => this.#readyAt(origin);
    return { route, preferred, avoided: this.#avoided, misses: this.#misses, readyAt };
  }

  /**
   * Whether the next attempt may go to this node now. `isLastResort`: even if the last one failed
   * there.
   */
  accepts(origin: string, nowMs: number, isLastResort: boolean): boolean {
    return (isLastResort || origin !== this.#avoided) && this.#readyAt(origin) <= nowMs;
  }

  #readyAt(origin: string): number {
    return this.#readyTimes?.get(origin) ?? 0;
  }

  /**
   * @param hasNumber the attempt was sent with a sequence number, and a proxy may have repeated it
   */
  recordFailure(failure: Failure, hasNumber = false): void {
    this.#attempts += 1;
    if (failure.nodeFailed !== true) this.#lastRefusal = failure;
    if (failure.askAnotherNode === true) this.#lastMiss = failure;
    if (failure.code === 'unavailable' && failure.cause !== undefined) this.#lastConnectionError = failure;
    this.#silentOrigin = failure.silentOrigin ?? this.#silentOrigin;
    // Reads change nothing.
    if (failure.outcome === 'unknown' && this.#operation.retry !== 'read') this.#isUncertain = true;
    if (this.#mayRefuseRepetition(failure)) this.#isUncertain = true;
    if (hasNumber && isThrottle(failure)) this.#wasRefused = true;
    else if (isFinalAnswer(failure)) this.#wasRefused = false;
  }

  /**
   * Records an attempt with a sequence number. Whatever the response was, a proxy may have sent the
   * request twice.
   */
  recordSent(sentMs: number, { code, nodeFailed, outcome }: Failure): void {
    const hadNoConnection = nodeFailed === true && outcome === 'not-applied' && code !== 'shutting-down';
    if (!hadNoConnection) this.#firstSentMs = Math.min(this.#firstSentMs, sentMs);
  }

  /**
   * Whether the platform, such as a browser, may have resent a write that was applied, and this
   * failure answers the second copy. A final answer comes from the session, so it holds for both
   * copies.
   */
  #mayRefuseRepetition({ code, retryable }: Failure): boolean {
    if (this.#channel.platform.repeatsRequests !== true || this.#operation.retry !== 'session') return false;
    return retryable === true && code !== 'session-expired' && code !== 'wrong-cluster';
  }

  /** When the next attempt is due; undefined if the failure is final. */
  nextAttemptMs({ origin, failure }: FailedAttempt): number | undefined {
    const { nodes, retry } = this.#channel;
    if (this.#operation.retry === 'at-most-once' && this.outcome === 'unknown') return undefined;
    if (failure.isBatchRefusal === true) this.batchRefusals += 1;
    if (isThrottle(failure) && failure.field !== undefined) this.#uncountedThrottles += 1;
    const uncounted = this.#renewals + this.#uncountedThrottles + this.batchRefusals;
    if (this.#attempts - uncounted >= retry.attemptsMax) return undefined;
    if (isThrottle(failure)) {
      this.#throttles += 1;
      this.#avoided = undefined;
      return (this.attemptStartMs = this.#channel.clock.nowMs() + calculatePauseMs(failure));
    }
    const isMiss = failure.askAnotherNode === true && origin !== undefined;
    if (failure.retryable !== true && !isMiss) return undefined;
    if (isMiss) (this.#misses ??= new Map()).set(origin, (this.#misses.get(origin) ?? 0) + 1);
    // One redirect to the leader is normal, but two nodes that redirect to each other must not
    // cause a busy loop.
    this.#redirects = failure.redirected === true ? this.#redirects + 1 : 0;
    const isImmediate = this.#redirects === 1 || failure.isBatchRefusal === true;
    const backoff = isImmediate ? 0 : backoffMs(this.#channel, this.#attempts - this.#throttles);
    const readyMs = this.#channel.clock.nowMs() + (failure.retryAfterMs ?? 0);
    // All nodes forward such calls to the same leader, so another node would do no better, and may
    // be down.
    const isLeaderBusy =
      this.#operation.route === 'leader' &&
      (failure.code === 'overloaded' || failure.code === 'rate-limited');
    // If a node said to ask another one, don't avoid its address: that may be a load balancer, and
    // is a better choice than an unreachable node.
    this.#avoided = isLeaderBusy || isMiss || failure.isBatchRefusal === true ? undefined : origin;
    if (origin !== undefined) (this.#readyTimes ??= new Map()).set(origin, readyMs);
    // Other refusals concern only the node that responded.
    const nextMs = isLeaderBusy
      ? readyMs
      : Math.max(this.#channel.clock.nowMs(), nodes.earliest(this.nodeRequest()));
    return (this.attemptStartMs = nextMs + backoff);
  }

  /**
   * Like `nextAttemptMs`, but after the session has refused the write. Ends the session. A new one
   * can't recognise the write, so the write is sent again only if no attempt can have been applied.
   */
  planNewNumber({ code }: Failure, session: Session | undefined): number | undefined {
    session?.end();
    // A copy that was applied has kept the session alive for at least this long.
    const ttlMs = session?.ttlMs ?? 0;
    if (this.#channel.clock.nowMs() - this.#firstSentMs >= ttlMs) this.#isUncertain = true;
    if (code === 'session-conflict' || this.#isUncertain) return undefined;
    this.#wasRefused = false;
    this.#firstSentMs = Infinity;
    if (this.#renewals >= RENEWALS_MAX) return undefined;
    this.#renewals += 1;
    // A session may well expire while a limit holds its writes back.
    const isExpected = this.#renewals === 1 || this.#throttles > 0;
    const backoff = isExpected ? 0 : backoffMs(this.#channel, this.#attempts);
    return (this.attemptStartMs = this.#channel.clock.nowMs() + backoff);
  }

  /** The error that the call rejects with after this failure. */
  toError(failure: Failure, key?: string): KVError {
    const outcome = isFailedCondition(failure) ? 'not-applied' : this.outcome;
    const ms = Math.round(this.#channel.clock.nowMs() - this.#startedMs);
    const tries = this.#attempts === 1 ? '' : `, after ${this.#attempts} attempts in ${ms} ms`;
    // If other nodes are down, the last error response may explain why: that node may be waiting
    // for its first peers, for example. And a timeout explains nothing if the call's deadline cut
    // the last attempt short.
    const earlier = this.#lastRefusal ?? (failure.code === 'timeout' ? this.#lastConnectionError : undefined);
    const lastRefusal = failure.nodeFailed === true ? earlier : undefined;
    // Which node was tried last is arbitrary, so prefer a more telling error from an earlier node:
    // that there is no leader, or that its history is too short.
    const miss = failure.retryable === true || failure.nodeFailed === true ? this.#lastMiss : undefined;
    const telling =
      miss ?? (failure.code === 'unavailable' && lacksLeader(lastRefusal) ? lastRefusal : undefined);
    const main = telling ?? failure;
    const needsMajority = this.#operation.route === 'leader';
    const reported = describeOutage(
      { ...main, message: withKey(main, key) },
      this.#channel.nodes,
      needsMajority,
    );
    const other = telling === undefined ? lastRefusal : failure;
    const link = telling === undefined ? '; before that: ' : '; then: ';
    const message =
      reported.message +
      tries +
      (other === undefined || isReported(other, reported.message) ? '' : link + other.message) +
      this.#explainSilence(reported, other) +
      outcomeNote(outcome);
    return createError({
      ...reported,
      outcome,
      message,
      key: key ?? reported.key,
      cause: reported.cause ?? lastRefusal?.cause,
    });
  }

  /** A node may wait longer for a leader than an attempt lasts, so its refusal never arrives. */
  #explainSilence({ code }: Failure, other: Failure | undefined): string {
    const isUnexplained = (code === 'timeout' || code === 'unavailable') && !lacksLeader(other);
    if (this.#silentOrigin === undefined || this.#operation.route === 'any' || !isUnexplained) return '';
    return `; ${this.#silentOrigin} may be frozen, overloaded, or waiting for a leader`;
  }
}

/** Names the key of the call, unless the message does already, or is about a connection. */
function withKey({ message, nodeFailed }: Failure, key: string | undefined): string {
  const name = JSON.stringify(key ?? '');
  return key === undefined || nodeFailed === true || message.includes(name)
    ? message
    : `${message}, for the key ${name}`;
}

function lacksLeader(refusal: Failure | undefined): boolean {
  return (refusal?.code === 'no-leader' || refusal?.code === 'no-quorum') && refusal.redirected !== true;
}

/** The end of an error message if it is unknown whether the write was applied. */
export function outcomeNote(outcome: Outcome): string {
  return outcome === 'unknown' ? '; it is unknown whether the write was applied' : '';
}

/**
 * The wait before the next attempt: exponential backoff with full jitter, so that clients that
 * failed together do not retry together (M. Brooker, "Exponential Backoff and Jitter", 2015).
 */
export function backoffMs({ retry, platform }: Channel, failedAttempts: number): number {
  const bound = Math.min(retry.backoffMaxMs, retry.backoffBaseMs * 2 ** Math.min(failedAttempts - 1, 30));
  return platform.random() * bound;
}

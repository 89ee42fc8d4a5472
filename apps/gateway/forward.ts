/** Forwards a request to the leader, and retries it on other nodes while that is safe. */

import type { OutgoingHttpHeaders } from 'node:http';
import { formatCallerTimeout, TIMEOUT_HEADER } from '../../api/caller-timeout.js';
import { type ErrorCode, type Outcome, PROBLEM_TYPE } from '../../api/errors.js';
import type { Retry } from '../../api/operations/operation.js';
import { PATHS } from '../../api/paths.js';
import { HEADERS } from '../../api/types.js';
import { recordOutcome, type Channel } from '../../client/calls/attempt.js';
import type { FailedAttempt } from '../../client/calls/operation.js';
import type { OrderingKey } from '../../client/calls/ordering/ordering-keys.js';
import { RetryState } from '../../client/calls/retry-state.js';
import type { SequenceNumber } from '../../client/calls/sequence-number.js';
import type { AbortSignalLike } from '../../client/options.js';
import { type Failure, isThrottle } from '../../client/transport/failure.js';
import { hintsOf, interpret, isFailedCondition } from '../../client/transport/response.js';
import { replacedFailure } from '../../client/nodes/known-cluster.js';
import { calculateResponseMs, type Exchange, isLargeUpload } from '../../client/transport/transport.js';
import { sleep } from '../../client/transport/signals.js';
import { createSequenceNumbers, waitForAbandoned } from './sequence-numbers.js';
import { isFrozen, requestBackup } from './request-backup.js';
import type { RequestKind } from './request-kind.js';
import type { Streaming, Upstream, UpstreamRequest } from './upstream.js';

export interface ForwardRequest {
  readonly method: string;
  /** Including the query. */
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
  readonly body: Buffer;
  readonly kind: RequestKind;
  /** The keys that a write may change. Only called if some write has been abandoned. */
  readonly listKeys: () => readonly OrderingKey[];
  /** The slot of the request's flow (`flows.ts`). */
  readonly slot: number;
  readonly timeoutMs: number;
  /** How long the client waits for the answer; Infinity if it has not said that. */
  readonly callerTimeoutMs: number;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignalLike;
}

type NodeResponse = Extract<Exchange, { readonly kind: 'response' }>;

/** The response for the client. */
export type Reply =
  | NodeResponse
  | Streaming
  | { readonly kind: 'problem'; readonly code: ErrorCode; readonly detail: string };

export type Forward = (request: ForwardRequest) => Promise<Reply>;

export function problem(code: ErrorCode, detail: string): Reply {
  return { kind: 'problem', code, detail };
}

/** Errors that are about the session of a write, not about the node. */
const SESSION_CODES: ReadonlySet<string> = new Set(['session-expired', 'session-conflict']);

/** @param onRetry called when an attempt on this node has failed and the request will be retried */
export function createForwarder(
  channel: Channel,
  upstream: Upstream,
  onRetry: (origin: string, code: string) => void,
): Forward {
  const nextNumber = createSequenceNumbers(channel);
  const forwarder = {
    channel,
    upstream,
    onRetry,
    nextNumber,
    send: sendGuarded,
    streamNodes: new Map<string, string>(),
  };
  return (request) => (request.kind.isBackup === true ? forwardBackup : forward)(forwarder, request);
}

/** Detecting a frozen node outlasts the request's timeout, so the other nodes get a new one. */
async function forwardBackup(forwarder: Forwarder, request: ForwardRequest): Promise<Reply> {
  let last: Exchange | Streaming | undefined;
  const send: Forwarder['send'] = async (channel, upstream, sent) => {
    last = await requestBackup(upstream, channel, sent);
    return last;
  };
  const forBackups = { ...forwarder, send };
  const reply = await forward(forBackups, request);
  const isRepeated = last?.kind === 'failed' && isFrozen(last) && forwarder.channel.nodes.origins.length > 1;
  return isRepeated ? forward(forBackups, request) : reply;
}

interface Forwarder {
  readonly channel: Channel;
  readonly upstream: Upstream;
  readonly onRetry: (origin: string, code: string) => void;
  readonly nextNumber: ReturnType<typeof createSequenceNumbers>;
  readonly send: typeof sendGuarded;
  /** The node of each open stream of watches, by the path that changes the stream. */
  readonly streamNodes: Map<string, string>;
}

/** Notes what the exchange says about its node. Returns the failure, unless it has succeeded. */
function recordExchange({ nodes }: Channel, origin: string, exchange: Exchange): Failure | undefined {
  const isSuccess = exchange.kind === 'response' && exchange.status < 400 && exchange.status !== 307;
  // Only the client needs the body of a success, so the gateway doesn't parse it.
  if (isSuccess) {
    recordOutcome(nodes, origin, hintsOf(exchange.headers), undefined);
    return undefined;
  }
  const result = interpret(origin, [], exchange);
  const failure = 'failure' in result ? result.failure : undefined;
  recordOutcome(nodes, origin, result, failure);
  return failure;
}

async function forward(
  { channel, upstream, onRetry, nextNumber, send, streamNodes }: Forwarder,
  { method, path, headers, body, kind, listKeys, slot, timeoutMs, callerTimeoutMs, signal }: ForwardRequest,
): Promise<Reply> {
  const { nodes, identity, clock } = channel;
  const startMs = clock.nowMs();
  const endMs = startMs + timeoutMs;
  const callerEndMs = Math.min(endMs, startMs + callerTimeoutMs);
  const takeNumber = () => nextNumber(kind, slot, endMs, signal);
  const first = await takeNumber();
  if (first !== undefined && 'failure' in first) return explainNoSession(first);
  let sequence = first;
  const policy = kind.takesSession && first === undefined ? 'at-most-once' : kind.retry;
  const preferred = streamNodes.get(path);
  const state = new RetryState({ route: kind.route, retry: policy, preferred }, channel, startMs);
  let { cluster } = identity;
  /** It says more than the failure of a node that was asked afterwards. */
  let miss: NodeResponse | undefined;
  let mayStillApply = false;
  try {
    for (;;) {
      const isFree = await waitForAbandoned(clock, sequence, listKeys, callerEndMs, signal);
      if (!isFree) return explainBlocked(state.outcome);
      // A backup may contain the write, and the new cluster would not recognise it.
      if (cluster.isReplaced() && state.outcome === 'unknown')
        return problem('timeout', state.toError(replacedFailure(cluster)).message);
      ({ cluster } = identity);
      if (sequence !== undefined && sequence.session.cluster !== cluster) {
        const next = await takeNumber();
        if (next === undefined || 'failure' in next) return explainNoSession(next);
        sequence.release();
        sequence = next;
        continue;
      }
      const sentMs = clock.nowMs();
      const origin = nodes.pick(state.nodeRequest());
      const limits = calculateLimits(channel, endMs, body, policy, kind.isStream);
      const all = addHeaders(headers, Math.min(limits.responseMs, callerEndMs - sentMs), sequence);
      const sent = { origin, method, path, headers: all, body, slot, signal, ...limits };
      const needsAnswer = policy === 'at-most-once' || sequence?.session.mayHaveExpired(sentMs) === true;
      mayStillApply = true;
      const exchange = await send(channel, upstream, sent, mayEndEarly(kind, sent, needsAnswer));
      if (exchange.kind === 'streaming') return rememberStream(streamNodes, exchange, origin);
      if (signal.aborted) return problem('timeout', 'the client has disconnected');
      const failure = recordExchange(channel, origin, exchange);
      mayStillApply = failure !== undefined && !isFailedCondition(failure);
      if (!mayStillApply) sequence?.session.recordUse(sentMs);
      if (failure === undefined) return exchange as NodeResponse;
      state.recordFailure(failure);
      mayStillApply &&= state.outcome === 'unknown';
      if (sequence !== undefined) state.recordSent(sentMs, failure);
      if (failure.askAnotherNode === true) miss = exchange as NodeResponse;
      let resumeMs: number | undefined;
      if (sequence !== undefined && SESSION_CODES.has(failure.code)) {
        resumeMs = state.planNewNumber(failure, sequence.session);
        sequence.release();
        const next = resumeMs === undefined ? undefined : await takeNumber();
        sequence = next === undefined || 'failure' in next ? undefined : next;
        // Without a sequence number, the nodes could not deduplicate a retry.
        if (sequence === undefined) return finalReply(exchange, failure, state);
      } else if (isUncertainExpiry(failure, state)) return problem('timeout', state.toError(failure).message);
      else if (!isThrottle(failure) || waitsForLimit(kind, failure, callerEndMs - clock.nowMs()))
        resumeMs = state.nextAttemptMs({ origin, failure });
      if (resumeMs === undefined || resumeMs >= endMs)
        return (failure.retryable === true ? miss : undefined) ?? finalReply(exchange, failure, state);
      onRetry(origin, failure.code);
      await sleep(clock, resumeMs - clock.nowMs(), signal);
    }
  } finally {
    if (mayStillApply) sequence?.session.abandon(sequence.number, listKeys());
    sequence?.release();
  }
}

function explainNoSession(failed: FailedAttempt | undefined): Reply {
  const { code, message = 'the new cluster rejected the session request' } = failed?.failure ?? {};
  if (code !== 'overloaded' && code !== 'rate-limited') return problem('no-leader', message);
  return problem(code, `the gateway can't open a session: ${message}`);
}

/** The SDK would take this error for the answer to its only attempt, and send the write again. */
function isUncertainExpiry({ code }: Failure, { outcome }: RetryState): boolean {
  return code === 'session-expired' && outcome === 'unknown';
}

function explainBlocked(outcome: Outcome): Reply {
  const detail =
    'timed out waiting until an earlier write of this key, which was given up, can no longer be applied';
  return problem(outcome === 'unknown' ? 'timeout' : 'overloaded', detail);
}

function sendGuarded(
  channel: Channel,
  upstream: Upstream,
  request: UpstreamRequest,
  isRepeatable: boolean,
): Promise<Exchange | Streaming> {
  return channel.silence.guard({ isRepeatable, ...request }, (guarded) => upstream.send(guarded));
}

function mayEndEarly({ isBatch }: RequestKind, sent: UpstreamRequest, needsAnswer: boolean): boolean {
  return isBatch === true || (!needsAnswer && isPrompt(sent));
}

/** Whether a healthy node responds at once. A watch gets its headers early, unlike a long poll. */
function isPrompt({ isStream, path, body }: UpstreamRequest): boolean {
  return (!isStream || path.startsWith(`${PATHS.watch}?`)) && !isLargeUpload(body?.length);
}

/**
 * The gateway does not wait on behalf of the SDK, which slows down by itself, and would mistake
 * that wait for a node that hangs.
 */
function waitsForLimit({ isFromSdk }: RequestKind, { retryAfterMs = 0 }: Failure, leftMs: number): boolean {
  return !isFromSdk && retryAfterMs < leftMs;
}

/** @param waitMs how long both the gateway and its client wait for this attempt */
function addHeaders(
  given: OutgoingHttpHeaders,
  waitMs: number,
  sequence: SequenceNumber | undefined,
): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = Object.assign({}, given);
  headers[TIMEOUT_HEADER] = formatCallerTimeout(waitMs);
  if (sequence !== undefined) headers[HEADERS.session] = sequence.header();
  return headers;
}

function rememberStream(streamNodes: Map<string, string>, stream: Streaming, origin: string): Streaming {
  const { response } = stream;
  const id = response.headers[HEADERS.stream.toLowerCase()];
  if (typeof id !== 'string') return stream;
  const path = `${PATHS.changeStream}?id=${id}`;
  streamNodes.set(path, origin);
  response.once('close', () => streamNodes.delete(path));
  return stream;
}

/** A request that can't be retried may wait for its response until the deadline. */
function calculateLimits(
  { clock, retry }: Channel,
  endMs: number,
  body: Buffer,
  policy: Retry,
  isStream: boolean,
) {
  const isOnlyAttempt = isStream || policy === 'at-most-once';
  const remainingMs = Math.max(1, endMs - clock.nowMs());
  const phaseMs = Math.min(retry.attemptTimeoutMs, remainingMs);
  const responseMs = isOnlyAttempt ? remainingMs : calculateResponseMs(phaseMs, remainingMs, body.length);
  return { remainingMs, phaseMs, responseMs, isStream };
}

/**
 * The reply once no retry is left: the node's response, with the outcome `unknown` if an earlier
 * attempt may have been applied.
 */
function finalReply(exchange: Exchange, failure: Failure, state: RetryState): Reply {
  const { message, outcome } = state.toError(failure);
  if (exchange.kind !== 'response' || exchange.status === 307)
    return problem(outcome === 'unknown' ? 'timeout' : 'no-leader', message);
  const isProblem = String(exchange.headers['content-type']).startsWith(PROBLEM_TYPE);
  if (outcome !== 'unknown' || !isProblem) return exchange;
  const body = JSON.parse(new TextDecoder().decode(exchange.body)) as object;
  return {
    ...exchange,
    body: Buffer.from(JSON.stringify({ ...body, outcome: 'unknown' satisfies Outcome })),
  };
}

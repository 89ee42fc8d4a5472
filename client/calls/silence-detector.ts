/**
 * Ends the requests to a silent node before their attempts time out, so that they can be retried on
 * another node. A late response may only mean a slow call, so there are three steps, and any data
 * from the node starts them over:
 *
 * 1. Requests are pending, and the node sends nothing for a while. It gets a probe, `GET /livez`.
 * 2. The probe stays unanswered for as long again. The other nodes get a probe.
 * 3. One of them answers, so the client's own network works and a retry has somewhere to go.
 *
 * Retries would add to an overloaded node's work. Its kernel still accepts the probe's connection,
 * which stops the steps, and the waits also grow with the node's response times.
 *
 * Requests also end if a probe or a late response shows that the leader has changed. They are then
 * probably stuck behind the former leader's disk, or were forwarded to a leader that is gone.
 */

import { OPERATIONS } from '../../api/operations/table.js';
import type { Clock } from '../clock.js';
import { type Platform, runInBackground } from '../platform.js';
import type { RetryPolicy } from '../settings.js';
import type { NodePool } from '../transport/nodes.js';
import { hintsOf } from '../transport/response.js';
import { afterRunning, RequestSignal } from '../transport/signals.js';
import type { Exchange, Request, ResponseHeaders, Transport } from '../transport/transport.js';

/** Each of the two waits lasts this long, plus twice the node's recent response time. */
const WAIT_MS_MIN = 300;

/** The response time that is assumed for a node that has not answered yet. */
const INITIAL_RESPONSE_MS = 250;

/** The weight of a faster response in the estimate, as in RFC 6298. A slower one replaces it. */
const DECAY = 1 / 8;

/**
 * How long the leader that a node has named is compared with its later responses. After a longer
 * silence, a different name may reflect an election from long before the request.
 */
const LEADER_HINT_MS_MAX = 10_000;

type Target = Pick<Request, 'origin' | 'signal' | 'isRepeatable'>;
type Result = Exchange | { readonly kind: 'streaming' };

interface NodeState {
  readonly origin: string;
  /** The signals that end the pending repeatable requests. */
  readonly repeatable: Set<RequestSignal>;
  /** The number of all pending requests. */
  requests: number;
  responseMs?: number;
  /** The leader that the node has named last, and when. */
  leader?: string;
  leaderMs: number;
  probe?: Promise<Exchange> | undefined;
  /** The latest probe has got its connection, so the node's machine is up. */
  isAccepting?: boolean;
  /** Cancels the current step. */
  cancel?: (() => void) | undefined;
}

export class SilenceDetector {
  readonly #pool: NodePool;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #retry: RetryPolicy;
  readonly #connectionsMax: number;
  readonly #nodes = new Map<string, NodeState>();

  /** @param transport sends the probes. With a token, a browser would need a preflight first. */
  constructor(pool: NodePool, transport: Transport, platform: Platform, retry: RetryPolicy) {
    this.#pool = pool;
    this.#transport = transport;
    this.#clock = platform.clock;
    this.#retry = retry;
    this.#connectionsMax = platform.connectionsPerNodeMax ?? Infinity;
  }

  /** Sends a request. If it is repeatable and its node goes silent, it fails as a timeout. */
  async guard<T extends Target, R extends Result>(request: T, send: (request: T) => Promise<R>): Promise<R> {
    const node = this.#getNode(request.origin);
    const mayEndEarly = request.isRepeatable === true && this.#retry.leavesSilentNodes;
    node.requests += 1;
    const result = await (mayEndEarly ? this.#sendRepeatable(node, request, send) : send(request));
    node.requests -= 1;
    if ('headers' in result || node.repeatable.size === 0) this.#restart(node);
    return result;
  }

  /** Asks whether the node is alive. Concurrent callers share one request. */
  probe(origin: string): Promise<Exchange> {
    return this.#probe(this.#getNode(origin));
  }

  async #sendRepeatable<T extends Target, R extends Result>(
    node: NodeState,
    request: T,
    send: (request: T) => Promise<R>,
  ): Promise<R> {
    const startMs = this.#clock.nowMs();
    const signal = new RequestSignal();
    const abort = (): void => signal.abort();
    if (request.signal.aborted) abort();
    request.signal.addEventListener('abort', abort);
    node.repeatable.add(signal);
    if (node.repeatable.size === 1) this.#restart(node);
    const result = await send({ onProgress: () => this.#restart(node), ...request, signal });
    node.repeatable.delete(signal);
    // The caller's signal must still be able to close a stream.
    if (result.kind !== 'streaming') request.signal.removeEventListener('abort', abort);
    const tookMs = this.#clock.nowMs() - startMs;
    if (result.kind === 'response') {
      node.responseMs = Math.max(tookMs, DECAY * tookMs + (1 - DECAY) * (node.responseMs ?? 0));
      const leader = this.#getRecentLeader(node);
      this.#recordLeader(node, result.headers);
      const hasMoved =
        leader !== undefined && node.leader !== leader && !node.origin.endsWith(`//${node.leader ?? ''}`);
      if (hasMoved && tookMs >= WAIT_MS_MIN) for (const other of node.repeatable) other.abort();
    }
    const wasSilent = result.kind === 'failed' && signal.aborted && !request.signal.aborted;
    return wasSilent ? { ...result, timedOutMs: tookMs } : result;
  }

  #restart(node: NodeState): void {
    node.cancel?.();
    node.cancel = undefined;
    if (node.repeatable.size === 0) return;
    const waitMs = WAIT_MS_MIN + 2 * (node.responseMs ?? INITIAL_RESPONSE_MS);
    node.cancel = afterRunning(this.#clock, waitMs, () => this.#suspect(node, waitMs));
  }

  #suspect(node: NodeState, waitMs: number): void {
    // A probe that waits for a connection would look like silence. Watches take a connection too.
    const hasFreeConnection = node.requests + 1 < this.#connectionsMax;
    if (!hasFreeConnection || this.#pool.listAlternatives(node.origin).length === 0) {
      this.#restart(node);
      return;
    }
    const leader = this.#getRecentLeader(node);
    const overdue = [...node.repeatable];
    const startMs = this.#clock.nowMs();
    void this.#probe(node).then((answer) => {
      if (answer.kind !== 'response') return;
      // A node that is slow to answer a probe gets its next one later.
      node.responseMs = Math.max(node.responseMs ?? INITIAL_RESPONSE_MS, this.#clock.nowMs() - startMs);
      this.#restart(node);
      this.#recordLeader(node, answer.headers);
      if (leader === undefined || node.leader === leader) return;
      for (const signal of overdue) if (node.repeatable.has(signal)) signal.abort();
    });
    node.cancel = afterRunning(this.#clock, waitMs, () => this.#leaveIfOthersAnswer(node));
  }

  #leaveIfOthersAnswer(node: NodeState): void {
    if (node.isAccepting === true) return;
    let isSilent = true;
    node.cancel = () => (isSilent = false);
    for (const other of this.#pool.listAlternatives(node.origin))
      void this.probe(other).then((answer) => {
        if (!isSilent || node.isAccepting === true || answer.kind !== 'response' || answer.status >= 500)
          return;
        for (const signal of node.repeatable) signal.abort();
      });
  }

  #probe(node: NodeState): Promise<Exchange> {
    node.probe ??= runInBackground(async () => {
      const { origin } = node;
      node.isAccepting = false;
      const answer = await this.#transport.exchange({
        method: 'GET',
        origin,
        url: origin + OPERATIONS.livez.path,
        headers: {},
        onNewConnection: () => (node.isAccepting = true),
        signal: new RequestSignal(),
        remainingMs: this.#retry.attemptTimeoutMs,
        phaseMs: this.#retry.attemptTimeoutMs,
      });
      node.probe = undefined;
      this.#restart(node);
      return answer;
    });
    return node.probe;
  }

  #getNode(origin: string): NodeState {
    const known = this.#nodes.get(origin);
    if (known !== undefined) return known;
    const { origins } = this.#pool;
    for (const old of this.#nodes.keys()) if (!origins.includes(old)) this.#nodes.delete(old);
    const node: NodeState = { origin, repeatable: new Set(), requests: 0, leaderMs: -Infinity };
    this.#nodes.set(origin, node);
    return node;
  }

  #getRecentLeader({ leader, leaderMs }: NodeState): string | undefined {
    return this.#clock.nowMs() - leaderMs <= LEADER_HINT_MS_MAX ? leader : undefined;
  }

  #recordLeader(node: NodeState, headers: ResponseHeaders): void {
    const { leader } = hintsOf(headers);
    if (typeof leader !== 'string') return;
    node.leader = leader;
    node.leaderMs = this.#clock.nowMs();
  }
}

/**
 * Whether a probe has timed out. A refused connection is not silence: the node may be at its
 * connection limit, or finishing its requests before it stops.
 */
export function isUnanswered(probe: Exchange): boolean {
  return probe.kind === 'failed' && probe.timedOutMs !== undefined;
}

export function withSilenceDetector(transport: Transport, detector: SilenceDetector): Transport {
  const send = (request: Request): Promise<Exchange> => transport.exchange(request);
  return {
    exchange: (request) => detector.guard(request, send),
    stream: (request) => transport.stream(request),
    destroy: () => transport.destroy(),
  };
}

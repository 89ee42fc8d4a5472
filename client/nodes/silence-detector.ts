/**
 * Ends the requests to a silent node before their attempts time out, so that they can be retried on
 * another node. A late response may only mean a slow call, so there are three steps, and any data
 * from the node starts them over:
 *
 * 1. Requests are pending, and the node sends nothing for a while. It gets a probe, `GET /livez`.
 * 2. The probe stays unanswered for as long again. The other nodes get a probe.
 * 3. One of them answers, so the client's own network works and a retry has somewhere to go.
 *
 * Retries would add to an overloaded node's work, so the waits grow with the node's response times.
 * An overloaded node's kernel also still accepts the probe's connection, as a frozen node's does.
 * The third step then keeps asking the other nodes, until one names a new leader or leads itself.
 * Another address for the leader is not enough, since it may be the same node's, behind a port map.
 *
 * Requests also end if a probe or a late response shows that the leader has changed. They are then
 * probably stuck behind the former leader's disk, or were forwarded to a leader that is gone.
 */

import { OPERATIONS } from '../../api/operations/table.js';
import { UNREACHABLE_CODES } from '../../api/unreachable-codes.js';
import type { Clock } from '../clock.js';
import { isRecord } from '../json.js';
import { type Platform, runInBackground } from '../platform.js';
import type { NodePool } from './pool.js';
import { readLeader } from '../transport/response.js';
import { afterRunning, RequestSignal } from '../transport/signals.js';
import type { Exchange, Request, ResponseHeaders, Transport } from '../transport/transport.js';
import { ResponseTime } from './response-time.js';

/** Each of the two waits lasts this long, plus twice the node's recent response time. */
const WAIT_MS_MIN = 300;

/** The third step asks for the leader every 100 ms, or less often if the node has been slow. */
const POLLS_PER_WAIT = 3;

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
  readonly responseTime: ResponseTime;
  /** The leader that the node has named last, and when. */
  leader?: string;
  leaderMs: number;
  probe?: Promise<Exchange> | undefined;
  /** The latest probe has got its connection, so the node's machine is up. */
  isAccepting?: boolean;
  /** The node has not yet answered a request for its leader. */
  isPolled?: boolean;
  /** Cancels the current step. */
  cancel?: (() => void) | undefined;
}

/** The client's retry settings that concern silent nodes. */
interface ProbePolicy {
  readonly attemptTimeoutMs: number;
  readonly leavesSilentNodes: boolean;
}

export class SilenceDetector {
  readonly #pool: NodePool;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #retry: ProbePolicy;
  readonly #connectionsMax: number;
  readonly #nodes = new Map<string, NodeState>();
  /** The repeatable requests to all nodes, and the callers of `probe`. */
  #waiters = 0;
  #stopProbes: RequestSignal | undefined;

  /** @param transport sends the probes. With a token, a browser would need a preflight first. */
  constructor(pool: NodePool, transport: Transport, platform: Platform, retry: ProbePolicy) {
    this.#pool = pool;
    this.#transport = transport;
    this.#clock = platform.clock;
    this.#retry = retry;
    this.#connectionsMax = platform.connectionsPerNodeMax ?? Infinity;
  }

  /** Sends a request. A repeatable request fails as a timeout if its node goes silent. */
  guard<T extends Target, R extends Result>(request: T, send: (request: T) => Promise<R>): Promise<R> {
    const node = this.#getNode(request.origin);
    node.requests += 1;
    return request.isRepeatable === true && this.#retry.leavesSilentNodes
      ? this.#sendRepeatable(node, request, send)
      : send(request).then((result) => this.#end(node, result));
  }

  #end<R extends Result>(node: NodeState, result: R): R {
    node.requests -= 1;
    if ('headers' in result || node.repeatable.size === 0) this.#restart(node);
    return result;
  }

  /** Asks whether the node is alive. Concurrent callers share one request. */
  probe(origin: string): Promise<Exchange> {
    this.#waiters += 1;
    return this.#probe(this.#getNode(origin)).finally(() => this.#removeWaiter());
  }

  #sendRepeatable<T extends Target, R extends Result>(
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
    this.#waiters += 1;
    if (node.repeatable.size === 1) this.#restart(node);
    return send({ onProgress: () => this.#restart(node), ...request, signal }).then((result) => {
      node.repeatable.delete(signal);
      this.#removeWaiter();
      // The caller's signal must still be able to close a stream.
      if (result.kind !== 'streaming') request.signal.removeEventListener('abort', abort);
      const tookMs = this.#clock.nowMs() - startMs;
      if (result.kind === 'response') {
        node.responseTime.recordResponse(tookMs);
        const leader = this.#getRecentLeader(node);
        this.#recordLeader(node, result.headers);
        const hasMoved = leader !== undefined && isNewLeader(node, leader, node.leader ?? leader);
        if (hasMoved && tookMs >= WAIT_MS_MIN) for (const other of node.repeatable) other.abort();
      }
      const wasSilent = result.kind === 'failed' && signal.aborted && !request.signal.aborted;
      return this.#end(node, wasSilent ? { ...result, timedOutMs: tookMs } : result);
    });
  }

  #restart(node: NodeState): void {
    node.cancel?.();
    node.cancel = undefined;
    if (node.repeatable.size === 0) return;
    const waitMs = WAIT_MS_MIN + 2 * node.responseTime.estimateMs;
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
      // The longer a node takes to answer a probe, the later it gets the next probe.
      node.responseTime.recordProbe(this.#clock.nowMs() - startMs);
      this.#restart(node);
      this.#recordLeader(node, answer.headers);
      if (leader === undefined || node.leader === undefined || node.leader === leader) return;
      this.#pool.recordLeader(node.leader);
      for (const signal of overdue) if (node.repeatable.has(signal)) signal.abort();
    });
    node.cancel = afterRunning(this.#clock, waitMs, () => this.#askOthers(node, waitMs / POLLS_PER_WAIT));
  }

  /** The third step. It lasts until the node sends data, or has no repeatable request left. */
  #askOthers(node: NodeState, intervalMs: number): void {
    let isSilent = true;
    const onAnswer = (other: NodeState, answer: Exchange): void => {
      if (!isSilent || answer.kind !== 'response' || answer.status >= 500) return;
      const leader = readLeader(answer.headers);
      if (leader !== undefined && isNewLeader(node, node.leader, leader)) this.#pool.recordLeader(leader);
      else if (node.isAccepting === true && !isAt(other, leader)) return;
      for (const signal of node.repeatable) signal.abort();
    };
    const listOthers = () => this.#pool.listAlternatives(node.origin).map((origin) => this.#getNode(origin));
    // Many clients may be waiting for an overloaded leader, so each asks one node at a time.
    const poll = (count: number): void => {
      const others = listOthers().filter(({ isPolled }) => isPolled !== true);
      const leader = count === 0 ? others.find((one) => isAt(one, node.leader)) : undefined;
      const other = leader ?? others[count % others.length];
      if (other !== undefined) void this.#poll(other).then((answer) => onAnswer(other, answer));
      scheduleNext(count + 1);
    };
    const scheduleNext = (count: number): void => {
      const cancel = this.#clock.after(intervalMs, () => poll(count));
      node.cancel = () => {
        isSilent = false;
        cancel();
      };
    };
    if (node.isAccepting === true) {
      poll(0);
      return;
    }
    for (const other of listOthers()) void this.#probe(other).then((answer) => onAnswer(other, answer));
    scheduleNext(0);
  }

  #probe(node: NodeState): Promise<Exchange> {
    node.probe ??= runInBackground(async () => {
      node.isAccepting = false;
      const answer = await this.#getLivez(node, { onNewConnection: () => (node.isAccepting = true) });
      node.probe = undefined;
      if (!isUnreachable(answer)) this.#restart(node);
      return answer;
    });
    return node.probe;
  }

  /** Asks a node for its leader. Unlike a probe, this reuses a connection. */
  async #poll(node: NodeState): Promise<Exchange> {
    node.isPolled = true;
    const answer = await runInBackground(() => this.#getLivez(node, {}));
    node.isPolled = false;
    return answer;
  }

  #getLivez({ origin }: NodeState, options: Pick<Request, 'onNewConnection'>): Promise<Exchange> {
    this.#stopProbes ??= new RequestSignal();
    return this.#transport.exchange({
      method: 'GET',
      origin,
      url: origin + OPERATIONS.livez.path,
      headers: {},
      signal: this.#stopProbes,
      remainingMs: this.#retry.attemptTimeoutMs,
      phaseMs: this.#retry.attemptTimeoutMs,
      ...options,
    });
  }

  /** A probe that nobody waits for would keep a finished script alive. */
  #removeWaiter(): void {
    this.#waiters -= 1;
    if (this.#waiters > 0) return;
    this.#stopProbes?.abort();
    this.#stopProbes = undefined;
  }

  #getNode(origin: string): NodeState {
    const known = this.#nodes.get(origin);
    if (known !== undefined) return known;
    const { origins } = this.#pool;
    for (const old of this.#nodes.keys()) if (!origins.includes(old)) this.#nodes.delete(old);
    const responseTime = new ResponseTime(this.#clock);
    const node: NodeState = { origin, responseTime, repeatable: new Set(), requests: 0, leaderMs: -Infinity };
    this.#nodes.set(origin, node);
    return node;
  }

  #getRecentLeader({ leader, leaderMs }: NodeState): string | undefined {
    return this.#clock.nowMs() - leaderMs <= LEADER_HINT_MS_MAX ? leader : undefined;
  }

  #recordLeader(node: NodeState, headers: ResponseHeaders): void {
    const leader = readLeader(headers);
    if (leader === undefined) return;
    node.leader = leader;
    node.leaderMs = this.#clock.nowMs();
  }
}

/**
 * Whether the leader has moved to another node. If this node now leads, its requests should stay.
 */
function isNewLeader(node: NodeState, before: string | undefined, leader: string): boolean {
  return leader !== before && !isAt(node, leader);
}

function isAt({ origin }: NodeState, address: string | undefined): boolean {
  return address !== undefined && origin.endsWith(`//${address}`);
}

/** An "unreachable" error from a router counts the same as silence from the machine. */
function isUnreachable(probe: Exchange): boolean {
  if (probe.kind !== 'failed') return false;
  const errors: readonly unknown[] =
    probe.cause instanceof AggregateError ? probe.cause.errors : [probe.cause];
  return errors.every((error) => isRecord(error) && UNREACHABLE_CODES.has(String(error['code'])));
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

/**
 * Keeps a client's requests in its cluster. Every response names the node's cluster (`KV-Cluster`).
 * Every request names the cluster that it is meant for, and a node of another cluster refuses it.
 *
 * - Only an endpoint can say which cluster is the client's.
 * - A discovered address gets requests, and the token, only after it has named the same one. Behind
 *   a tunnel, the advertised `127.0.0.1:8080` may be any program, which need not know the header.
 * - The client moves to another cluster only if that has taken the place of its own: no node
 *   answers for the old one, and an endpoint that led there now leads to the new one, or all do.
 *   Silence alone may be a restart.
 */

import type { Outcome } from '../../api/errors.js';
import { OPERATIONS } from '../../api/operations/table.js';
import { HEADERS } from '../../api/types.js';
import type { Clock } from '../clock.js';
import { KnownCluster, replacedFailure } from './known-cluster.js';
import { isFromNode, isProxyPage, type NodeFacts, readFacts, readStatusFacts } from './node-facts.js';
import type { NodePool } from './pool.js';
import type { Failure } from '../transport/failure.js';
import { interpret } from '../transport/response.js';
import { linkedController, withTimeout } from '../transport/signals.js';
import type { Exchange, Rejected, Request, ResponseHeaders, Transport } from '../transport/transport.js';

/** How long an address counts as the cluster's after it has named it, unless a request fails. */
const CONFIRMED_MS = 15_000;
/**
 * Behind a proxy that removes `KV-Cluster`, a node refuses nothing. So it is asked again sooner
 * than it could be replaced.
 */
const DOUBTFUL_CONFIRMED_MS = 1_000;

type Target = Pick<Request, 'origin' | 'remainingMs' | 'signal'>;

/** What a request has to take over. */
type Addition = Pick<Request, 'headers' | 'remainingMs'>;

interface Stream {
  readonly kind: 'streaming';
  readonly headers: ResponseHeaders;
}

type Greeting = NodeFacts | { readonly failure: Failure };

interface Transports {
  readonly anonymous: Transport;
  /** Adds the client's token; undefined if it has none. */
  readonly authorized: Transport | undefined;
}

export class ClusterIdentity {
  #cluster = new KnownCluster();
  readonly #nodes: NodePool;
  readonly #transports: Transports;
  readonly #clock: Clock;
  readonly #attemptTimeoutMs: number;
  /** The requests for a status that are in flight, by node. */
  readonly #greetings = new Map<string, Promise<Greeting>>();
  #survey: Promise<void> | undefined;
  readonly #stop = new AbortController();

  constructor(nodes: NodePool, transports: Transports, clock: Clock, attemptTimeoutMs: number) {
    this.#nodes = nodes;
    this.#transports = transports;
    this.#clock = clock;
    this.#attemptTimeoutMs = attemptTimeoutMs;
  }

  get cluster(): KnownCluster {
    return this.#cluster;
  }

  /**
   * Sends a request to the cluster that is the client's at this moment, and returns only an answer
   * of that one. The caller closes a stream that it does not get back.
   */
  async guard<Result extends Exchange | Stream>(
    target: Target,
    send: (addition: Addition) => Promise<Result>,
  ): Promise<Result | Rejected> {
    const cluster = this.#cluster;
    const endMs = this.#clock.nowMs() + target.remainingMs;
    const rest = (): Target => ({ ...target, remainingMs: Math.max(0, endMs - this.#clock.nowMs()) });
    const node = this.#nodes.identityOf(target.origin);
    let { remainingMs } = target;
    if ((!node.isEndpoint || node.isDoubtful) && node.confirmedUntilMs <= this.#clock.nowMs()) {
      const failure = await this.#confirm(target);
      if (failure !== undefined) return reject(failure, 'not-applied');
      ({ remainingMs } = rest());
    }
    const { id } = cluster;
    const result = await send({ headers: id === undefined ? {} : { [HEADERS.cluster]: id }, remainingMs });
    const answer: Exchange | Stream = result;
    if (!('headers' in answer) || !isFromNode(answer.headers)) {
      // Whatever answers there next may be another process.
      if (!target.signal.aborted) node.confirmedUntilMs = 0;
      // Before any node has answered, a wrong endpoint is more likely, which should fail at once.
      const isProxyFailure = answer.kind === 'response' && isProxyPage(answer) && cluster.id !== undefined;
      return isProxyFailure ? reject(proxyFailure(target.origin, answer.status), 'unknown') : result;
    }
    const facts = readFacts(answer.headers);
    node.isDoubtful = facts.id === undefined;
    let failure: Failure | undefined;
    if (cluster.isReplaced()) failure = movedFailure(cluster);
    else if (facts.id === undefined) {
      if (node.confirmedUntilMs <= this.#clock.nowMs()) failure = await this.#confirm(rest());
    } else if (!this.#accept(cluster, target.origin, facts))
      failure = await this.#refuse(cluster, rest(), facts);
    if (failure?.code !== 'wrong-cluster') return result;
    return reject(failure, readOutcome(target.origin, answer));
  }

  /** Asks a node for its cluster. Resolves with why it can't be used, if so. */
  async #confirm(target: Target): Promise<Failure | undefined> {
    const { origin, remainingMs, signal } = target;
    const cluster = this.#cluster;
    const endMs = this.#clock.nowMs() + remainingMs;
    const greeting = await withTimeout(this.#clock, this.#greet(origin), remainingMs, signal);
    if (!greeting.settled) {
      const message = `no response from ${origin} within ${Math.round(remainingMs)} ms`;
      return { code: 'timeout', message, retryable: true, nodeFailed: true };
    }
    if (cluster.isReplaced()) return movedFailure(cluster);
    if ('failure' in greeting.value) return greeting.value.failure;
    if (this.#accept(cluster, origin, greeting.value)) return undefined;
    return this.#refuse(cluster, { ...target, remainingMs: endMs - this.#clock.nowMs() }, greeting.value);
  }

  /** Whether the node may serve this cluster's requests. If so, records what it has reported. */
  #accept(cluster: KnownCluster, origin: string, facts: NodeFacts): boolean {
    const { id, isWithheld } = facts;
    const node = this.#nodes.identityOf(origin);
    if (node.isEndpoint) cluster.id ??= id;
    if (id === undefined && isWithheld !== true) return node.isEndpoint;
    // A gateway without a token may not read the status, so it has nothing to compare.
    const isAccepted = id === undefined ? node.isEndpoint : id === cluster.id;
    const validMs = node.isDoubtful && id !== undefined ? DOUBTFUL_CONFIRMED_MS : CONFIRMED_MS;
    node.confirmedUntilMs = isAccepted ? this.#clock.nowMs() + validMs : 0;
    if (!isAccepted) return false;
    node.isOwn = true;
    return true;
  }

  async #refuse(cluster: KnownCluster, target: Target, facts: NodeFacts): Promise<Failure> {
    const { origin, remainingMs, signal } = target;
    const { id } = facts;
    const { isEndpoint } = this.#nodes.identityOf(origin);
    if (isEndpoint) {
      this.#survey ??= this.#followReplacement(origin).finally(() => (this.#survey = undefined));
      await withTimeout(this.#clock, this.#survey, remainingMs, signal);
    }
    if (cluster.isReplaced()) return movedFailure(cluster);
    const retry = { retryable: true, nodeFailed: true };
    if (id === undefined)
      return { code: 'unavailable', message: `${origin} did not report its cluster id`, ...retry };
    const remedy = isEndpoint
      ? "correct the endpoints, or stop the replaced cluster's nodes and restart this client"
      : 'a member advertises this address, but from this client it reaches a different cluster';
    const message = `${origin} belongs to the cluster ${id}, not to ${cluster.id ?? "the endpoints' cluster"}; ${remedy}`;
    return { code: 'wrong-cluster', message, ...retry };
  }

  /** Moves to the cluster of this endpoint, if that has taken the place of the present one. */
  async #followReplacement(endpoint: string): Promise<void> {
    const old = this.#cluster;
    const nodes = this.#nodes;
    const answers = new Map<string, NodeFacts>();
    const isAlive = await new Promise<boolean>((resolve) => {
      const asked = nodes.origins.map(async (origin) => {
        const greeting = await this.#greet(origin);
        if ('failure' in greeting) return;
        answers.set(origin, greeting);
        if (greeting.id === old.id) resolve(true);
      });
      void Promise.all(asked).then(() => resolve(false));
    });
    if (isAlive) nodes.identityOf(endpoint).isOwn = false;
    const facts = answers.get(endpoint);
    if (isAlive || facts?.id === undefined) return;
    const endpoints = nodes.origins.filter((origin) => nodes.identityOf(origin).isEndpoint);
    const moved = endpoints.filter((origin) => answers.get(origin)?.id === facts.id);
    if (moved.length < endpoints.length && !moved.some((origin) => nodes.wasOwn(origin))) return;
    this.#cluster = new KnownCluster(facts.id);
    nodes.forgetCluster();
    for (const origin of moved) this.#accept(this.#cluster, origin, facts);
    old.markReplaced();
  }

  #greet(origin: string): Promise<Greeting> {
    const greeting =
      this.#greetings.get(origin) ?? this.#fetchStatus(origin).finally(() => this.#greetings.delete(origin));
    this.#greetings.set(origin, greeting);
    return greeting;
  }

  /** Without the headers, it takes the same facts from the body. */
  async #fetchStatus(origin: string): Promise<Greeting> {
    const request = linkedController([this.#stop.signal]);
    const { anonymous, authorized } = this.#transports;
    // The status may require the token, but the public probe names the cluster too.
    const hidesToken = authorized !== undefined && !this.#nodes.identityOf(origin).isEndpoint;
    const exchange = await (hidesToken ? anonymous : (authorized ?? anonymous)).exchange({
      method: 'GET',
      origin,
      url: origin + (hidesToken ? OPERATIONS.livez : OPERATIONS.status).path,
      headers: {},
      signal: request.signal,
      remainingMs: this.#attemptTimeoutMs,
      phaseMs: this.#attemptTimeoutMs,
    });
    request.abort();
    const response = interpret(origin, [200], exchange);
    if (exchange.kind !== 'response') return 'failure' in response ? response : { id: undefined };
    const facts = readFacts(exchange.headers);
    this.#nodes.identityOf(origin).isDoubtful = facts.id === undefined;
    return facts.id === undefined ? readStatusFacts(response) : facts;
  }

  /** Ends its own requests. */
  stop(): void {
    this.#stop.abort();
  }
}

/** A transport that reaches only the client's cluster. */
export function withIdentity(transport: Transport, identity: ClusterIdentity): Transport {
  return {
    exchange: (request) =>
      identity.guard(request, ({ headers, remainingMs }) =>
        transport.exchange({ ...request, remainingMs, headers: Object.assign({}, request.headers, headers) }),
      ),
    stream: (request) =>
      identity.guard({ ...request, remainingMs: 2 * request.phaseMs }, ({ headers }) =>
        transport.stream({ ...request, headers: { ...request.headers, ...headers } }),
      ),
    destroy() {
      identity.stop();
      transport.destroy();
    },
  };
}

function reject(failure: Failure, outcome: Outcome): Rejected {
  return { kind: 'rejected', failure: { ...failure, outcome } };
}

/** The caller decides whether its request may be repeated in the new cluster. */
function movedFailure(cluster: KnownCluster): Failure {
  return { ...replacedFailure(cluster), retryable: true };
}

function proxyFailure(origin: string, status: number): Failure {
  const message = `the response is not from a quorumkv node (${status} from ${origin}); check the proxy at that address`;
  return { code: 'unavailable', message, retryable: true, nodeFailed: true };
}

/** By the body and not by the status, since a gateway may have made an earlier attempt. */
function readOutcome(origin: string, answer: Exchange | Stream): Outcome {
  if (answer.kind !== 'response') return 'unknown';
  const response = interpret(origin, [], answer);
  const isRefused = 'failure' in response && response.failure.code === 'wrong-cluster';
  return (isRefused ? response.failure.outcome : undefined) ?? 'unknown';
}

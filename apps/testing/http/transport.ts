/** Carries the requests of a client over the simulated network, each on a connection of its own. */

import { linkedController, onAbort } from '../../../client/transport/signals.js';
import {
  contentType,
  type Exchange,
  type FailedExchange,
  type Request,
  type StreamExchange,
  type StreamRequest,
  type Transport,
} from '../../../client/transport/transport.js';
import type { Service } from '../../../server/service/service.js';
import type { SimulatedCluster } from '../cluster/cluster.js';
import { addressesOf } from '../cluster/control-plane.js';
import type { Host } from '../cluster/host.js';
import { createServer, type Response, type Server } from './server.js';

/** How soon a client learns that its connection was refused or has broken. */
const RESET_MS = 1;
/** How often a client checks whether the process at the other end has died. */
const POLL_MS = 50;

/** One for each start of a node. */
const servers = new WeakMap<Service, Server>();

export function originOf({ id }: Host): string {
  return `http://${addressesOf(id).http}`;
}

/** A process that takes connections. */
export interface Peer {
  /** The name of the process in the simulated network. */
  readonly id: string;
  /** False once this process has ended, even if another has taken its place. */
  isUp(): boolean;
  /** True while none of its packets reach the client, so that no new connection opens. */
  isSilent?(): boolean;
  /** Runs the task in that process, which may be paused. */
  arrive(task: (server: Server) => void): void;
}

/** Returns undefined if nothing listens there, so that the connection is refused. */
export type FindPeer = (origin: string) => Peer | undefined;

function findNode(cluster: SimulatedCluster, origin: string): Peer | undefined {
  const host = cluster.hostList.find((one) => originOf(one) === origin);
  const service = host?.service;
  if (host === undefined || service === undefined) return undefined;
  const server =
    servers.get(service) ?? createServer(host.id, service, (error) => cluster.fail(error), host.clock);
  servers.set(service, server);
  return {
    id: host.id,
    isUp: () => host.service === service,
    arrive: (task) => host.arrive(() => task(server)),
  };
}

export class SimulatedTransport implements Transport {
  readonly #name: string;
  readonly #cluster: SimulatedCluster;
  readonly #destroyed = new AbortController();
  readonly #findPeer: FindPeer;
  #requests = 0;

  constructor(name: string, cluster: SimulatedCluster, findPeer?: FindPeer) {
    this.#findPeer = findPeer ?? ((origin) => findNode(cluster, origin));
    this.#name = name;
    this.#cluster = cluster;
  }

  async exchange(request: Request): Promise<Exchange> {
    const connection = this.#connect(request);
    const { remainingMs, phaseMs, responseMs = phaseMs, onNewConnection } = request;
    if (onNewConnection !== undefined) connection.onAccepted(onNewConnection);
    const response = await this.#send(connection, request, Math.min(remainingMs, responseMs));
    connection.close();
    return 'kind' in response ? response : { kind: 'response', ...response };
  }

  async stream(request: StreamRequest): Promise<StreamExchange> {
    const connection = this.#connect(request);
    const response = await this.#send(connection, { ...request, method: 'GET' }, request.phaseMs);
    if (!('kind' in response) && response.events !== undefined)
      return { kind: 'streaming', headers: response.headers, chunks: connection.receive(response.events) };
    connection.close();
    return 'kind' in response ? response : { kind: 'response', ...response };
  }

  destroy(): void {
    this.#destroyed.abort();
  }

  #connect({ origin, signal }: StreamRequest): Connection {
    return new Connection(
      this.#name,
      this.#findPeer(origin),
      this.#cluster,
      linkedController([signal, this.#destroyed.signal]),
    );
  }

  async #send(
    connection: Connection,
    { method, origin, url, headers: given, body: createBody }: Omit<Request, 'remainingMs'>,
    timeoutMs: number,
  ): Promise<Response | FailedExchange> {
    let timedOutMs: number | undefined;
    const cancel = this.#cluster.world.after(
      timeoutMs,
      () => {
        timedOutMs = timeoutMs;
        connection.close();
      },
      'shifted',
    );
    const sent = connection.isOpen;
    try {
      const body = createBody?.();
      const headers = Object.fromEntries(
        Object.entries({ ...contentType(body), ...given }).map(([name, value]) => [
          name.toLowerCase(),
          value,
        ]),
      );
      // A node would make up a random one.
      headers['x-request-id'] = `${this.#name}-${(this.#requests += 1)}`;
      const target = url.slice(origin.length);
      return await connection.request({
        method,
        url: target,
        headers,
        socket: {},
        body: Buffer.from(body ?? ''),
      });
    } catch (cause) {
      return { kind: 'failed', sent, timedOutMs, cause };
    } finally {
      cancel();
    }
  }
}

/** A connection to one process. It breaks if a message is lost, or the process dies. */
class Connection {
  readonly #client: string;
  readonly #cluster: SimulatedCluster;
  /** Undefined if the connection is refused. */
  readonly #peer: Peer | undefined;
  readonly #closed: AbortController;
  #cancelPoll: (() => void) | undefined;

  constructor(client: string, peer: Peer | undefined, cluster: SimulatedCluster, closed: AbortController) {
    this.#client = client;
    this.#cluster = cluster;
    this.#closed = closed;
    this.#peer = peer;
    this.#poll(peer === undefined ? RESET_MS : POLL_MS);
    onAbort(closed.signal, () => this.#cancelPoll?.());
  }

  get isOpen(): boolean {
    return this.#isPeerUp && !this.#closed.signal.aborted;
  }

  get #isPeerUp(): boolean {
    return this.#peer?.isUp() === true;
  }

  close(): void {
    this.#closed.abort();
  }

  /** The peer's kernel accepts the connection after a round trip, even if the process is paused. */
  onAccepted(listener: () => void): void {
    if (this.#peer === undefined || this.#peer.isSilent?.() === true) return;
    this.#transmit(this.#client, this.#peer.id, () => this.#reply(listener));
  }

  /** Rejects if the connection ends first. A request that is under way still arrives. */
  request(request: Parameters<Server>[0]): Promise<Response> {
    return this.#wait((resolve) => {
      const peer = this.#peer;
      if (peer === undefined) return;
      const serve = (server: Server): void => {
        if (!this.#isPeerUp) return;
        void server(request, this.#closed.signal).then((response) =>
          this.#reply(() => (response === undefined ? this.close() : resolve(response))),
        );
      };
      this.#transmit(this.#client, peer.id, () => peer.arrive(serve));
    });
  }

  /** The node sends the next event when the client has read the one before. */
  async *receive(events: AsyncIterator<string, void>): AsyncGenerator<Uint8Array, void> {
    try {
      for (;;) {
        const { done, value } = await this.#wait<IteratorResult<string, void>>((resolve) => {
          events.next().then(
            (next) => this.#reply(() => resolve(next)),
            () => this.close(),
          );
        });
        if (done === true) return;
        yield Buffer.from(value);
      }
    } finally {
      this.close();
    }
  }

  #wait<T>(start: (resolve: (value: T) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const { signal } = this.#closed;
      const problem = this.#peer === undefined ? 'the node is down' : 'the connection broke';
      const removeListener = onAbort(signal, () => reject(new Error(problem)));
      if (signal.aborted) return;
      start((value) => {
        removeListener();
        resolve(value);
      });
    });
  }

  #reply(deliver: () => void): void {
    if (this.#peer !== undefined && this.isOpen) this.#transmit(this.#peer.id, this.#client, deliver);
  }

  #transmit(from: string, to: string, deliver: () => void): void {
    const { network, world } = this.#cluster;
    if (!network.sendOnce(from, to, deliver)) world.after(RESET_MS, () => this.close());
  }

  #poll(ms: number): void {
    this.#cancelPoll = this.#cluster.world.after(
      ms,
      () => (this.#isPeerUp ? this.#poll(POLL_MS) : this.close()),
      'shifted',
    );
  }
}

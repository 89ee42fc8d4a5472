/**
 * The metadata `hasleader`, which Go's `WithRequireLeader` sets: the client would rather fail, and
 * turn to another node, than wait on one that is cut off.
 */

import type { NodeStatusSource } from '../../service/service.js';
import type { Exchange } from './exchange.js';
import type { Method } from './methods.js';
import { EtcdError } from './status.js';

/** Streams outlast an election: they end after 3 s without a leader, as with etcd's defaults. */
const CHECK_INTERVAL_MS = 500;
const MISSES_MAX = 6;

export class LeaderMonitor {
  readonly #service: Pick<NodeStatusSource, 'leader'>;
  readonly #intervalMs: number;
  readonly #streams = new Set<Exchange>();
  #timer: NodeJS.Timeout | undefined;
  #missCount = 0;

  constructor(service: Pick<NodeStatusSource, 'leader'>, intervalMs = CHECK_INTERVAL_MS) {
    this.#service = service;
    this.#intervalMs = intervalMs;
  }

  /**
   * Throws if this node knows no leader now. A watch is admitted like one that was open already:
   * the clients of a killed leader arrive during the election, and a refusal ends their watches for
   * good, on which Kubernetes lists everything again.
   */
  check({ name }: Pick<Method, 'name'>): void {
    if (this.#service.leader() !== undefined) this.#missCount = 0;
    else if (name !== 'etcdserverpb.Watch/Watch') throw noLeader();
  }

  /** Fails the stream if the leader is lost before it is deleted. */
  add(stream: Exchange): void {
    this.#streams.add(stream);
    this.#timer ??= setInterval(() => this.#poll(), this.#intervalMs).unref();
  }

  delete(stream: Exchange): void {
    if (!this.#streams.delete(stream) || this.#streams.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #poll(): void {
    this.#missCount = this.#service.leader() === undefined ? this.#missCount + 1 : 0;
    if (this.#missCount > MISSES_MAX) for (const stream of this.#streams) stream.refuse(noLeader());
  }
}

function noLeader(): EtcdError {
  return new EtcdError('UNAVAILABLE', 'etcdserver: no leader');
}

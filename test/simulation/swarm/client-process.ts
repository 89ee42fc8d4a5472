/** The process of an application, with one client of the SDK and its own way to the cluster. */

import { createNamespace } from '../../../apps/testing/client.js';
import type { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import type { Server } from '../../../apps/testing/http/server.js';
import type { FindPeer } from '../../../apps/testing/http/transport.js';
import { KVClient } from '../../../client/client.js';
import type { Namespace } from '../../../client/namespace.js';
import type { KVClientOptions } from '../../../client/options.js';
import { type Outages, PROBE_MS } from './checks/outages.js';
import { drawNear } from './draws/ranges.js';
import { Draws, type Plan } from './plan.js';

/** The longest time for which a node holds a call that is over a limit. */
const NODE_HOLD_MS = 1000;
const LATE_MS_MAX = 4000;
/** A late message may also cost a backoff, and a round trip. */
const RETRY_MS = 60;

export interface ProcessParts {
  readonly plan: Plan;
  readonly cluster: SimulatedCluster;
  readonly outages: Outages;
  readonly seed: number;
  readonly ended: AbortSignal;
}

export class ClientProcess {
  /** The ids of its locks and the names of its workers begin with it. */
  readonly name: string;
  readonly namespace: Namespace<string>;
  readonly kv: KVClient;
  /** The times to live of what it holds. */
  readonly ttlsMs = new Set<number>();
  /** It is paused or cut off, or gives up so soon that it may lose whatever it holds. */
  isUnreliable = false;
  isAlive = true;
  readonly #parts: ProcessParts;

  constructor(name: string, options: Partial<KVClientOptions>, findPeer: FindPeer, parts: ProcessParts) {
    this.name = name;
    this.#parts = parts;
    const random = new Draws(parts.seed, name);
    this.namespace = createNamespace(name, parts.cluster, random, options, this.#withLateMessages(findPeer));
    this.kv = new KVClient(this.namespace);
  }

  /** Delays are drawn near these. */
  get limitsMs(): number[] {
    return [this.timeoutMs, this.namespace.settings.retry.attemptTimeoutMs, NODE_HOLD_MS, ...this.ttlsMs];
  }

  get timeoutMs(): number {
    return this.namespace.settings.timeoutMs;
  }

  /** Ends it without a word to the cluster. A request that is under way still arrives. */
  kill(): void {
    this.isAlive = false;
    this.namespace.context.transport.destroy();
    void this.kv.close();
  }

  #withLateMessages(findPeer: FindPeer): FindPeer {
    const { plan, cluster, outages, ended } = this.#parts;
    const random = plan.find('late-messages');
    if (random === undefined) return findPeer;
    const share = random.choose(this.name, [0.02, 0.1, 0.2]);
    const isLate = (): boolean => !ended.aborted && random.chance(share);
    const delay = (what: string): Promise<void> => {
      const ms = drawNear(
        random,
        this.ttlsMs.size > 0 && random.chance(0.6) ? this.ttlsMs : this.limitsMs,
        LATE_MS_MAX,
      );
      cluster.journal.fault('late-message', `${what} of ${this.name}, by ${ms.toFixed(1)} ms`);
      outages.addDelay(ms + RETRY_MS + (this.namespace.settings.failFast ? PROBE_MS : 0));
      return new Promise((resolve) => void cluster.world.after(ms, resolve));
    };
    return (origin) => {
      const peer = findPeer(origin);
      if (peer === undefined) return undefined;
      const serve: Server = async (request, closed) => {
        if (isLate()) await delay(`the request ${request.url}`);
        const response = await new Promise<Awaited<ReturnType<Server>>>((resolve) => {
          if (peer.isUp())
            peer.arrive((server) => resolve(peer.isUp() ? server(request, closed) : undefined));
        });
        if (!closed.aborted && isLate()) await delay(`the answer to ${request.url}`);
        return response;
      };
      return { ...peer, arrive: (task) => task(serve) };
    };
  }
}

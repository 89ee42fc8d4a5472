/** The process of an application, with one client of the SDK and its own way to the cluster. */

import { createNamespace } from '../../../../apps/testing/client.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Response, Server } from '../../../../apps/testing/http/server.js';
import type { FindPeer } from '../../../../apps/testing/http/transport.js';
import { KVClient } from '../../../../client/client.js';
import type { Namespace } from '../../../../client/namespace.js';
import type { KVClientOptions } from '../../../../client/options.js';
import { type Outages, PROBE_MS } from './checks/outages.js';
import { drawNear } from './draws/ranges.js';
import { Draws, type Plan } from './plan.js';
import { withSilentNodes } from './servers/silent-nodes.js';

/** The longest time for which a node holds a call that is over a limit. */
const NODE_HOLD_MS = 1000;
const LATE_MS_MAX = 4000;
/** Only after a late answer to its claim do a worker and the cluster disagree on a run's age. */
const LATE_CLAIMS_SHARE = 0.7;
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
  /** Nothing that these nodes send reaches the process. */
  readonly silentOrigins = new Set<string>();
  /** Called when it is killed. */
  readonly onKill: (() => void)[] = [];
  readonly #parts: ProcessParts;

  constructor(name: string, options: Partial<KVClientOptions>, findPeer: FindPeer, parts: ProcessParts) {
    this.name = name;
    this.#parts = parts;
    const random = new Draws(parts.seed, name);
    const route = withSilentNodes(this.#withLateMessages(findPeer), this.silentOrigins);
    this.namespace = createNamespace(name, parts.cluster, random, options, route);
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
    void this.kv.close(new Error('the process was killed'));
    for (const listener of this.onKill.splice(0)) listener();
  }

  #withLateMessages(findPeer: FindPeer): FindPeer {
    const { plan, ended } = this.#parts;
    const [messages, claims] = [plan.find('late-messages'), plan.find('late-claims')];
    if (messages === undefined && claims === undefined) return findPeer;
    const share = messages?.choose(this.name, [0.02, 0.1, 0.2]) ?? 0;
    const delayMessage = (what: string): Promise<void> | undefined => {
      if (ended.aborted || messages?.chance(share) !== true) return undefined;
      const limitsMs = this.ttlsMs.size > 0 && messages.chance(0.6) ? this.ttlsMs : this.limitsMs;
      return this.#delay(what, drawNear(messages, limitsMs, LATE_MS_MAX));
    };
    const delayClaim = (response: Response | undefined): Promise<void> | undefined => {
      if (ended.aborted || claims === undefined || response?.body.includes('"jobs":[{') !== true)
        return undefined;
      if (!claims.chance(LATE_CLAIMS_SHARE)) return undefined;
      return this.#delay('an answer with jobs', drawNear(claims, this.ttlsMs, LATE_MS_MAX));
    };
    return (origin) => {
      const peer = findPeer(origin);
      if (peer === undefined) return undefined;
      const serve: Server = async (request, closed) => {
        const late = delayMessage(`the request ${request.url}`);
        if (late !== undefined) await late;
        const response = await new Promise<Awaited<ReturnType<Server>>>((resolve) => {
          if (peer.isUp())
            peer.arrive((server) => resolve(peer.isUp() ? server(request, closed) : undefined));
        });
        if (closed.aborted) return response;
        const lateAnswer = delayClaim(response) ?? delayMessage(`the answer to ${request.url}`);
        if (lateAnswer !== undefined) await lateAnswer;
        return response;
      };
      return { ...peer, arrive: (task) => task(serve) };
    };
  }

  #delay(what: string, ms: number): Promise<void> {
    const { cluster, outages } = this.#parts;
    cluster.journal.fault('late-message', `${what} of ${this.name}, by ${ms.toFixed(1)} ms`);
    outages.addDelay(ms + RETRY_MS + (this.namespace.settings.failFast ? PROBE_MS : 0));
    return new Promise((resolve) => void cluster.world.after(ms, resolve));
  }
}

/** The nodes that a client knows: its endpoints, and members that it has discovered. */

import type { Clock } from '../clock.js';
import type { Failure } from '../transport/failure.js';
import { originOf, schemeOf } from '../transport/origin.js';
import type { ClusterHints } from '../transport/response.js';

/** `leader`: the node that needs no forwarding. `any`: the endpoints in turn. */
export type Route = 'leader' | 'any';

/** How long a failed node is avoided; doubled with each consecutive failure. */
const PAUSE_MS = 1_000;

/** The longest pause for an endpoint. */
const ENDPOINT_PAUSE_MS_MAX = 5_000;

/**
 * The longest pause for any other node, or one that is no longer a member: it may be unreachable
 * from here.
 */
const OTHER_PAUSE_MS_MAX = 60_000;

/** How long a node is avoided while it is being probed in the background. */
const PROBE_MS_MAX = 5_000;

/** How many nodes are kept besides the endpoints; the oldest is dropped. */
const OTHERS_MAX = 32;

/** The requirements of an attempt. */
export interface NodeRequest {
  readonly route: Route;
  /** When a node may be asked; 0: at once. Nodes that may be asked now come first. */
  readonly readyAt: (origin: string) => number;
  /** Comes first on the route `any`, unless it has failed. */
  readonly preferred?: string | undefined;
  /** Comes last: it has just refused the call. */
  readonly avoided?: string | undefined;
  /** How often each node has lacked the history. Of the reachable ones, the lowest comes first. */
  readonly misses?: ReadonlyMap<string, number> | undefined;
}

/** What `ClusterIdentity` keeps about a node. */
export interface NodeIdentity {
  readonly isEndpoint: boolean;
  /**
   * The node's last response had no `KV-Cluster`, so it can't be relied on to refuse a request, and
   * is asked for its status first.
   */
  isDoubtful: boolean;
  /** Until then, it need not be asked for its cluster. */
  confirmedUntilMs: number;
  /** True once it has answered for the cluster; false once it has named another that runs too. */
  isOwn?: boolean | undefined;
}

/** What an error message can say about a node. */
export interface NodeReport {
  readonly origin: string;
  readonly isEndpoint: boolean;
  hasResponded: boolean;
  /** Why the node has failed, unless it has responded since. */
  failure: Failure | undefined;
}

interface Node extends NodeIdentity, NodeReport {
  /** Whether it has responded since its last failure. Endpoints count as reachable at first. */
  isReachable: boolean;
  /** The pause after the last failure; 0 after a response. */
  pauseMs: number;
  pausedUntilMs: number;
  /** The number of its last pick on each route, so that nodes take turns. */
  readonly lastPick: Record<Route, number>;
}

/** The part of the `Platform` that the pool needs. */
interface TimeAndChance {
  readonly clock: Clock;
  random(): number;
}

export class NodePool {
  /** Called when the members may have changed, or when a member needs to be probed. */
  onRefreshNeeded: () => void = () => undefined;
  /** The index of the latest configuration that a node has mentioned; -1: none. */
  membersIndex = -1;
  readonly #platform: TimeAndChance;
  readonly #scheme: 'http' | 'https';
  readonly #endpoints: readonly Node[];
  readonly #discovers: boolean;
  /** The endpoints come first. */
  #all: readonly Node[];
  /** The latest known members; empty at first. */
  #members: ReadonlySet<string> = new Set();
  /** The index of the configuration that `#members` reflects. */
  #membersReadIndex = -1;
  #leader: string | undefined;
  #picks = 0;

  /** @param discovers false: only the endpoints are used */
  constructor(endpoints: readonly string[], platform: TimeAndChance, discovers = true) {
    this.#platform = platform;
    this.#discovers = discovers;
    this.#scheme = schemeOf(endpoints);
    this.#endpoints = endpoints.map((origin) => createNode(origin, true, platform.random()));
    this.#all = this.#endpoints;
  }

  /** Whether the members have changed since they were read. */
  get isOutdated(): boolean {
    return this.#membersReadIndex < this.membersIndex;
  }

  get origins(): readonly string[] {
    return this.#all.map(({ origin }) => origin);
  }

  /** The other nodes that a call could use now. */
  listAlternatives(origin: string): readonly string[] {
    const isUsable = (node: Node): boolean =>
      (node.isOwn ?? node.isEndpoint) && this.#isTrusted(node) && !this.#isPaused(node);
    return this.#all.filter((node) => node.origin !== origin && isUsable(node)).map((node) => node.origin);
  }

  report(): readonly Readonly<NodeReport>[] {
    return this.#all;
  }

  identityOf(origin: string): NodeIdentity {
    return this.#find(origin) ?? createNode(origin, false, 0);
  }

  /** Whether this address is known to have led to the client's cluster. */
  wasOwn(origin: string): boolean {
    // The advertised addresses count only if one of them has proved right from here.
    const areMembersOwn = this.#all.some((node) => node.isOwn === true && this.#members.has(node.origin));
    return this.#find(origin)?.isOwn ?? (areMembersOwn && this.#members.has(origin));
  }

  /** Keeps only the endpoints, behind which there is another cluster now. */
  forgetCluster(): void {
    this.#all = this.#endpoints;
    this.#members = new Set();
    this.membersIndex = this.#membersReadIndex = -1;
    this.#leader = undefined;
    for (const node of this.#endpoints) {
      node.confirmedUntilMs = 0;
      node.isOwn = undefined;
    }
  }

  /** Picks the node for the next attempt. */
  pick({ route, preferred, avoided, misses, readyAt }: NodeRequest): string {
    const first = route === 'leader' ? this.#leader : preferred;
    const nowMs = this.#platform.clock.nowMs();
    /** The first difference decides; the smaller number comes first. */
    const rankOf = (node: Node): readonly number[] => [
      Math.max(readyAt(node.origin), nowMs),
      Number(node.pausedUntilMs > nowMs),
      Number(node.origin === avoided),
      Number(!this.#isTrusted(node)),
      misses?.get(node.origin) ?? 0,
      Number(node.origin !== first),
      Number(!node.isEndpoint),
      node.lastPick[route],
    ];
    const ranked = this.#all.map((node) => ({ node, rank: rankOf(node) }));
    const best = ranked.reduce((a, b) => (isBefore(b.rank, a.rank) ? b : a));
    best.node.lastPick[route] = this.#picks += 1;
    return best.node.origin;
  }

  /** The earliest time at which any node may be asked. */
  earliest({ readyAt }: NodeRequest): number {
    return Math.min(...this.#all.map(({ origin }) => readyAt(origin)));
  }

  /** Records a response. `isServed`: the node did what was asked, itself or through the leader. */
  recordResponse(origin: string, hints: ClusterHints, isServed: boolean): void {
    const node = this.#add(origin);
    node.isReachable = true;
    node.hasResponded = true;
    node.failure = undefined;
    node.pauseMs = 0;
    node.pausedUntilMs = 0;
    this.#applyHints(hints);
    if (hints.leader === null && this.#leader === origin) this.#leader = undefined;
    // The leader's own address may be unreachable from here, or not yet tried.
    if (typeof hints.leader === 'string' && isServed) this.#leader ??= origin;
  }

  /** Records that `origin` has not responded, or is shutting down. */
  recordFailure(origin: string, hints: ClusterHints = {}, failure?: Failure): void {
    const node = this.#add(origin);
    // A call's deadline may have cut the attempt short, which explains less than an earlier error.
    if (failure?.cause !== undefined || failure?.silentOrigin !== undefined) node.failure = failure;
    node.failure ??= failure ?? {
      code: 'timeout',
      message: `no response from ${origin}`,
      silentOrigin: origin,
    };
    if (this.#leader === origin) this.#leader = undefined;
    const maxMs = node.isEndpoint && !this.#hasLeft(origin) ? ENDPOINT_PAUSE_MS_MAX : OTHER_PAUSE_MS_MAX;
    node.isReachable = false;
    node.pauseMs = node.pauseMs === 0 ? PAUSE_MS : Math.min(node.pauseMs * 2, maxMs);
    node.pausedUntilMs = this.#platform.clock.nowMs() + node.pauseMs;
    this.#applyHints(hints);
    this.onRefreshNeeded();
  }

  /** Records the leader that a probe has named, so that the next attempt goes straight there. */
  recordLeader(leader: string): void {
    this.#applyHints({ leader });
  }

  /** Sets the members as read when `index` was the latest configuration. Drops other nodes. */
  setMembers(addresses: readonly string[], index: number): void {
    const origins = addresses.flatMap((address) => this.#parseAddress(address) ?? []);
    this.#members = new Set(origins);
    this.#membersReadIndex = index;
    this.#all = this.#all.filter(
      ({ origin, isEndpoint }) => isEndpoint || this.#members.has(origin) || origin === this.#leader,
    );
    for (const origin of origins) this.#add(origin);
  }

  /**
   * Returns the nodes to probe in the background, so that no call has to find out whether they can
   * be reached. They are avoided meanwhile.
   */
  takeNodesToProbe(): readonly string[] {
    const due = this.#all.filter((node) => !node.isReachable && !this.#isPaused(node));
    for (const node of due) node.pausedUntilMs = this.#platform.clock.nowMs() + PROBE_MS_MAX;
    return due.map(({ origin }) => origin);
  }

  /**
   * Records the hints of any node, even one that is shutting down: it may be the last one known.
   */
  #applyHints({ leader: address, membersIndex = -1 }: ClusterHints): void {
    const origin = typeof address === 'string' ? this.#parseAddress(address) : undefined;
    if (!this.#discovers && (origin === undefined || this.#find(origin) === undefined)) return;
    const hasChanged = this.#discovers && membersIndex > this.membersIndex;
    if (hasChanged) this.membersIndex = membersIndex;
    const leader = origin === undefined ? undefined : this.#add(origin);
    // Until they elect another one, nodes may go on naming a leader that has failed.
    const needsProbe = leader !== undefined && !this.#isPaused(leader) && !this.#isTrusted(leader);
    if (leader !== undefined && !this.#isPaused(leader) && !needsProbe) this.#leader = leader.origin;
    if (hasChanged || needsProbe) this.onRefreshNeeded();
  }

  /** Nearly every response names a known node, whose address need not be parsed again. */
  #parseAddress(address: string): string | undefined {
    // An embedded node without a port advertises port 0, which `node:http` would take for 80.
    if (address.endsWith(':0')) return undefined;
    return this.#find(`${this.#scheme}://${address}`)?.origin ?? originOf(address, this.#scheme);
  }

  #find(origin: string): Node | undefined {
    for (const node of this.#all) if (node.origin === origin) return node;
    return undefined;
  }

  #add(origin: string): Node {
    const known = this.#find(origin);
    if (known !== undefined) return known;
    const node = createNode(origin, false, this.#platform.random());
    const others = [...this.#all.slice(this.#endpoints.length), node];
    this.#all = [...this.#endpoints, ...others.slice(-OTHERS_MAX)];
    return node;
  }

  #isPaused({ pausedUntilMs }: Node): boolean {
    return pausedUntilMs > this.#platform.clock.nowMs();
  }

  /** Without `KV-Members` there are no probes in the background, so calls have to try the nodes. */
  #isTrusted({ isReachable }: Node): boolean {
    return isReachable || this.membersIndex < 0;
  }

  /**
   * Whether the node is no longer a member, while members can be reached. Then it is tried less
   * often.
   */
  #hasLeft(origin: string): boolean {
    const { size } = this.#members;
    const isMember = (node: Node) => this.#members.has(node.origin);
    return (
      size > 0 &&
      !this.#members.has(origin) &&
      this.#all.some((node) => isMember(node) && !this.#isPaused(node))
    );
  }
}

function createNode(origin: string, isEndpoint: boolean, random: number): Node {
  // Short-lived clients must not all read from the first endpoint.
  const lastPick = { leader: 0, any: random };
  const identity = { isEndpoint, isDoubtful: false, confirmedUntilMs: 0 };
  const report = { hasResponded: false, failure: undefined };
  return { origin, ...identity, ...report, isReachable: isEndpoint, pauseMs: 0, pausedUntilMs: 0, lastPick };
}

function isBefore(a: readonly number[], b: readonly number[]): boolean {
  const at = a.findIndex((one, index) => one !== b[index]);
  return at >= 0 && Number(a[at]) < Number(b[at]);
}

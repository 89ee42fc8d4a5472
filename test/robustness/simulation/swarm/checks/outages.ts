/** Knows when clients may have reached no majority. `excuses.ts` says what that excuses. */

import type { SimulatedCluster } from '../../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../../apps/testing/cluster/host.js';
import { isSettled } from '../../../../../apps/testing/faults/member-faults.js';
import { invariant } from '../../../../../raft/invariant.js';

const SAMPLE_MS = 25;
/** A node that is further behind can't answer reads in time. */
const LAG_SAMPLES_MAX = 20;
/**
 * An outage lasts this much longer for a client: it may be waiting for a node that has no leader,
 * and then for its `Retry-After` and a backoff.
 */
const RECOVERY_MS = 2500;
/** With `failFast`, calls fail for this much longer than an outage, until a probe is answered. */
export const PROBE_MS = 200;

/** In order, and without overlaps. */
type Spans = { readonly fromMs: number; untilMs: number }[];

export class Outages {
  /** A node that stays down. The others must serve as if it did not exist. */
  abandoned: Host | undefined;
  readonly #cluster: SimulatedCluster;
  /** The commit index at each of the last samples. */
  readonly #commits = Array<number>(LAG_SAMPLES_MAX).fill(0);
  readonly #faults: Spans = [];
  /** The faults, and the times in which a message of a client was late or lost. */
  readonly #all: Spans = [];
  /** When the leader was last seen to need more than a sample's time to apply an entry. */
  #backlogMs = -Infinity;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  /** From now on, a cluster that is not whole counts as an outage too. */
  watch(): void {
    const applied = this.#cluster.leader()?.service?.revision() ?? Infinity;
    if (applied < (this.#commits.at(-1) ?? 0)) this.#backlogMs = this.#cluster.world.nowMs;
    this.#commits.push(this.#cluster.oracle.committed);
    this.#commits.shift();
    if (!this.isWhole) {
      invariant(this.#faults.length > 0, 'the cluster falls apart without a fault');
      this.add(SAMPLE_MS);
    }
    this.#cluster.world.after(SAMPLE_MS, () => this.watch());
  }

  /** Whether all members run, and keep up with one leader. */
  get isWhole(): boolean {
    const cluster = this.#cluster;
    const leader = cluster.leader();
    if (leader === undefined || (this.abandoned === undefined && !isSettled(cluster))) return false;
    const members = leader.node?.configuration.members ?? [];
    return cluster.hostList.every(
      (host) =>
        host === this.abandoned ||
        !members.some(({ id }) => id === host.id) ||
        (host.service?.leader()?.id === leader.id && host.service.revision() >= (this.#commits[0] ?? 0)),
    );
  }

  /** A fault begins now. */
  add(durationMs: number): void {
    this.#extend(this.#faults, durationMs + RECOVERY_MS);
    this.#extend(this.#all, durationMs + RECOVERY_MS);
  }

  /** A message of a client is held up from now on. That excuses no more than this time. */
  addDelay(ms: number): void {
    this.#extend(this.#all, ms);
  }

  /** The time in outages within the last `windowMs`. */
  measure(windowMs: number): number {
    return this.#measure(this.#all, windowMs);
  }

  /** Whether the cluster itself has had a fault within the last `windowMs`. */
  hadFault(windowMs: number): boolean {
    return this.#measure(this.#faults, windowMs) > 0;
  }

  /** Whether the leader has lagged in applying its log since `sinceMs`. */
  hadBacklog(sinceMs: number): boolean {
    return this.#backlogMs >= sinceMs;
  }

  #extend(spans: Spans, ms: number): void {
    const { nowMs } = this.#cluster.world;
    const last = spans.at(-1);
    if (last !== undefined && last.untilMs >= nowMs) last.untilMs = Math.max(last.untilMs, nowMs + ms);
    else spans.push({ fromMs: nowMs, untilMs: nowMs + ms });
  }

  #measure(spans: Spans, windowMs: number): number {
    const { nowMs } = this.#cluster.world;
    const overlaps = spans.map(
      ({ fromMs, untilMs }) => Math.min(untilMs, nowMs) - Math.max(fromMs, nowMs - windowMs),
    );
    return overlaps.reduce((sum, ms) => sum + Math.max(0, ms), 0);
  }
}

/**
 * Knows when clients may have reached no majority. Only that excuses a failed call or a lost lock,
 * whatever limits, bursts and other tenants there are.
 */

import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { isSettled } from '../../../../apps/testing/faults/member-faults.js';
import { DEFAULTS } from '../../../../client/settings.js';
import { invariant } from '../../../../raft/invariant.js';
import type { Plan } from '../plan.js';

const SAMPLE_MS = 25;
/** A node that is further behind can't answer reads in time. */
const LAG_SAMPLES_MAX = 20;
/**
 * An outage lasts this much longer for a client: it may be waiting for a node that has no leader,
 * and then for its `Retry-After` and a backoff.
 */
const RECOVERY_MS = 2500;
/**
 * A holder renews after a third of its time, and gives up at nine tenths. So an outage must take
 * more than half of that time to cost a lock. The rest is for the round trips.
 */
const EXCUSING_SHARE = 0.45;

/** Below this, one refusal and its `Retry-After`, or one backoff, may use up a time limit. */
export const SHORT_LIMIT_MS = 5000;
/** With `failFast`, calls fail for this much longer than an outage, until a probe is answered. */
export const PROBE_MS = 200;

/** With `small-buffers`, a call may wait for its turn for a good part of this time. */
const SLOW_TURN_MS = 1000;

/**
 * No call can pass the entries that are in the log already. A simulated node may need half of
 * this time to apply a full window of writes.
 */
const BACKLOG_LIMIT_MS = 250;

/** In order, and without overlaps. */
type Spans = { readonly fromMs: number; untilMs: number }[];

export class Outages {
  /** A node that stays down. The others must serve as if it did not exist. */
  abandoned: Host | undefined;
  readonly #cluster: SimulatedCluster;
  readonly #plan: Plan;
  /** The commit index at each of the last samples. */
  readonly #commits = Array<number>(LAG_SAMPLES_MAX).fill(0);
  readonly #faults: Spans = [];
  /** The faults, and the times in which a message of a client was late or lost. */
  readonly #all: Spans = [];
  /** When the leader was last seen to need more than a sample's time to apply an entry. */
  #backlogMs = -Infinity;

  constructor(cluster: SimulatedCluster, plan: Plan) {
    this.#plan = plan;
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

  /** Whether something that had this much time may have run out of it, up to `agoMs` before now. */
  excuses(limitMs: number, agoMs = 0): boolean {
    if (limitMs < SLOW_TURN_MS && this.#plan.has('small-buffers')) return true;
    if (this.hadBacklog(limitMs, this.#cluster.world.nowMs - limitMs - agoMs)) return true;
    return this.measure(limitMs + agoMs) >= EXCUSING_SHARE * limitMs;
  }

  /** The same for any time since `sinceMs`. */
  excusesSince(sinceMs: number, limitMs: number): boolean {
    return this.excuses(limitMs, this.#cluster.world.nowMs - sinceMs - limitMs);
  }

  /** Whether a call with this time limit may have failed since `sinceMs`. */
  excusesFailure(sinceMs: number, timeoutMs: number): boolean {
    // No other session can tell whether an attempt of an expired one was applied.
    if (this.#plan.has('short-sessions')) return true;
    if (this.hadBacklog(timeoutMs, sinceMs)) return true;
    if (timeoutMs < SHORT_LIMIT_MS)
      return this.#plan.has('small-buffers') || this.measure(this.#cluster.world.nowMs - sinceMs) > 0;
    return this.excusesSince(sinceMs, Math.min(timeoutMs, DEFAULTS.timeoutMs));
  }

  /** Whether a backlog of the leader may have used up so short a time, since `sinceMs`. */
  hadBacklog(limitMs: number, sinceMs: number): boolean {
    return limitMs < BACKLOG_LIMIT_MS && this.#backlogMs >= sinceMs;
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

/**
 * All that excuses a failed call, a loss or a leftover in the swarm. Each row quotes the sentence
 * of the manual that allows it, so no check tolerates what users are not told.
 */

import type { KVErrorCode } from '../../../../../client/errors.js';
import { DEFAULTS } from '../../../../../client/settings.js';
import type { Swarm } from '../actor.js';
import type { ClientProcess } from '../client-process.js';
import type { Tenant } from '../tenants.js';

/**
 * A holder renews after a third of its time, and gives up at nine tenths. So an outage must take
 * more than half of that time to cost a lock. The rest is for the round trips.
 */
const EXCUSING_SHARE = 0.45;
/** Below this, one refusal and its `Retry-After`, or one backoff, may use up a time limit. */
export const SHORT_LIMIT_MS = 5000;
/** With `small-buffers`, a call may wait for its turn for a good part of this time. */
const SLOW_TURN_MS = 1000;
/** A simulated node may need half of this time to apply a full window of writes. */
const BACKLOG_LIMIT_MS = 250;
/** A limit may hold a caller back for this long, while a lock that it was handed expires. */
const HELD_BACK_MS = 4000;
/** The cluster may count a little faster than the true time. */
const TIMEOUT_SHARE = 0.9;
/** The priority lane takes at least this much at once. */
const LANE_BYTES = 10 << 20;

const [README, RULES] = ['client/README.md', 'client/RULES.md'];
const [JOBS, SHARING] = ['docs/reference/jobs.md', 'docs/operations/sharing.md'];

interface Excuse {
  readonly page: string;
  readonly sentence: string;
  readonly applies: (...facts: never[]) => boolean;
}

function measureOutages({ outages, cluster }: Swarm, sinceMs: number): number {
  return outages.measure(cluster.world.nowMs - sinceMs);
}

function hadOutage(swarm: Swarm, sinceMs: number): boolean {
  return measureOutages(swarm, sinceMs) > 0;
}

export const EXCUSES = {
  /** Outages have taken much of a time to live, or of a time limit. */
  longOutage: {
    page: README,
    sentence: "If the client can't renew a lock in time, the lock is **lost**, and its `signal` is aborted.",
    applies: (swarm: Swarm, sinceMs: number, limitMs: number) =>
      measureOutages(swarm, sinceMs) >= EXCUSING_SHARE * limitMs,
  },
  /** For a call whose time limit is short, or whose caller does not repeat it. */
  anyOutage: {
    page: RULES,
    sentence: 'A call waits for the cluster until it times out.',
    applies: hadOutage,
  },
  /** For `createToken` and the changes of members. */
  administration: {
    page: RULES,
    sentence: 'These changes are not retried once they may have been applied.',
    applies: hadOutage,
  },
  closeInOutage: {
    page: JOBS,
    sentence: "While the cluster is down, the worker can't report job results.",
    applies: hadOutage,
  },
  lostGrant: {
    page: RULES,
    sentence: 'If `kv.lease()` fails, an empty lease may remain until it expires.',
    applies: (swarm: Swarm): boolean => mayHaveFailed(swarm, 0, 0),
  },
  backlog: {
    page: SHARING,
    sentence: 'No call can overtake writes that are already in the log',
    applies: ({ outages }: Swarm, sinceMs: number, limitMs: number) =>
      limitMs < BACKLOG_LIMIT_MS && outages.hadBacklog(sinceMs),
  },
  /** A node that is full asks its client to wait for a second. */
  fullNode: {
    page: 'docs/reference/limits.md',
    sentence: 'A write waits for its turn while a busy node has',
    applies: ({ plan }: Swarm) => plan.has('small-buffers'),
  },
  /** No other session can tell whether an attempt of an expired one was applied. */
  expiredSession: {
    page: RULES,
    sentence: 'a write is not resent if its [session](#limits-of-client-sessions) has expired',
    applies: ({ plan }: Swarm) => plan.has('short-sessions'),
  },
  shortHistory: {
    page: 'docs/internals/state-machine.md',
    sentence: '**A snapshot** holds only the newest 2 MiB of the history.',
    applies: ({ plan, cluster }: Swarm) =>
      plan.has('snapshots') ||
      [...cluster.journal.faults.keys()].some((kind) => /snapshot|lost|leader-returns|reclaim/.test(kind)),
  },
  /** The process is dead, paused or cut off. */
  absentOwner: {
    page: README,
    sentence: 'A lock is a key that expires after `ttlMs`',
    applies: (process: ClientProcess) => !process.isAlive || process.isUnreliable,
  },
  runTimeout: {
    page: JOBS,
    sentence: "After the timeout, the handler can't commit anything",
    applies: (ageMs: number, runTimeoutMs: number) => ageMs >= TIMEOUT_SHARE * runTimeoutMs,
  },
  changedRights: {
    page: 'docs/applications/etcd.md',
    sentence: 'An in-flight `Range` may fail with the same code and can be retried.',
    applies: (tenant: Tenant, sinceMs: number) => tenant.rightsChangedMs > sinceMs,
  },

  // A limit alone excuses only the following.

  /** For an ordinary call of a program without the SDK. */
  refusedCall: {
    page: 'docs/applications/etcd.md',
    sentence: 'The client must retry it.',
    applies: (tenant: Tenant) => tenant.isLimited,
  },
  ownWait: {
    page: SHARING,
    sentence: 'It only gives up if the call has its own `timeoutMs`, `waitMs` or `signal`.',
    applies: (tenant: Tenant, code: KVErrorCode, tookMs: number, waitMs: number) =>
      tenant.isLimited && (code === 'rate-limited' || tookMs >= TIMEOUT_SHARE * waitMs),
  },
  heldProbe: {
    page: RULES,
    sentence: 'A rate-limited client may take longer to notice.',
    applies: (tenant: Tenant, tookMs: number) => tenant.isLimited && tookMs === 0,
  },
  unusedLock: {
    page: SHARING,
    sentence: "a waiter that is over its limit may lose its place in the lock's queue.",
    applies: (tenant: Tenant, ttlMs: number) => tenant.isLimited && ttlMs < HELD_BACK_MS,
  },
  /** For a close with a time limit. `bytes` is the size of the results of all jobs. */
  largeResults: {
    page: JOBS,
    sentence: "Results that exceed the lane's budget may not make it, and their jobs then run again.",
    applies: ({ plan }: Swarm, tenant: Tenant, bytes: number) =>
      tenant.isLimited && plan.has('bytes-limit') && bytes > LANE_BYTES,
  },
} as const satisfies Record<string, Excuse>;

/** Whether something that had `limitMs` may have run out of that time since `sinceMs`. */
export function mayHaveRunOut(swarm: Swarm, sinceMs: number, limitMs: number): boolean {
  return (
    (limitMs < SLOW_TURN_MS && EXCUSES.fullNode.applies(swarm)) ||
    EXCUSES.backlog.applies(swarm, sinceMs, limitMs) ||
    EXCUSES.longOutage.applies(swarm, sinceMs, limitMs)
  );
}

/**
 * Whether a call with this time limit may have timed out since `sinceMs`.
 *
 * @param share the part of the limit that the call may use
 */
export function mayHaveTimedOut(swarm: Swarm, sinceMs: number, timeoutMs: number, share = 1): boolean {
  if (timeoutMs >= SHORT_LIMIT_MS)
    return mayHaveRunOut(swarm, sinceMs, share * Math.min(timeoutMs, DEFAULTS.timeoutMs));
  return (
    EXCUSES.fullNode.applies(swarm) ||
    EXCUSES.backlog.applies(swarm, sinceMs, timeoutMs) ||
    EXCUSES.anyOutage.applies(swarm, sinceMs)
  );
}

/** The same for any failure of a write. */
export function mayHaveFailed(swarm: Swarm, sinceMs: number, timeoutMs: number): boolean {
  return EXCUSES.expiredSession.applies(swarm) || mayHaveTimedOut(swarm, sinceMs, timeoutMs);
}

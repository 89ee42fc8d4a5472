/** Events, vitals and alarms in the HTTP API, which nodes, manager and console share. */

import type { StatusResponse } from './types.js';

/** Calls between nodes, named as in the Raft paper. */
export type CallType =
  | 'AppendEntries'
  | 'RequestVote'
  | 'PreVote'
  | 'TimeoutNow'
  | 'InstallSnapshot'
  | 'Forward';

/** An event, as seen by the node `node`. @open */
export interface ClusterEvent {
  /** `<node>:<number>`. The number increases with each event of a node, even after a restart. */
  readonly id: string;
  /** When it happened, by the node's clock, in RFC 3339. */
  readonly time: string;
  /** The node that recorded the event. */
  readonly node: string;
  /** The event type, such as `election-won`, or an RPC such as `AppendEntries`. */
  readonly type: string;
  /** The severity. */
  readonly level: 'info' | 'warning' | 'error';
  /** What happened, in one sentence. */
  readonly message: string;
  /** For a call: the node that made it. */
  readonly from?: string;
  /** For a call: the node that was called. */
  readonly to?: string;
  /** For a call: present if it is a heartbeat. */
  readonly isHeartbeat?: true;
  /** How long it took, in milliseconds. @float */
  readonly durationMs?: number;
  /** Why it failed. */
  readonly error?: string;
  /** For a call: the number of similar calls that this event represents. */
  readonly calls?: number;
  /** The client that made the change. @open */
  readonly client?: {
    /** The user or token name, if authenticated. */
    readonly name?: string;
    /** Its IP address. */
    readonly address: string;
  };
  /** Additional fields, depending on the type. @open */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** Answer of `GET /events` (one node) and `GET /cluster/events` (all reachable), oldest first. */
export interface EventsResponse {
  /** The events, oldest first. */
  readonly events: readonly ClusterEvent[];
  /** Nodes that did not respond, and whose data is therefore missing; absent if all responded. */
  readonly unreachable?: readonly string[];
  /** From a manager: why it gets no events, and what to do. */
  readonly warning?: string;
}

/** The measurements of one node since its previous sample. @open */
export interface VitalsSample {
  /** When it was taken, in milliseconds since 1970. */
  readonly time: number;
  /** The time covered: about two seconds, or a minute for samples older than 15 minutes. */
  readonly intervalMs: number;
  /** The rate of HTTP requests that read or write keys. @float */
  readonly requestsPerSecond: number;
  /** The rate of those requests that returned a 5xx status. @float */
  readonly errorsPerSecond: number;
  /** The median request latency in milliseconds; null without requests. @float */
  readonly p50Ms: number | null;
  /** The p99 request latency; null without requests. @float */
  readonly p99Ms: number | null;
  /** The CPU use of the process; 1 is one core fully used. @float */
  readonly cpu: number;
  /** The resident memory of the process. */
  readonly memoryBytes: number;
  /** Free space on the data disk; null if unknown. */
  readonly diskFreeBytes: number | null;
  /** The size of the data directory's files; null if unknown. */
  readonly dataBytes: number | null;
  /** The number of keys. */
  readonly keys: number;
}

/**
 * One sample for the time of several, given oldest first: the mean of each rate, the highest p99,
 * and the last of each size.
 */
export function mergeSamples(samples: readonly VitalsSample[]): VitalsSample | undefined {
  const last = samples.at(-1);
  if (last === undefined || samples.length === 1) return last;
  type Field = (sample: VitalsSample) => number;
  const sum = (field: Field): number => samples.reduce((total, sample) => total + field(sample), 0);
  const mean = (field: Field, weight: Field): number => sum((one) => field(one) * weight(one)) / sum(weight);
  const interval: Field = ({ intervalMs }) => intervalMs;
  const requests: Field = (sample) => sample.requestsPerSecond * interval(sample);
  const hasRequests = sum(requests) > 0;
  return {
    ...last,
    intervalMs: sum(interval),
    requestsPerSecond: mean((sample) => sample.requestsPerSecond, interval),
    errorsPerSecond: mean((sample) => sample.errorsPerSecond, interval),
    p50Ms: hasRequests ? mean(({ p50Ms }) => p50Ms ?? 0, requests) : null,
    p99Ms: hasRequests ? Math.max(...samples.map(({ p99Ms }) => p99Ms ?? 0)) : null,
    cpu: mean((sample) => sample.cpu, interval),
  };
}

/** Calls of one kind from one node to another, since the calling node started. @open */
export interface CallStats {
  /** The kind of call, such as `AppendEntries` or `RequestVote`. @open */
  readonly type: CallType;
  /** The node that made the calls. */
  readonly from: string;
  /** The node that was called. */
  readonly to: string;
  /** Present for heartbeats, which are counted separately. */
  readonly isHeartbeat?: true;
  /** The number of calls. */
  readonly calls: number;
  /** The number of failed calls. */
  readonly errors: number;
  /** The mean duration in milliseconds. @float */
  readonly meanMs: number;
  /** The median duration. @float */
  readonly p50Ms: number;
  /** The p99 duration. @float */
  readonly p99Ms: number;
  /** The longest duration. @float */
  readonly maxMs: number;
}

export interface NodeVitals {
  /** The id of the node. */
  readonly id: string;
  /** Up to a day of measurements, oldest first. */
  readonly samples: readonly VitalsSample[];
  /** Calls to other nodes since startup, by type and receiver. */
  readonly calls: readonly CallStats[];
  /** The node's status. */
  readonly status: StatusResponse;
}

/** Answer of `GET /cluster/vitals?since=`. */
export interface VitalsResponse {
  /** The nodes that responded. */
  readonly nodes: readonly NodeVitals[];
  /** Nodes that did not respond, and whose data is therefore missing; absent if all responded. */
  readonly unreachable?: readonly string[];
}

/** A condition that needs an operator's attention. */
export interface Alarm {
  /** The type and the node, such as `disk-low:node2`; stable while the alarm lasts. */
  readonly id: string;
  /** The kind of alarm, such as `no-leader` or `disk-low`. @open */
  readonly type:
    | 'backup-failing'
    | 'backup-conflict'
    | 'backup-gap'
    | 'backup-unset'
    | 'backup-unused'
    | 'calls-slow'
    | 'node-stalled'
    | 'leader-replaced'
    | 'disk-low'
    | 'disk-slow'
    | 'quota-near'
    | 'quota-full'
    | 'follower-lags'
    | 'no-quorum-margin'
    | 'no-leader'
    | 'certificate-expires'
    | 'clock-differs'
    | 'schedules-blocked'
    | 'clients-unset'
    | 'peer-secret-missing'
    | 'peer-secret-differs'
    | 'versions-differ'
    | 'upgrade-pending'
    | 'node-unreachable'
    | 'rpc-unreachable'
    | 'peers-unknown';
  /** How urgent it is. */
  readonly level: 'warning' | 'critical';
  /** The affected node; absent for a cluster-wide alarm. */
  readonly node?: string;
  /** What is wrong. */
  readonly message: string;
  /** What to do about it. */
  readonly remedy: string;
  /** When the responding node first reported it, in RFC 3339. */
  readonly since: string;
}

/** Answer of a manager's `GET /log`: its own log, the newest line last. */
export interface ManagerLogResponse {
  readonly lines: readonly Pick<ClusterEvent, 'time' | 'level' | 'message'>[];
}

/** Answer of `GET /cluster/alarms`. */
export interface AlarmsResponse {
  /** The current alarms; empty if all is well. */
  readonly alarms: readonly Alarm[];
  /** Nodes that did not respond, and whose data is therefore missing; absent if all responded. */
  readonly unreachable?: readonly string[];
}

/** Answer of `GET /readyz`. */
export interface ReadyzResponse {
  /** Whether to send requests to this node. */
  readonly status: 'ready' | 'not-ready';
  /** Why it is not ready. */
  readonly reason?: string;
  /** Configuration problems that don't affect readiness. */
  readonly warnings?: readonly string[] | undefined;
  /** With `verbose`: the status of this node. */
  readonly node?: StatusResponse;
  /** With `verbose`: the current alarms. */
  readonly alarms?: readonly Alarm[];
}

/** The status of nodes, their logs and snapshots, and the members in the HTTP API. */

import type { LeaderHint } from '../errors.js';

/** An entry of the log without its content. */
export interface LogEntrySummary {
  /** Its position in the log. */
  readonly index: number;
  /** The term in which it was appended. */
  readonly term: number;
  /** `noop`, `configuration`, or the command: `set`, `delete`, `txn`, … */
  readonly type: string;
  /** In bytes. */
  readonly size: number;
  /** The first key or the prefix in it; null if there is none. */
  readonly key: string | null;
}

/** The answer to `GET /cluster/log`. */
export interface LogResponse {
  /** Newest first. */
  readonly entries: readonly LogEntrySummary[];
}

/** The role of a node. A pre-candidate asks whether it could win before it starts an election. */
export type Role = 'leader' | 'follower' | 'candidate' | 'pre-candidate';

/** The progress of a snapshot that is being created, sent, received or restored. */
export interface SnapshotProgress {
  /** The operation in progress. */
  readonly phase: 'making' | 'sending' | 'receiving' | 'restoring';
  /** Bytes processed so far. */
  readonly bytes: number;
  /** Null while the snapshot is being created. */
  readonly totalBytes: number | null;
}

/** A complete snapshot on a node's disk. */
export interface SnapshotInfo {
  /** The name of the snapshot. */
  readonly id: string;
  /** The last entry that it includes. */
  readonly index: number;
  /** The term of that entry. */
  readonly term: number;
  /** Its size. */
  readonly bytes: number;
}

/**
 * The response to `POST /snapshot`. If the snapshot outlasts the request timeout, the status is 202
 * and the body contains only `waitingFor`.
 */
export interface SnapshotResponse extends SnapshotInfo {
  /** The node that created it. */
  readonly node: string;
}

/**
 * `disk`: the free space has fallen to `limits.freeBytes`; `quota`: keys and values have reached
 * `limits.dataBytes`.
 */
export type Shortage = 'disk' | 'quota';

/** The space that a node has for more data. */
export interface SpaceStatus {
  /** Why the node is rejecting new data, or null if it isn't. */
  readonly shortOf: Shortage | null;
  /** Free space on the data disk. Null if unknown, or if `limits.freeBytes` is off. */
  readonly freeBytes: number | null;
  /** Size of all keys, values and kept changes; null without `limits.dataBytes`. */
  readonly dataBytes: number | null;
  /** `limits.dataBytes`; absent if there is no such limit. */
  readonly dataBytesMax?: number;
}

/** The history of one node. */
export interface HistoryStatus {
  /** The oldest revision in the history. */
  readonly oldestRevision: number;
  /** The number of revisions with changes that are on its disk. */
  readonly revisions: number;
  /** Their size. */
  readonly bytes: number;
  /** The size above which the oldest revisions are discarded (`watch.historyBytes`). */
  readonly bytesMax: number;
}

/** How much of its log a node keeps, and why. */
export interface LogStatus {
  /** The approximate size of the entries. Disk usage is higher, as only whole files are deleted. */
  readonly bytes: number;
  /** What keeps the oldest entry from being removed. */
  readonly keptFor: 'next-snapshot' | 'trailing-log' | 'follower' | 'backups' | 'next-compaction';
  /** A human-readable reason, such as `raft.trailingLog keeps 64 MiB`. */
  readonly reason: string;
}

/** The answer of `GET /status`: the state of the node that answers. */
export interface StatusResponse {
  /** The id of the node. */
  readonly id: string;
  /** `role` in capitals. */
  readonly state: 'LEADER' | 'FOLLOWER' | 'CANDIDATE' | 'PRE-CANDIDATE';
  /** Its role in Raft. */
  readonly role: Role;
  /** The current term, which increases with each election. */
  readonly term: number;
  /** The same as `term`. */
  readonly currentTerm: number;
  /** The leader; null if none is known. */
  readonly leader: LeaderHint | null;
  /** The id of the leader; null if none is known. */
  readonly leaderId: string | null;
  /** Whether this node is the leader. */
  readonly isLeader: boolean;
  /** The index of the last log entry known to be committed. */
  readonly commitIndex: number;
  /** The index of the last applied entry. */
  readonly lastApplied: number;
  /** The index of the last log entry. */
  readonly lastLogIndex: number;
  /** The term of the entry at `lastLogIndex`. Logs are compared by this term first (§5.4.1). */
  readonly lastLogTerm: number;
  /** The index of the first log entry. Earlier entries were replaced by a snapshot. */
  readonly firstLogIndex: number;
  /** The node's advertised addresses, as `host:port`. */
  readonly addresses: { readonly raft: string; readonly rpc: string; readonly http: string };
  /** The name of the cluster (`cluster.name`). */
  readonly cluster: string;
  /** The id that the cluster got when it was formed; null while the node does not know it. */
  readonly clusterId: string | null;
  /** Its version of quorumkv. */
  readonly version: string;
  /** The npm package of its storage engine; absent while the node is starting. */
  readonly engine?: string;
  /** The format of its state; it increases once every member supports the next one. */
  readonly stateFormat?: number;
  /** The time since it started. */
  readonly uptimeMs: number;
  /** How long its latest synced writes to the log took. Absent before the first one. */
  readonly sync?: { readonly medianMs: number; readonly maxMs: number };
  /** A snapshot that is being created, received or restored. */
  readonly snapshot: SnapshotProgress | null;
  /** The snapshots on its disk, oldest first. */
  readonly snapshots: readonly SnapshotInfo[];
  /** Absent while the node is starting, and before version 0.10.0. */
  readonly log?: LogStatus;
  /** Configuration problems, such as peers unknown to the cluster; absent if there are none. */
  readonly warnings?: readonly string[];
  /** The space that it has for more data. */
  readonly space: SpaceStatus;
  /** Absent while the node is starting. */
  readonly history?: HistoryStatus;
}

/**
 * A member as seen by the responding node. Followers know only the other members' ids and
 * addresses.
 */
export interface MemberStatus {
  /** Its `raft.nodeID`. */
  readonly id: string;
  /** `host:port` for Raft messages. */
  readonly raft: string;
  /** `host:port` for forwarded requests. */
  readonly rpc: string;
  /** `host:port` for clients. */
  readonly http: string;
  /** False for a learner, which replicates the data but doesn't vote. */
  readonly voter: boolean;
  /** Its role, as far as it is known. */
  readonly role: Role | 'unknown';
  /**
   * Entries up to here are durable on this member. Only the leader knows this and the following
   * fields; null if it could not be asked, or has not heard from this member since its election.
   */
  readonly matchIndex: number | null;
  /** Entries of the leader's log that are not yet known to be on this member; 0 for the leader. */
  readonly lagEntries: number | null;
  /** Time since the leader last received a message from it. */
  readonly lastContactMs: number | null;
  /** Whether the leader received a message from it within an election timeout. */
  readonly reachable: boolean | null;
  /**
   * The snapshot that the leader is sending to this member. For the responding node, the snapshot
   * that it is creating, receiving or restoring.
   */
  readonly snapshot: SnapshotProgress | null;
  /** The approximate size of the entries in `lagEntries`. */
  readonly lagBytes: number | null;
  /** Whether it is so far behind that it needs a snapshot. */
  readonly receivesSnapshot: boolean | null;
  /**
   * Whether it can serve, as its `/readyz` says. A member without lag may still be copying or
   * applying its state. Null if it didn't answer the leader in time; absent if it wasn't asked, or
   * runs a release before 0.17.0.
   */
  readonly ready?: boolean | null | undefined;
  /** The version of quorumkv; null if the member has not reported it yet. */
  readonly version: string | null;
  /** The address of its etcd API (`host:port`); absent if it has none or has not reported it. */
  readonly etcd?: string | undefined;
  /** The newest format of the state that its release supports; null if it has not reported it. */
  readonly stateFormat?: number | null | undefined;
  /** See `SpaceStatus`; also null if the member has not reported it. */
  readonly shortOf: Shortage | null;
}

/** The members, as seen by the leader. */
export interface MembersReport {
  /** Voters and learners. */
  readonly members: readonly MemberStatus[];
  /**
   * What a pending membership change is waiting for, including any missing nodes. Null if no change
   * is pending.
   */
  readonly waitingFor: string | null;
}

/** The response to `GET /cluster/status`: the node's status, and its view of the members. */
export interface ClusterStatusResponse extends StatusResponse, MembersReport {
  /** Set while a node that was removed from its cluster shuts down. */
  readonly isRemoved?: boolean;
  /** The names of this node's settings that a new member needs too, such as `auth.peerSecret`. */
  readonly joinSettings?: readonly string[];
}

/** The answer to a membership change. With status 202, `waitingFor` says why it is incomplete. */
export interface ChangeResponse {
  readonly success: true;
  readonly waitingFor?: string;
}

export interface HealthResponse {
  readonly status: 'healthy' | 'unhealthy';
  readonly keys: number;
  readonly role: Role;
  readonly leader: string | null;
  readonly reason?: string;
}

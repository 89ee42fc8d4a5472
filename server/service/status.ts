/** The status that a node reports. */

import type { LeaderHint } from '../../api/errors.js';
import type {
  ClusterStatusResponse,
  HealthResponse,
  HistoryStatus,
  MemberStatus,
  MembersReport,
  SnapshotInfo,
  SpaceStatus,
  StatusResponse,
} from '../../api/types.js';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { memberOf, type Member, type NodeId } from '../../membership/configuration.js';
import type { Index, Term } from '../../raft/entry.js';
import type { Role } from '../../raft/state.js';
import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import { deadlineAfter } from '../common/deadline.js';
import type { FormatOf } from '../node/maintenance/state-upgrade.js';
import { explainElection } from '../node/explain-election.js';
import type { Node } from '../node/node.js';
import { TICK_MS } from '../node/raft-options.js';
import { hasLostLeader } from '../members/announce-address.js';
import type { Members } from '../members/members.js';
import type { Clock } from '../../configs/system/clock.js';
import type { Snapshots } from '../../snapshot/lifecycle/snapshots.js';
import { unreadableReason } from './reads/fresh-reads.js';
import type { LeaderParts } from './parts.js';
import { describeUnservedFormat } from './served-format.js';

export interface StatusOptions {
  readonly addresses: StatusResponse['addresses'];
  readonly cluster: string;
  readonly version: string;
  /** The name of the storage engine; absent: the state is in memory. */
  readonly engine?: string;
  /** A member counts as unreachable after this time without a message. */
  readonly unreachableAfterMs: number;
  /** Absent: no snapshots. */
  readonly snapshots?: Pick<Snapshots, 'progress' | 'list' | 'logBytesBetween' | 'logStatus'>;
  /** The version that another member has reported. */
  readonly versionOf: (id: NodeId) => string | undefined;
  /** The newest format of the state that another member supports. */
  readonly formatOf: FormatOf;
  /** The address of the etcd API of a member or of this node; undefined if it has none. */
  readonly etcdOf?: (id: NodeId) => string | undefined;
  /** The space for more data; absent: not limited. */
  readonly space?: () => SpaceStatus;
  readonly history?: () => HistoryStatus | undefined;
  readonly syncTime?: (() => StatusResponse['sync']) | undefined;
  readonly members: Pick<Members, 'pendingChange'>;
  /** Why there may be no leader, such as which peer refuses this node. */
  readonly refusal?: () => string | undefined;
  /** See `Leadership.explainUnreachable`. */
  readonly explainUnreachable?: () => string | undefined;
}

/** An ordinary election takes at most this many maximum election timeouts, with a split vote. */
const ELECTION_TIMEOUTS_MAX = 3;

export class StatusReport {
  readonly #node: Node;
  readonly #clock: Clock;
  readonly #options: StatusOptions;
  readonly #startMs: number;
  /** Whether the node has applied everything that was committed when it started. */
  hasCaughtUp = false;
  isRemoved = false;

  constructor(node: Node, clock: Clock, options: StatusOptions) {
    this.#node = node;
    this.#clock = clock;
    this.#options = options;
    this.#startMs = clock.nowMs();
  }

  leader(): LeaderHint | undefined {
    const { leader } = this.#node.raftStatus;
    const member = leader === undefined ? undefined : memberOf(this.#node.configuration, leader);
    return member === undefined ? undefined : { id: member.id, http: member.http };
  }

  isCutOff(): boolean {
    const { stalled, current } = this.#node.state;
    return hasLostLeader(this.#node) || (stalled && current.role !== 'leader');
  }

  isLeaderless(): boolean {
    const { now, options } = this.#node.state;
    const { leaderlessSinceTick = now } = this.#node.raftStatus;
    return now - leaderlessSinceTick > ELECTION_TIMEOUTS_MAX * options.electionTicks[1];
  }

  membersIndex(): Index | undefined {
    const { configurations, log } = this.#node.state;
    return configurations.findLast(({ index }) => index <= log.commit)?.index;
  }

  status(): StatusResponse {
    const { state, configuration, appliedIndex } = this.#node;
    const { role } = state.current;
    const leader = this.leader();
    const history = this.#options.history?.();
    const sync = this.#options.syncTime?.();
    return {
      id: state.id,
      ...consensusOf(role, state.term, leader ?? null),
      commitIndex: state.log.commit,
      lastApplied: appliedIndex,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
      firstLogIndex: state.log.firstIndex,
      addresses: this.#options.addresses,
      cluster: this.#options.cluster,
      clusterId: configuration.clusterId,
      version: this.#options.version,
      ...(this.#options.engine !== undefined && { engine: this.#options.engine }),
      stateFormat: this.#node.stateFormat,
      uptimeMs: Math.round(this.#clock.nowMs() - this.#startMs),
      snapshot: this.#options.snapshots?.progress(undefined) ?? null,
      snapshots: (this.#options.snapshots?.list() ?? []).map(infoOf),
      ...(this.#options.snapshots && { log: this.#options.snapshots.logStatus() }),
      space: this.space(),
      ...(history !== undefined && { history }),
      ...(sync !== undefined && { sync }),
    };
  }

  space(): SpaceStatus {
    return this.#options.space?.() ?? { shortOf: null, freeBytes: null, dataBytes: null };
  }

  cluster(): ClusterStatusResponse {
    const members = this.#node.configuration.members.map((member) => this.#member(member));
    const waitingFor = this.#options.members.pendingChange() ?? null;
    return { ...this.status(), members, waitingFor, ...(this.isRemoved && { isRemoved: true }) };
  }

  #member({ id, raft, rpc, http, voter }: Member): MemberStatus {
    const { state, raftStatus } = this.#node;
    const { role } = state.current;
    const isSelf = id === state.id;
    const etcd = this.#options.etcdOf?.(id);
    const othersRole = role === 'leader' ? 'follower' : id === raftStatus.leader ? 'leader' : 'unknown';
    return {
      id,
      raft,
      rpc,
      http,
      ...(etcd !== undefined && { etcd }),
      voter,
      snapshot: this.#options.snapshots?.progress(isSelf ? undefined : id) ?? null,
      shortOf: isSelf ? this.space().shortOf : null,
      stateFormat: isSelf ? STATE_FORMAT : (this.#options.formatOf(id) ?? null),
      role: isSelf ? role : othersRole,
      ...this.#replicationTo(id),
      ...(isSelf && { ready: this.notReady() === undefined }),
      version: (isSelf ? this.#options.version : this.#options.versionOf(id)) ?? null,
    };
  }

  #replicationTo(id: NodeId): Pick<MemberStatus, keyof typeof ONLY_LEADER_KNOWS> {
    const { state } = this.#node;
    const { snapshots, unreachableAfterMs } = this.#options;
    if (state.current.role !== 'leader') return ONLY_LEADER_KNOWS;
    const progress = state.current.progress.get(id);
    const { lastIndex, durable } = state.log;
    const matchIndex = id === state.id ? durable : (progress?.match ?? 0);
    const silentTicks = progress === undefined ? 0 : state.now - progress.contactTick;
    const lastContactMs = silentTicks * TICK_MS;
    const reachable = lastContactMs <= unreachableAfterMs;
    // A new leader does not know how much of the log an unreachable member has.
    const isKnown = reachable || matchIndex > 0;
    // The leader itself has no lag: it holds every entry, even those that are not on its disk yet.
    const heldIndex = id === state.id ? lastIndex : matchIndex;
    return {
      matchIndex: isKnown ? matchIndex : null,
      lagEntries: isKnown ? lastIndex - heldIndex : null,
      lagBytes: isKnown ? Math.round(snapshots?.logBytesBetween(heldIndex, lastIndex) ?? 0) : null,
      lastContactMs,
      reachable,
      receivesSnapshot: progress?.mode === 'snapshot' || (progress?.needsSnapshot ?? 0) > 0,
    };
  }

  /** @param notReady why the node is not ready, if so */
  health(notReady: string | undefined): HealthResponse {
    const { role, leader = null } = this.#node.raftStatus;
    const body = { keys: this.#node.keyCount, role, leader };
    return notReady === undefined
      ? { status: 'healthy', ...body }
      : { status: 'unhealthy', ...body, reason: notReady };
  }

  notReady(): string | undefined {
    const gap = unreadableReason(this.#node.state);
    if (gap !== undefined) return gap;
    if (this.#node.raftStatus.leader === undefined) {
      const refusal = this.#options.refusal?.();
      // `kv status` recognizes a refusal by the colon.
      if (refusal !== undefined) return `no leader is known: ${refusal}`;
      const reason = explainElection(this.#node.state);
      return reason === undefined ? 'no leader is known' : `no leader is known; ${reason}`;
    }
    const unreachable = this.#options.explainUnreachable?.();
    if (unreachable !== undefined) return unreachable;
    if (!this.#node.hasServedFormat) return describeUnservedFormat(this.#node);
    return this.hasCaughtUp ? undefined : 'the node is still catching up with the leader';
  }
}

/**
 * Short, since the status is needed most when there is a problem. Without an answer of the leader,
 * this node's own view is returned.
 */
const MEMBERS_TIMEOUT_MS = 1000;
/** How long the leader waits for each of the others when it reports the members. */
const SPACE_TIMEOUT_MS = 300;

/** The members as the leader sees them, with their own reports. */
export async function membersOfLeader(
  parts: LeaderParts,
  report: StatusReport,
): Promise<MembersReport | undefined> {
  const { node, clock, link, requestTimeoutMs } = parts;
  const { leader } = node.raftStatus;
  if (leader === undefined) return undefined;
  if (leader !== node.state.id) {
    const timeoutMs = Math.min(MEMBERS_TIMEOUT_MS, requestTimeoutMs);
    return deadlineAfter(clock, timeoutMs).race(link.members(leader, timeoutMs));
  }
  const { members, waitingFor } = report.cluster();
  const reports = members.map(async (member) => {
    if (member.id === leader || member.reachable !== true) return member;
    const space = await link.space(member.id, SPACE_TIMEOUT_MS);
    return { ...member, shortOf: space?.shortOf ?? null, ready: space === undefined ? null : space.ready };
  });
  return { members: await Promise.all(reports), waitingFor };
}

export function infoOf({ id, position, bytes }: SnapshotFile): SnapshotInfo {
  return { id, index: position.index, term: position.term, bytes };
}

const ONLY_LEADER_KNOWS = {
  matchIndex: null,
  lagEntries: null,
  lagBytes: null,
  lastContactMs: null,
  reachable: null,
  receivesSnapshot: null,
};

/** Some fields have two names, for clients written for other stores. */
export function consensusOf(role: Role, term: Term, leader: LeaderHint | null) {
  const state = role.toUpperCase() as Uppercase<Role>;
  return {
    state,
    role,
    term,
    currentTerm: term,
    leader,
    leaderId: leader?.id ?? null,
    isLeader: role === 'leader',
  };
}

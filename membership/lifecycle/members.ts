/** Carries out changes of the members on the leader: checks, proposes, and waits for the result. */

import { isJoint, type MembershipChange } from '../change.js';
import type { Configuration, NodeId } from '../configuration.js';
import { electors, hasLeft, isDeparted, awaitsReplacement, memberOf } from '../configuration.js';
import { isInactive } from '../../raft/reads.js';
import { successors } from '../../raft/liveness.js';
import type { ChangeOutcome, HostStatus, MembershipHost, RequestDeadline } from './membership-host.js';
import {
  isAt,
  isDone,
  type ClusterOutcome,
  type ClusterRequest,
  type JoinRequest,
  type MemberRequest,
} from './request.js';

/** What a node reports about its release. */
export interface Release {
  readonly version: string;
  readonly features: readonly string[];
}

/** The node that listens on the addresses of a new member. */
export interface JoiningNode {
  readonly incarnation: string;
  /** Null: it has not joined a cluster. */
  readonly clusterId: string | null;
  readonly introduction?: Release | undefined;
}

export interface MembersParts {
  readonly node: MembershipHost;
  /** Asks the node at `raft`, expected to be `id`. Rejects without an answer, or if refused. */
  readonly handshake: (id: NodeId, raft: string) => Promise<JoiningNode>;
  /** Why a node of this release can't be a member now; undefined if it can. */
  readonly explainOldRelease: (id: NodeId, release: Release) => string | undefined;
  /** The length of the core's tick. */
  readonly tickMs: number;
  /** The members among `ids` that could not be reached while there was no leader. */
  readonly unreachableOf?: (ids: readonly NodeId[]) => readonly NodeId[];
}

/** How long to wait for another change that is in progress. */
const PENDING_CHANGE_MS = 1000;

export class Members {
  readonly #parts: MembersParts;

  constructor(parts: MembersParts) {
    this.#parts = parts;
  }

  async execute(request: ClusterRequest, deadline: RequestDeadline): Promise<ClusterOutcome> {
    const { node } = this.#parts;
    if (node.isStopped || node.state.current.role !== 'leader') return { status: 'elsewhere' };
    if (request.type === 'transfer') return this.#transfer(request.to, deadline);
    const prepared = await this.#prepare(request);
    if ('status' in prepared) return prepared;
    let outcome = node.change(prepared);
    if (outcome.status === 'refused' && outcome.why === 'under-way') {
      // Most changes take a round trip, such as an automatic promotion that has just started.
      const waitMs = Math.min(PENDING_CHANGE_MS, deadline.remainingMs());
      const isOver = (): boolean => node.raftStatus.configuration === node.configuration;
      await node.whenRaftStatus(() => isOver() && !isJoint(node.configuration), waitMs);
      outcome = node.change(prepared);
    }
    if (outcome.status === 'refused' && outcome.why !== 'nothing') return this.#refusal(request, outcome);
    return this.#waitForCommit(request, deadline);
  }

  /**
   * Why a node that asks to join could never follow this leader; undefined if nothing shows that.
   * Its request does not name its release, so the leader calls it before the members change.
   */
  async checkRelease({ from, raft, probe }: JoinRequest): Promise<string | undefined> {
    const { node, handshake, explainOldRelease } = this.#parts;
    const isMember = memberOf(node.configuration, from.id)?.incarnation === from.incarnation;
    if (probe || isMember || node.state.current.role !== 'leader') return undefined;
    const { introduction } = (await handshake(from.id, raft).catch(() => undefined)) ?? {};
    return introduction && explainOldRelease(from.id, introduction);
  }

  /** The change to propose, or the outcome if there is none. */
  async #prepare(request: MemberRequest): Promise<MembershipChange | ClusterOutcome> {
    const { configuration } = this.#parts.node;
    const member = memberOf(configuration, request.id);
    if (request.type === 'add') {
      if (member === undefined) return this.#prepareAdd(request);
      if (!isAt(member, request)) {
        return refusal(
          `${member.id} is already a member at ${member.raft}; update its addresses with PATCH, or remove it first`,
        );
      }
      if (member.voter && !request.voter) return refusal(`${member.id} is already a voter`);
      // Becomes a voter automatically.
      if (member.voter || member.promote === true || !request.voter) return { type: 'add', member };
      return { type: 'promote', id: member.id };
    }
    if (member === undefined) {
      if (request.type === 'remove' && awaitsReplacement(configuration, request.id)) return request;
      if (request.type === 'remove' && hasLeft(configuration, request.id)) return { status: 'done' };
      const ids = configuration.members.map(({ id }) => id).join(', ');
      return refusal(`there is no member ${request.id}; the members are ${ids}`);
    }
    if (request.type !== 'readdress') return request;
    const { raft, rpc, http } = { ...member, ...request.addresses };
    return { ...request, addresses: { raft, rpc, http } };
  }

  async #prepareAdd(request: ClusterRequest & { type: 'add' }): Promise<MembershipChange | ClusterOutcome> {
    const { node, handshake, explainOldRelease } = this.#parts;
    const { id, raft, rpc, http, voter } = request;
    const newcomer = await handshake(id, raft).catch((error: unknown) => ({ error }));
    if ('error' in newcomer) {
      const why = newcomer.error instanceof Error ? newcomer.error.message : String(newcomer.error);
      return refusal(
        `could not find ${id} waiting to join at ${raft} (${why}); start it first, with --join or cluster.join`,
      );
    }
    const { incarnation, clusterId, introduction } = newcomer;
    const oldRelease = introduction && explainOldRelease(id, introduction);
    if (oldRelease !== undefined) return refusal(oldRelease);
    if (clusterId !== null && clusterId !== node.configuration.clusterId) {
      return refusal(`${id} belongs to another cluster (${clusterId}); start it with an empty raft.dataDir`);
    }
    if (isDeparted(node.configuration, id, incarnation)) {
      return refusal(
        `${id} was removed from the cluster and can't return with the same disk; start it with an empty raft.dataDir`,
      );
    }
    return { type: 'add', member: { id, incarnation, raft, rpc, http, ...(voter && { promote: true }) } };
  }

  #refusal(request: MemberRequest, outcome: ChangeOutcome & { status: 'refused' }): ClusterOutcome {
    const { configuration } = this.#parts.node;
    switch (outcome.why) {
      case 'not-leader':
      case 'transferring':
      case 'stopping':
      case 'unsettled':
        return { status: 'elsewhere' };
      case 'under-way':
        return refusal(
          `another change is in progress: ${this.pendingChange() ?? 'it is waiting to be committed'}`,
        );
      case 'no-quorum':
        return refusal(
          `no majority of the voters ${isJoint(configuration) ? '' : 'before and after the change '}is reachable: ${outcome.missing.join(', ')} missing; bring them back first`,
        );
      case 'behind':
        return refusal(`the promotion has to wait for ${this.#lagOf(outcome.id)}; try again after that`);
      case 'last-voter':
        return refusal(`${request.id} is the last voter; the cluster would have none left`);
      case 'exists':
        return refusal(`${request.id} is already a member with a different disk; remove it first`);
      case 'departed':
        return refusal(
          `${request.id} was removed from the cluster and can't return with the same disk; start it with an empty raft.dataDir`,
        );
      case 'unknown':
        return refusal(`there is no member ${request.id}`);
      case 'nothing':
        return { status: 'done' };
    }
  }

  async #waitForCommit(request: MemberRequest, deadline: RequestDeadline): Promise<ClusterOutcome> {
    const { node } = this.#parts;
    const isReached = ({ configuration }: HostStatus): boolean => isDone(configuration, request);
    if (await node.whenRaftStatus(isReached, deadline.remainingMs())) return { status: 'done' };
    if (node.isStopped || node.state.current.role !== 'leader') return { status: 'unresolved' };
    const isLearner = memberOf(node.configuration, request.id)?.voter === false;
    if (request.type === 'add' && isLearner)
      return { status: 'waiting', waitingFor: this.#lagOf(request.id) };
    const waitingFor = this.pendingChange() ?? 'a majority of the voters to commit the change';
    return { status: 'waiting', waitingFor };
  }

  /**
   * What the pending change of the configuration is waiting for; undefined without one, as far as
   * this node knows. The leader knows which nodes are missing; but if a joint configuration has
   * lost a majority, there is no leader to ask.
   */
  pendingChange(): string | undefined {
    const { node, unreachableOf } = this.#parts;
    const { state, configuration } = node;
    const isCommitted = node.raftStatus.configuration === configuration;
    if (isCommitted && !isJoint(configuration)) return undefined;
    if (state.current.role === 'leader') return describeWait(configuration, unreachableVoters(node));
    const missing =
      node.raftStatus.leader === undefined ? unreachableOf?.(electors(configuration)) : undefined;
    return describeWait(configuration, missing ?? []);
  }

  #lagOf(id: NodeId): string {
    const { state } = this.#parts.node;
    const progress = state.current.role === 'leader' ? state.current.progress.get(id) : undefined;
    if (progress === undefined) return `${id} to catch up`;
    if (state.current.role === 'leader' && isInactive(state, state.current, id))
      return `${id} to respond: is it running?`;
    if (progress.mode === 'snapshot') return `${id} to finish receiving a snapshot`;
    return `${id} to catch up: it is ${state.log.lastIndex - progress.match} entries behind`;
  }

  async #transfer(asked: NodeId | undefined, deadline: RequestDeadline): Promise<ClusterOutcome> {
    const { node, tickMs } = this.#parts;
    const { state } = node;
    if (asked === state.id) return { status: 'done' };
    const to = asked ?? successors(state)[0];
    if (to === undefined) return refusal('there is no other voter to transfer leadership to');
    const taken = node.transfer(to);
    if (taken === 'not-leader') return { status: 'elsewhere' };
    const isMember = memberOf(node.configuration, to) !== undefined;
    if (taken !== 'taken')
      return refusal(
        isMember ? `${to} is a learner; promote it before making it the leader` : `there is no member ${to}`,
      );
    const waitMs = Math.min(2 * state.options.electionTicks[1] * tickMs, deadline.remainingMs());
    const isElected = ({ leader }: HostStatus): boolean => leader !== undefined && leader !== state.id;
    // A `TimeoutNow` can't be taken back, and a slow node may act on it later.
    if (!(await node.whenRaftStatus(isElected, waitMs)))
      return { status: 'waiting', waitingFor: `${to} to take over` };
    const { leader } = node.raftStatus;
    if (asked === undefined || leader === asked) return { status: 'done' };
    return refusal(`${leader ?? 'another node'} was elected instead of ${to}`);
  }
}

function describeWait(configuration: Configuration, missing: readonly NodeId[]): string {
  const what = isJoint(configuration)
    ? 'majorities of the voters before and after the change'
    : 'a majority of the voters';
  return missing.length === 0 ? what : `${what}; ${missing.join(', ')} missing`;
}

function refusal(why: string): ClusterOutcome {
  return { status: 'refused', why };
}

/** Voters that the leader has not heard from for a maximum election timeout. */
function unreachableVoters({ state, configuration }: MembershipHost): readonly NodeId[] {
  const { current } = state;
  if (current.role !== 'leader') return [];
  return electors(configuration).filter((id) => isInactive(state, current, id));
}

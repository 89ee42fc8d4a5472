/**
 * Linearizable reads without a log entry (§8, thesis §6.4): the leader records its commit index,
 * confirms its leadership with one round of heartbeats, and then serves all reads that arrived
 * before the round.
 */

import { jointQuorumValue, majority } from '../membership/quorum.js';
import { electorate, memberOf, type NodeId } from '../membership/configuration.js';
import type { Index, Term } from './entry.js';
import type { HeartbeatResponse } from './messages.js';
import type { LeaderState, RaftState } from './state.js';

/** A read that can be served when the state machine has applied `index`. */
export interface ConfirmedRead {
  readonly id: number;
  readonly index: Index;
}

/** The member that requests a read index. It read `term` after its clients' reads had arrived. */
export interface ReadSender {
  readonly id: NodeId;
  readonly incarnation: string;
  readonly term: Term;
}

interface Round {
  readonly round: number;
  /** The commit index when the round was sent. */
  readonly index: Index;
  readonly ids: readonly number[];
}

export interface LeaderReads {
  /** Reads that have not joined a round yet. */
  waiting: number[];
  /** Rounds with reads that no majority has answered yet, oldest first. */
  readonly rounds: Round[];
  /** The latest round that each member has answered. */
  readonly acks: Map<NodeId, number>;
  /**
   * Invariant: increases with every attempt, so that a late response to an earlier round does not
   * confirm a later one.
   */
  lastRound: number;
  /** Reads that can be served; returned by the next `Ready`. */
  readonly confirmed: ConfirmedRead[];
  /**
   * When each unconfirmed round was sent, with or without reads, oldest first; the lease is counted
   * from there.
   */
  readonly sent: { readonly round: number; readonly sentMs: number }[];
  /**
   * Until this time no other node can have become the leader: a majority has answered a heartbeat,
   * and ignores elections for the shortest election timeout after that (thesis §6.4.1).
   */
  leaseUntilMs: number;
  /** Removes and returns all waiting reads, which can't be served here any more. */
  drain(): number[];
}

export function newReads(): LeaderReads {
  return {
    waiting: [],
    rounds: [],
    acks: new Map(),
    lastRound: 0,
    confirmed: [],
    sent: [],
    leaseUntilMs: -Infinity,
    drain() {
      const confirmed = this.confirmed.splice(0).map((read) => read.id);
      const ids = [...confirmed, ...this.rounds.flatMap((round) => round.ids), ...this.waiting];
      this.rounds.length = 0;
      this.waiting = [];
      return ids;
    },
  };
}

export function pendingReads(reads: LeaderReads): number {
  return reads.rounds.reduce((sum, round) => sum + round.ids.length, reads.waiting.length);
}

/**
 * Whether there are reads that the next round could confirm. Reads wait until the leader has
 * committed an entry of its own term, because only then does its commit index cover all
 * acknowledged writes (§8).
 */
function canJoinRound(state: RaftState, lead: LeaderState): boolean {
  const servable = state.log.commit >= lead.firstIndex;
  return servable && lead.reads.waiting.length > 0;
}

/** Whether to start a round for the waiting reads. During another round, they wait for the next. */
export function readsNeedRound(state: RaftState, lead: LeaderState): boolean {
  return lead.reads.rounds.length === 0 && canJoinRound(state, lead);
}

/** Starts a round, which the waiting reads join, and returns its number for the heartbeats. */
export function startRound(state: RaftState, lead: LeaderState): number {
  const { reads } = lead;
  reads.lastRound += 1;
  reads.sent.push({ round: reads.lastRound, sentMs: state.clockMs });
  if (canJoinRound(state, lead)) {
    reads.rounds.push({ round: reads.lastRound, index: state.log.commit, ids: reads.waiting });
    reads.waiting = [];
  }
  confirmRounds(state, lead);
  return reads.lastRound;
}

export function recordHeartbeatAck(state: RaftState, lead: LeaderState, message: HeartbeatResponse): void {
  const { reads } = lead;
  if (message.round > (reads.acks.get(message.from) ?? 0)) reads.acks.set(message.from, message.round);
  confirmRounds(state, lead);
}

/** A response to a later round confirms earlier ones, too: the node still led at that time. */
function confirmRounds(state: RaftState, lead: LeaderState): void {
  const { reads } = lead;
  const confirmed = jointQuorumValue(electorate(state.configuration), (id) =>
    id === state.id ? reads.lastRound : (reads.acks.get(id) ?? 0),
  );
  while (reads.sent.length > 0 && (reads.sent[0]?.round ?? Infinity) <= confirmed) {
    // The lease starts when the heartbeat was sent, because the followers restarted their election
    // timers at some point between then and the response.
    const sentMs = reads.sent.shift()?.sentMs ?? -Infinity;
    reads.leaseUntilMs = Math.max(reads.leaseUntilMs, sentMs + state.options.leaseMs);
  }
  while (reads.rounds.length > 0 && (reads.rounds[0]?.round ?? Infinity) <= confirmed) {
    const round = reads.rounds.shift();
    for (const id of round?.ids ?? []) reads.confirmed.push({ id, index: round?.index ?? 0 });
  }
}

/**
 * Whether a read can be served at the commit index without a round. Never after this leader has
 * asked another node to campaign, since followers don't ignore that election (thesis §4.2.3).
 */
export function holdsLease(state: Pick<RaftState, 'log' | 'clockMs'>, lead: LeaderState): boolean {
  if (lead.timeoutNowSent || state.log.commit < lead.firstIndex) return false;
  return state.clockMs < lead.reads.leaseUntilMs;
}

/**
 * Whether a follower's request for a read index confirms the leadership without a heartbeat round.
 * The follower was in this term after the reads had arrived, and the leader is in it now. If the
 * two form a majority, as in a cluster of three, no later leader existed when the reads arrived.
 */
export function isConfirmedBySender(state: RaftState, lead: LeaderState, sender: ReadSender): boolean {
  if (sender.term !== state.term || lead.firstIndex > state.log.commit) return false;
  // A replacement disk under the same id doesn't know how the member has voted, so it can't
  // confirm.
  if (memberOf(state.configuration, sender.id)?.incarnation !== sender.incarnation) return false;
  return isMajority(state, (id) => id === state.id || id === sender.id);
}

/**
 * Check-quorum (thesis §6.2): whether a majority of the voters, including this one, has answered
 * within one maximum election timeout or is probably alive. A leader without a majority can't
 * commit anything, and should not keep clients waiting.
 */
export function isQuorumActive(state: RaftState, lead: LeaderState): boolean {
  // Check the simple case first: `isProbablyAlive` may start a probe, which is needless while a
  // majority answers.
  if (isMajority(state, (id) => !isInactive(state, lead, id))) return true;
  return isMajority(
    state,
    (id) => !isInactive(state, lead, id) || isProbablyAlive(state, id, lead.progress.get(id)?.contactTick),
  );
}

/**
 * Whether `holds` is true for a majority of the voters, in both groups of a joint configuration.
 */
export function isMajority(state: Readonly<RaftState>, holds: (id: NodeId) => boolean): boolean {
  return electorate(state.configuration).every((ids) => ids.filter(holds).length >= majority(ids.length));
}

/** Whether the leader has not heard from the member for one maximum election timeout. */
export function isInactive(state: Readonly<RaftState>, lead: LeaderState, id: NodeId): boolean {
  const maxTicks = state.options.electionTicks[1];
  const contact = id === state.id ? state.now : lead.progress.get(id)?.contactTick;
  return contact === undefined || state.now - contact > maxTicks;
}

/**
 * Whether a peer that was last heard from at `heardTick` is probably alive. The kernel closes the
 * connections of a process that has died, but not of one that waits for a busy processor. This only
 * delays elections and check-quorum, so no guarantee depends on it.
 */
export function isProbablyAlive({ now, options }: RaftState, peer: NodeId, heardTick = -Infinity): boolean {
  const { slowNodes } = options;
  return (
    slowNodes !== undefined && now - heardTick < slowNodes.ticks && slowNodes.isConnected(peer, heardTick)
  );
}

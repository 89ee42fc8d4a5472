/**
 * Elections: pre-votes (thesis §9.6), votes (§5.2, §5.4.1), and when they are ignored (thesis
 * §4.2.3).
 */

import { electorate, electors, isElector, type NodeId } from '../membership/configuration.js';
import { jointVoteResult } from '../membership/quorum.js';
import { committedConfiguration } from './log/configurations.js';
import type { HardState } from './entry.js';
import type { PreVote, PreVoteResponse, RequestVote, RequestVoteResponse, TimeoutNow } from './messages.js';
import { replyTo } from './messages.js';
import { isMerelySlow } from './reads.js';
import type { RaftState } from './state.js';
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  grantVote,
  hasOwnVote,
  leaderOf,
  resetElectionTimer,
  nextCampaignTerm,
} from './state.js';
import { ownVote, traceReceived, traceSent } from './trace.js';

/** No leader was heard from within the election timeout. */
export function onElectionTimeout(state: RaftState): void {
  resetElectionTimer(state);
  const leader = leaderOf(state);
  if (leader !== undefined && isMerelySlow(state, leader, state.leaderTick)) return;
  if (!mayCampaign(state)) return;
  becomePreCandidate(state);
  requestVotes(state, false);
}

function mayCampaign(state: RaftState): boolean {
  // A node can't lead if its state or the end of its log is lost, or while it installs a snapshot.
  if (state.log.lacksState || state.lostEnd !== undefined || state.pendingSnapshot !== undefined)
    return false;
  if (state.stalled) return false;
  // A node that an uncommitted configuration removes may have the only log that can commit that
  // configuration (thesis §4.2.2).
  return [state.configuration, committedConfiguration(state)].some((one) => hasOwnVote(one, state.options));
}

function campaign(state: RaftState, transfer: boolean): void {
  becomeCandidate(state);
  requestVotes(state, transfer);
}

/** Sends the requests of a (pre-)candidate, and counts its own vote. */
function requestVotes(state: RaftState, transfer: boolean): void {
  const { log } = state;
  const last = { lastIndex: log.lastIndex, lastTerm: log.lastTerm };
  const preVote = state.current.role === 'pre-candidate';
  for (const to of electors(state.configuration)) {
    if (to === state.id) continue;
    if (preVote)
      state.outbox.push({ type: 'preVote', from: state.id, to, term: nextCampaignTerm(state), ...last });
    // The candidate's vote and term must be durable before they count.
    else {
      const { id: from, term } = state;
      const request = { type: 'requestVote', from, to, term, ...last, transfer } as const;
      state.messagesAfterAppend.push(request);
      traceSent(state, request);
    }
  }
  if (preVote) countVote(state, state.id, true);
  else traceSent(state, ownVote(state));
}

/** The node's own vote counts when it is durable. */
export function onOwnVoteDurable(state: RaftState, hardState: HardState): void {
  if (state.current.role !== 'candidate') return;
  if (hardState.term !== state.term || hardState.vote !== state.id) return;
  traceReceived(state, ownVote(state));
  countVote(state, state.id, true);
}

function countVote(state: RaftState, from: NodeId, granted: boolean): void {
  const { current } = state;
  if (current.role !== 'candidate' && current.role !== 'pre-candidate') return;
  if (!isElector(state.configuration, from)) return;
  // Only the first response of each voter counts, since messages may be duplicated.
  if (!current.votes.has(from)) current.votes.set(from, granted);
  const result = jointVoteResult(electorate(state.configuration), (id) => current.votes.get(id));
  if (result === 'pending') return;
  if (result === 'lost') becomeFollower(state, state.term, undefined);
  else if (current.role === 'pre-candidate') campaign(state, false);
  else becomeLeader(state);
}

/**
 * True while this node must ignore elections: it has heard from a leader within the shortest
 * election timeout, or leads itself. So a node that was disconnected does not disrupt the cluster
 * (thesis §4.2.3).
 */
function inLease(state: RaftState): boolean {
  if (state.now < state.graceTick) return true;
  if (state.current.role === 'leader') return true;
  const [min] = state.options.electionTicks;
  return state.leaderTick !== undefined && state.now - state.leaderTick < min;
}

/** §5.4.1, counting the entries that this node's disk has lost from the end of its log. */
function isUpToDate({ log, lostEnd }: RaftState, { lastIndex, lastTerm }: PreVote | RequestVote): boolean {
  const coversLostEnd =
    lostEnd === undefined ||
    lastTerm > lostEnd.term ||
    (lastTerm === lostEnd.term && lastIndex >= lostEnd.index);
  return coversLostEnd && log.isUpToDate(lastIndex, lastTerm);
}

/** Handles a request with any term; changes nothing. */
export function onPreVote(state: RaftState, message: PreVote): void {
  const granted = message.term > state.term && !inLease(state) && isUpToDate(state, message);
  state.outbox.push({
    type: 'preVoteResponse',
    ...replyTo(message, granted ? message.term : state.term),
    granted,
  });
}

export function onPreVoteResponse(state: RaftState, message: PreVoteResponse): void {
  if (state.current.role !== 'pre-candidate') return;
  const requested = nextCampaignTerm(state);
  // A granted pre-vote carries the requested term; one from another attempt does not count.
  if (message.granted ? message.term !== requested : message.term < state.term) return;
  if (message.term >= requested && !message.granted) {
    // The next attempt uses a higher term.
    state.heardTerm = message.term;
    becomeFollower(state, state.term, undefined);
    return;
  }
  countVote(state, message.from, message.granted);
}

/** Whether the request is ignored completely, including its term. */
export function ignoresVoteRequest(state: RaftState, message: RequestVote): boolean {
  // A leader that transfers leadership releases its followers, but not from the grace period after
  // a restart, which is owed to an earlier leader.
  if (state.now < state.graceTick || (inLease(state) && !message.transfer)) return true;
  // A node that knows the leader of a term grants no vote in it, except for repeating the same one.
  return message.term === state.term && state.vote !== message.from && leaderOf(state) !== undefined;
}

/** The message's term is the current one now (see `Raft.step`). */
export function onRequestVote(state: RaftState, message: RequestVote): void {
  const granted = (state.vote === undefined || state.vote === message.from) && isUpToDate(state, message);
  if (granted) {
    grantVote(state, message.from);
    resetElectionTimer(state);
  }
  respondToVote(state, message, granted);
}

/** The response is sent after the append: a vote must be durable first. */
export function respondToVote(state: RaftState, message: RequestVote, granted: boolean): void {
  state.messagesAfterAppend.push({
    type: 'requestVoteResponse',
    ...replyTo(message, state.term),
    granted,
  });
}

export function onRequestVoteResponse(state: RaftState, message: RequestVoteResponse): void {
  if (state.current.role === 'candidate') countVote(state, message.from, message.granted);
}

/** The leader asks this node to take over immediately, without a pre-vote (thesis §3.10). */
export function onTimeoutNow(state: RaftState, message: TimeoutNow): void {
  if (state.current.role !== 'follower' || state.current.leader !== message.from) return;
  if (!mayCampaign(state)) return;
  campaign(state, true);
}

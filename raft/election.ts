/**
 * Elections: pre-votes (thesis §9.6), votes (§5.2, §5.4.1), and when they are ignored (thesis
 * §4.2.3).
 *
 * On slow disks, the fsyncs of an election may take much longer than the election timeout, and each
 * new term would abort the previous election. So a node neither requests nor grants pre-votes while
 * it is writing a vote, or while it is a candidate whose voters may still be writing. A candidate
 * keeps counting votes until it has won the pre-vote for another term.
 */

import { electorate, electors, isElector, type NodeId } from '../membership/configuration.js';
import { jointVoteResult, type VoteResult } from '../membership/quorum.js';
import { committedConfiguration } from './log/configurations.js';
import type { HardState } from './entry.js';
import type { PreVote, PreVoteResponse, RequestVote, RequestVoteResponse, TimeoutNow } from './messages.js';
import { replyTo, RESPONSES_WAITING_MAX } from './messages.js';
import { isProbablyAlive } from './reads.js';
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

/**
 * Caps a candidate's backoff, which grows with the duration of its own fsync and would be very long
 * after a disk stall. The unit is the maximum election timeout.
 */
const BACKOFF_TIMEOUTS_MAX = 25;

/** No leader was heard from within the election timeout. */
export function onElectionTimeout(state: RaftState): void {
  resetElectionTimer(state);
  const leader = leaderOf(state);
  if (leader !== undefined && isProbablyAlive(state, leader, state.leaderTick)) return;
  if (!mayCampaign(state) || isWritingVote(state)) return;
  state.leaderTick = undefined;
  // A candidate repeats its vote requests, since one may have been lost, or timed out on a slow
  // disk.
  if (state.current.role === 'candidate') requestVotes(state, false);
  else becomePreCandidate(state);
  if (!isBackingOff(state)) requestPreVotes(state);
}

/** Whether a new term would cut off an election that is still waiting for disks. */
function isBackingOff(state: RaftState): boolean {
  const { current, now } = state;
  return isWritingVote(state) || (current.role === 'candidate' && now < current.backoffTick);
}

/** Whether the current term or vote is not durable yet. */
export function isWritingVote({ term, vote, hardStateDurable }: Readonly<RaftState>): boolean {
  return term !== hardStateDurable.term || vote !== hardStateDurable.vote;
}

function mayCampaign(state: RaftState): boolean {
  // A node can't lead if its state or the end of its log is lost, or while it installs a snapshot.
  if (state.log.lacksState || state.lostEnd !== undefined || state.pendingSnapshot !== undefined)
    return false;
  if (state.stalled) return false;
  // If an uncommitted configuration removes this node, the node may still campaign: it may have the
  // only log that can commit that configuration (thesis §4.2.2).
  return [state.configuration, committedConfiguration(state)].some((one) => hasOwnVote(one, state.options));
}

function requestPreVotes(state: RaftState): void {
  const { id: from, log } = state;
  const last = { lastIndex: log.lastIndex, lastTerm: log.lastTerm };
  state.preVotes.clear();
  for (const to of electors(state.configuration))
    if (to !== from) state.outbox.push({ type: 'preVote', from, to, term: nextCampaignTerm(state), ...last });
  countPreVote(state, from, true);
}

function campaign(state: RaftState, transfer: boolean): void {
  becomeCandidate(state);
  requestVotes(state, transfer);
  traceSent(state, ownVote(state));
}

/** Asks the voters that have not answered this candidate yet. */
function requestVotes(state: RaftState, transfer: boolean): void {
  const { id: from, term, log, current } = state;
  if (current.role !== 'candidate') return;
  const last = { lastIndex: log.lastIndex, lastTerm: log.lastTerm };
  // The candidate's vote and term must be durable before they count.
  const queue = isWritingVote(state) ? state.messagesAfterAppend : state.outbox;
  for (const to of electors(state.configuration)) {
    if (to === from || current.votes.has(to)) continue;
    const request = { type: 'requestVote', from, to, term, ...last, transfer } as const;
    queue.push(request);
    traceSent(state, request);
  }
}

/** The node's own vote counts when it is durable. */
export function onOwnVoteDurable(state: RaftState, hardState: HardState): void {
  if (state.current.role !== 'candidate') return;
  if (hardState.term !== state.term || hardState.vote !== state.id) return;
  // A voter may have to finish another write first, so wait twice as long as our own write took.
  const ticksMax = BACKOFF_TIMEOUTS_MAX * state.options.electionTicks[1];
  state.current.backoffTick = state.now + Math.min(2 * (state.now - state.current.sinceTick), ticksMax);
  traceReceived(state, ownVote(state));
  countVote(state, state.id, true);
}

function tally(state: RaftState, votes: Map<NodeId, boolean>, from: NodeId, granted: boolean): VoteResult {
  if (!isElector(state.configuration, from)) return 'pending';
  // Only the first response of each voter counts, since messages may be duplicated.
  if (!votes.has(from)) votes.set(from, granted);
  return jointVoteResult(electorate(state.configuration), (id) => votes.get(id));
}

function countPreVote(state: RaftState, from: NodeId, granted: boolean): void {
  const result = tally(state, state.preVotes, from, granted);
  if (result === 'won') campaign(state, false);
  else if (result === 'lost' && state.current.role === 'pre-candidate')
    becomeFollower(state, state.term, undefined);
}

function countVote(state: RaftState, from: NodeId, granted: boolean): void {
  if (state.current.role !== 'candidate') return;
  const result = tally(state, state.current.votes, from, granted);
  if (result === 'won') becomeLeader(state);
  else if (result === 'lost') becomeFollower(state, state.term, undefined);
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

/**
 * The election restriction (§5.4.1). If this node's disk lost the end of its log, the candidate
 * must have the lost entries too.
 */
function isUpToDate({ log, lostEnd }: RaftState, { lastIndex, lastTerm }: PreVote | RequestVote): boolean {
  const coversLostEnd =
    lostEnd === undefined ||
    lastTerm > lostEnd.term ||
    (lastTerm === lostEnd.term && lastIndex >= lostEnd.index);
  return coversLostEnd && log.isUpToDate(lastIndex, lastTerm);
}

/** Answers a pre-vote request of any term, without changing this node's term or vote. */
export function onPreVote(state: RaftState, message: PreVote): void {
  const granted =
    message.term > state.term && !inLease(state) && !isBackingOff(state) && isUpToDate(state, message);
  state.outbox.push({
    type: 'preVoteResponse',
    ...replyTo(message, granted ? message.term : state.term),
    granted,
  });
}

export function onPreVoteResponse(state: RaftState, message: PreVoteResponse): void {
  if (state.current.role !== 'pre-candidate' && state.current.role !== 'candidate') return;
  const requested = nextCampaignTerm(state);
  // A granted pre-vote carries the requested term; one from another attempt does not count.
  if (message.granted ? message.term !== requested : message.term < state.term) return;
  if (message.term >= requested && !message.granted) {
    // The next attempt uses a higher term.
    state.heardTerm = message.term;
    becomeFollower(state, state.term, undefined);
    return;
  }
  countPreVote(state, message.from, message.granted);
}

/** Whether the request is ignored completely, including its term. */
export function ignoresVoteRequest(state: RaftState, message: RequestVote): boolean {
  // A leadership transfer overrides the current leader's lease. It doesn't override the grace
  // period after a restart, which protects the lease of whichever node led before the restart.
  if (state.now < state.graceTick || (inLease(state) && !message.transfer)) return true;
  // Once a node knows a term's leader, it grants no new vote in that term, but may repeat its vote.
  return message.term === state.term && state.vote !== message.from && leaderOf(state) !== undefined;
}

/** The message's term is the current one now (see `Raft.step`). */
export function onRequestVote(state: RaftState, message: RequestVote): void {
  const granted = (state.vote === undefined || state.vote === message.from) && isUpToDate(state, message);
  // Only the first grant resets the election timer, or a candidate that repeats its request could
  // keep this node from campaigning.
  if (granted && state.vote === undefined) {
    grantVote(state, message.from);
    resetElectionTimer(state);
  }
  respondToVote(state, message, granted);
}

/** The response is sent after the append: a vote must be durable first. */
export function respondToVote(state: RaftState, message: RequestVote, granted: boolean): void {
  if (state.messagesAfterAppend.length >= RESPONSES_WAITING_MAX) return;
  state.messagesAfterAppend.push({
    type: 'requestVoteResponse',
    ...replyTo(message, state.term),
    granted,
  });
}

export function onRequestVoteResponse(state: RaftState, message: RequestVoteResponse): void {
  countVote(state, message.from, message.granted);
}

/**
 * Ends a final transfer whose target hasn't taken over in time, as over a slow link. The followers
 * wait for a silent leader, so this node stays out of elections for longer, or it would win again.
 */
export function abdicate(state: RaftState, { to, asked }: { to: NodeId; asked: boolean }): void {
  const { id: from, term, options } = state;
  if (!asked) state.outbox.push({ type: 'timeoutNow', from, to, term });
  becomeFollower(state, term, undefined);
  state.electionTick += (options.slowNodes?.ticks ?? 0) + 2 * options.electionTicks[1];
}

/** The leader asks this node to take over immediately, without a pre-vote (thesis §3.10). */
export function onTimeoutNow(state: RaftState, message: TimeoutNow): void {
  if (state.current.role !== 'follower' || state.current.leader !== message.from) return;
  if (!mayCampaign(state)) return;
  campaign(state, true);
}

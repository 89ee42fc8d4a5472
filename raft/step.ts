/** Handles messages from other nodes: first by their term, then by their type (§5.1). */

import {
  respondToVote,
  ignoresVoteRequest,
  onPreVote,
  onPreVoteResponse,
  onRequestVote,
  onRequestVoteResponse,
  onTimeoutNow,
} from './election.js';
import { NO_ROUND, replyTo, isResponse, type Message } from './messages.js';
import {
  onAppendEntries,
  onAppendResponse,
  onHeartbeat,
  onHeartbeatResponse,
} from './replication/replication.js';
import { respondToChunk, onInstallSnapshot, onInstallSnapshotResponse } from './replication/snapshots.js';
import { becomeFollower, leaderOf, refuse, type RaftState } from './state.js';
import { traceReceived } from './trace.js';

export function step(state: RaftState, message: Message): void {
  if (message.to !== state.id || message.from === state.id) {
    refuse(state, message, `it is from ${message.from} to ${message.to}`);
    return;
  }
  // Pre-votes refer to terms without adopting them; in all other messages, the term is the
  // sender's.
  if (message.type === 'preVote') onPreVote(state, message);
  else if (message.type === 'preVoteResponse') onPreVoteResponse(state, message);
  // An ignored election changes nothing, not even the term.
  else if (message.type === 'requestVote' && message.term >= state.term && ignoresVoteRequest(state, message))
    respondToVote(state, message, false);
  else {
    traceReceived(state, message);
    if (message.term < state.term) stepStale(state, message);
    else if (enterTerm(state, message)) stepCurrent(state, message);
  }
}

/**
 * Terms change only here, before any role handles the message (§5.1). Returns false if the
 * message must not be handled.
 */
function enterTerm(state: RaftState, message: Message): boolean {
  const fromLeader =
    message.type === 'appendEntries' || message.type === 'heartbeat' || message.type === 'installSnapshot';
  if (message.term > state.term) {
    becomeFollower(state, message.term, fromLeader ? message.from : undefined);
  } else if (fromLeader) {
    const known = leaderOf(state);
    if (known !== undefined && known !== message.from) {
      refuse(state, message, `${known} is the leader of this term`);
      return false;
    }
    if (known === undefined) becomeFollower(state, state.term, message.from);
  }
  return true;
}

function stepCurrent(state: RaftState, message: Message): void {
  const lead = state.current.role === 'leader' ? state.current : undefined;
  switch (message.type) {
    case 'preVote':
    case 'preVoteResponse':
      break;
    case 'requestVote':
      onRequestVote(state, message);
      break;
    case 'requestVoteResponse':
      onRequestVoteResponse(state, message);
      break;
    case 'appendEntries':
      onAppendEntries(state, message);
      break;
    case 'heartbeat':
      onHeartbeat(state, message);
      break;
    case 'installSnapshot':
      onInstallSnapshot(state, message);
      break;
    case 'timeoutNow':
      onTimeoutNow(state, message);
      break;
    case 'appendEntriesResponse':
      if (lead !== undefined) onAppendResponse(state, lead, message);
      break;
    case 'heartbeatResponse':
      if (lead !== undefined) onHeartbeatResponse(state, lead, message);
      break;
    case 'installSnapshotResponse':
      if (lead !== undefined) onInstallSnapshotResponse(state, lead, message);
      break;
  }
}

/**
 * Answers a request of an earlier term with the current one, which the sender then adopts (§5.1).
 */
function stepStale(state: RaftState, message: Message): void {
  if (isResponse(message) || message.type === 'timeoutNow') return;
  const reply = replyTo(message, state.term);
  switch (message.type) {
    case 'appendEntries': {
      const { prevIndex: index } = message;
      state.messagesAfterAppend.push({
        type: 'appendEntriesResponse',
        success: false,
        index,
        hintIndex: 0,
        hintTerm: 0,
        ...reply,
      });
      return;
    }
    case 'heartbeat':
      // The sender may have become the leader of the current term by now. `NO_ROUND` keeps it from
      // counting this response for a round of that term.
      state.messagesAfterAppend.push({
        type: 'heartbeatResponse',
        round: NO_ROUND,
        needsSnapshot: 0,
        ...reply,
      });
      return;
    case 'installSnapshot':
      respondToChunk(state, message, { offset: 0 }, 0);
      return;
    case 'requestVote':
      respondToVote(state, message, false);
      return;
    case 'preVote':
      return;
  }
}

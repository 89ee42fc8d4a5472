/**
 * Records the visible steps of the core in the format of etcd-io/raft's `state_trace.go`, so that a
 * run can be checked against a TLA+ specification of Raft. That specification does not cover
 * pre-votes, reads and TimeoutNow.
 */

import type { Configuration, Electorate, NodeId } from '../membership/configuration.js';
import { electorate, memberOf, voters } from '../membership/configuration.js';
import type { HardState, Index, Term } from './entry.js';
import type {
  AppendEntriesResponse,
  Heartbeat,
  InstallSnapshot,
  Message,
  RequestVoteResponse,
} from './messages.js';
import { NO_ROUND, isResponse } from './messages.js';
import type { RaftState, Role } from './state.js';

type TraceAction =
  | 'ChangeConf'
  | 'ApplyConfChange'
  | 'InitState'
  | 'BecomeFollower'
  | 'BecomeCandidate'
  | 'BecomeLeader'
  | 'Replicate'
  | 'Commit'
  | 'Ready';

type Direction = 'Send' | 'Receive';

interface ConfigurationChange {
  readonly from: Configuration;
  readonly to: Configuration;
}

export interface TraceEvent {
  readonly name: TraceAction | Direction;
  readonly node: NodeId;
  readonly state: HardState;
  readonly role: Role;
  readonly lastIndex: Index;
  /** The voters; in a joint configuration, also the former ones. */
  readonly electorate: Electorate;
  /** For a change: the members before and after. */
  readonly change?: ConfigurationChange;
  /** The message that is sent or received. */
  readonly message?: Message;
}

/** Receives each event before another node can see any effect of it. */
export type Trace = (event: TraceEvent) => void;

// ---- for the core; these functions cost nothing without a trace

/** Records the state after the step, except for `InitState` and `Ready`. */
export function traceStep(state: RaftState, name: TraceAction): void {
  state.options.trace?.(eventOf(state, name));
}

/**
 * A campaign skips ahead to term `next`. The specification goes through every term in between, as a
 * candidate whose requests are lost.
 */
export function traceSkipped(state: RaftState, next: Term): void {
  if (state.options.trace === undefined) return;
  for (let term = state.term + 1; term < next; term += 1) {
    const skipped = { term, vote: state.id, commit: state.log.commit };
    state.options.trace({ ...eventOf(state, 'BecomeCandidate'), role: 'candidate', state: skipped });
  }
}

/** Called before `count` entries are appended to the leader's log. */
export function traceReplicate(state: RaftState, count: number): void {
  if (state.options.trace === undefined) return;
  for (let entry = 0; entry < count; entry += 1) traceStep(state, 'Replicate');
}

/**
 * A change of the members is proposed or applied. One that changes no roles (new addresses, leaving
 * a joint configuration) is an ordinary entry in the specification.
 */
export function traceConfiguration(
  state: RaftState,
  name: 'ChangeConf' | 'ApplyConfChange',
  to: Configuration,
): void {
  if (state.options.trace === undefined) return;
  const change = { from: state.configuration, to };
  if (name === 'ChangeConf' && changesOf(change).length === 0) traceStep(state, 'Replicate');
  else state.options.trace({ ...eventOf(state, name), change });
}

/**
 * Something became durable, or a message is sent that does not depend on the disk. Records the
 * state that a crash would leave now, so the commit index is capped at the durable index.
 */
export function traceReady(state: RaftState): void {
  const { log, hardStateDurable: stored } = state;
  state.options.trace?.({
    ...eventOf(state, 'Ready'),
    state: { term: stored.term, vote: stored.vote, commit: log.applicable },
    lastIndex: log.durable,
  });
}

/**
 * Requests are traced when they are created, since the node's role may change before they are sent.
 */
export function traceSent(state: RaftState, message: Message): void {
  if (state.options.trace !== undefined && kindOf(message) !== undefined)
    state.options.trace({ ...eventOf(state, 'Send'), message });
}

/**
 * Responses are traced when they are sent. By then, everything that they promise is durable, and
 * their `Ready` has been traced.
 */
export function traceResponses(state: RaftState, messages: readonly Message[]): void {
  if (state.options.trace === undefined) return;
  for (const message of messages) if (isResponse(message)) traceSent(state, message);
}

/**
 * Records a received message before it is handled. Refused votes of the current term are omitted,
 * as if the message was lost: voters refuse for reasons that the specification does not have, such
 * as having heard from a leader (thesis §4.2.3).
 */
export function traceReceived(state: RaftState, message: Message): void {
  if (state.options.trace === undefined) return;
  const { pendingSnapshot, term } = state;
  // The term is about to change, after which the specification would reject the pending snapshot.
  if (pendingSnapshot?.lastChunk.term === term && message.term > term)
    traceSnapshotReceived(state, pendingSnapshot.lastChunk);
  if (kindOf(message) === undefined) return;
  const event = eventOf(state, 'Receive', Math.max(term, message.term));
  if (message.type === 'installSnapshot') {
    // See `traceChunkSent`: at first, a chunk has the effect of a heartbeat.
    if (message.term > state.term || state.current.role === 'candidate')
      state.options.trace({ ...event, message: asHeartbeat(message) });
    return;
  }
  if (message.type === 'requestVoteResponse' && !message.granted && message.term <= state.term) return;
  state.options.trace({ ...event, message });
}

/**
 * In the specification a snapshot is one message, which is received when it is complete (see
 * `traceSnapshotReceived`). Before that, a chunk may announce a leader and its term, like a
 * heartbeat to a node that has acknowledged nothing.
 */
export function traceChunkSent(state: RaftState, chunk: InstallSnapshot, match: Index): void {
  if (match === 0) traceSent(state, asHeartbeat(chunk));
  traceSent(state, chunk);
}

function asHeartbeat({ from, to, term }: InstallSnapshot): Heartbeat {
  return { type: 'heartbeat', from, to, term, commit: 0, round: NO_ROUND };
}

/** Traces the chunk that decides the transfer's outcome as if it were the whole snapshot. */
export function traceSnapshotReceived(state: RaftState, message: InstallSnapshot): void {
  state.options.trace?.({ ...eventOf(state, 'Receive'), message });
}

/** In the specification, a candidate's vote for itself is a message. */
export function ownVote({ id, term }: RaftState): RequestVoteResponse {
  return { type: 'requestVoteResponse', from: id, to: id, term, granted: true };
}

/** In the specification, a leader's acknowledgement of its own disk write is a message. */
export function ownAck({ id, term }: RaftState, index: Index): AppendEntriesResponse {
  const ack = { from: id, to: id, term, success: true, index, hintIndex: 0, hintTerm: 0 };
  return { type: 'appendEntriesResponse', ...ack };
}

export function isTraced(message: Message): boolean {
  return kindOf(message) !== undefined;
}

/** @param termNext the term of the received message, if it is later than the node's */
function eventOf(state: RaftState, name: TraceEvent['name'], termNext = state.term): TraceEvent {
  const { id, term, vote, log, current, configuration, pendingSnapshot } = state;
  // If the term ends while a snapshot is being installed, `traceReceived` has already recorded the
  // snapshot as received, so later events must include its effect.
  const received =
    pendingSnapshot !== undefined && pendingSnapshot.lastChunk.term < termNext ? pendingSnapshot : undefined;
  return {
    name,
    node: id,
    state: { term, vote, commit: Math.max(log.commit, received?.snapshot.index ?? 0) },
    role: current.role,
    lastIndex: received?.replacesLog === true ? received.snapshot.index : log.lastIndex,
    electorate: electorate(configuration),
  };
}

function kindOf(message: Message): string | undefined {
  switch (message.type) {
    case 'requestVote':
      return 'RequestVoteRequest';
    case 'requestVoteResponse':
      return 'RequestVoteResponse';
    case 'appendEntries':
    case 'heartbeat':
    case 'installSnapshot':
      return 'AppendEntriesRequest';
    case 'appendEntriesResponse':
    case 'heartbeatResponse':
      return 'AppendEntriesResponse';
    case 'installSnapshotResponse':
      return message.index > 0 || message.stale ? 'AppendEntriesResponse' : undefined;
    case 'preVote':
    case 'preVoteResponse':
    case 'timeoutNow':
      return undefined;
  }
}

// ---- for writing traces

/**
 * The event as JSON, without a line feed.
 *
 * @param nodeIds the nodes in the order of the initial configuration: the first one becomes "1";
 * later nodes are added
 */
export function traceLine(event: TraceEvent, nodeIds: NodeId[]): string {
  const nameOf = (id: NodeId | undefined): string => {
    if (id === undefined) return '0';
    if (!nodeIds.includes(id)) nodeIds.push(id);
    return String(nodeIds.indexOf(id) + 1);
  };
  const { name, node, state, role, lastIndex, message } = event;
  const kind = message === undefined ? '' : (kindOf(message) ?? '');
  return JSON.stringify({
    tag: 'trace',
    event: {
      name: `${name}${kind}`,
      nid: nameOf(node),
      state: { term: state.term, vote: nameOf(state.vote), commit: state.commit },
      role: ROLES[role],
      log: lastIndex,
      conf: confOf(event.electorate, nameOf),
      ...(event.change === undefined ? {} : { prop: { cc: changeOf(name, event.change, nameOf) } }),
      ...(message === undefined ? {} : { msg: messageOf(message, nameOf) }),
    },
  });
}

function confOf(groups: Electorate, nameOf: (id: NodeId) => string): readonly (readonly string[])[] {
  const [incoming, outgoing = []] = groups;
  return [incoming.map(nameOf), outgoing.map(nameOf)];
}

/**
 * As `TracingConfChange`: proposed changes have `changes`, applied ones have the voters in
 * `newconf`.
 */
function changeOf(
  name: TraceEvent['name'],
  change: ConfigurationChange,
  nameOf: (id: NodeId) => string,
): object {
  if (name === 'ApplyConfChange') return { newconf: voters(change.to).map(nameOf) };
  return { changes: changesOf(change).map(({ id, action }) => ({ nid: nameOf(id), action })) };
}

interface MemberChange {
  readonly id: NodeId;
  readonly action: 'AddNewServer' | 'AddLearner' | 'RemoveServer';
}

function changesOf({ from, to }: ConfigurationChange): readonly MemberChange[] {
  // A leaving node was removed when the joint configuration was entered.
  const votes = (config: Configuration, id: NodeId): boolean | undefined => {
    const member = memberOf(config, id);
    return member?.leaving === true ? undefined : member?.voter;
  };
  const ids = [...new Set([...from.members, ...to.members].map(({ id }) => id))];
  return ids.flatMap((id) => {
    const after = votes(to, id);
    if (votes(from, id) === after) return [];
    const action = after === undefined ? 'RemoveServer' : after ? 'AddNewServer' : 'AddLearner';
    return [{ id, action }];
  });
}

/** A pre-candidate has not started a new term. */
const ROLES: Readonly<Record<Role, string>> = {
  follower: 'StateFollower',
  'pre-candidate': 'StateFollower',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
};

function messageOf(message: Message, nameOf: (id: NodeId) => string): object {
  const { from, to, term } = message;
  const { type, ...rest } = fieldsOf(message);
  return {
    type,
    term,
    from: nameOf(from),
    to: nameOf(to),
    entries: 0,
    logTerm: 0,
    index: 0,
    commit: 0,
    vote: '0',
    reject: false,
    rejectHint: 0,
    ...rest,
  };
}

function fieldsOf(message: Message): { readonly type: string; readonly [field: string]: unknown } {
  switch (message.type) {
    case 'requestVote':
      return { type: 'MsgVote', index: message.lastIndex, logTerm: message.lastTerm };
    case 'requestVoteResponse':
      return { type: 'MsgVoteResp', reject: !message.granted };
    case 'appendEntries': {
      const { entries, prevIndex: index, prevTerm: logTerm, commit } = message;
      return { type: 'MsgApp', entries: entries.length, index, logTerm, commit };
    }
    case 'heartbeat':
      return { type: 'MsgHeartbeat', commit: message.commit };
    case 'appendEntriesResponse': {
      const { success, index, hintIndex: rejectHint, hintTerm: logTerm } = message;
      return { type: 'MsgAppResp', ...(success ? { index } : { index, reject: true, rejectHint, logTerm }) };
    }
    case 'heartbeatResponse':
      // A heartbeat of an earlier term is refused; in the specification, heartbeats are appends.
      return message.round === NO_ROUND ? { type: 'MsgAppResp', reject: true } : { type: 'MsgHeartbeatResp' };
    case 'installSnapshot':
      return { type: 'MsgSnap', entries: message.snapshot.index };
    case 'installSnapshotResponse':
      return { type: 'MsgAppResp', index: message.index, reject: message.stale ?? false };
    case 'preVote':
    case 'preVoteResponse':
    case 'timeoutNow':
      return { type: message.type };
  }
}

/** Replication (§5.3), and the commit rule (§5.4.2). */

import { electorate, type NodeId } from '../../membership/configuration.js';
import { jointQuorumValue } from '../../membership/quorum.js';
import { appendToLog, truncateLog } from '../log/configurations.js';
import { bytesOfEntries, type Entry, type Index } from '../entry.js';
import type { AppendEntries, AppendEntriesResponse, Heartbeat, HeartbeatResponse } from '../messages.js';
import { replyTo, RESPONSES_WAITING_MAX } from '../messages.js';
import { advanceMembership } from '../membership.js';
import type { Progress } from './progress.js';
import { hasSpares, isSpare, noteClients } from './thrifty.js';
import type { Fetch } from '../ready.js';
import { recordHeartbeatAck } from '../reads.js';
import { refuse, resetElectionTimer, type LeaderState, type RaftState } from '../state.js';
import { traceSent, traceStep } from '../trace.js';

// ---- leader

/**
 * Sends as many entries as the followers' windows allow. Entries are sent when they are passed to
 * this node's own disk, so everything that arrived during its last write goes out as one message.
 * If the disk has stalled, entries are sent anyway, so that leadership can be transferred. Entries
 * that are only on disk are added to `fetches`.
 */
export function sendAppends(state: RaftState, lead: LeaderState, fetches: Fetch[]): void {
  const through = state.stalled ? state.log.lastIndex : state.offsetInProgress;
  lead.progress.forEach((progress, to) => {
    if (isSpare(progress, 'entries') && progress.next > lead.releasedIndex) return;
    while (progress.next <= through && !progress.paused) {
      if (progress.next <= state.log.base.index) {
        progress.awaitSnapshot();
        break;
      }
      const { appendBytesMax: bytesMax } = state.options;
      const entries = state.log.entries(progress.next, through, bytesMax);
      if (entries === undefined) {
        progress.fetchIndex = progress.next;
        // Entries that are not in memory are durable; later ones may not be on disk yet.
        fetches.push({ to, term: state.term, from: progress.next, through: state.log.durable, bytesMax });
        break;
      }
      sendAppend(state, to, progress, entries, !isSpare(progress, 'entries') && hasSpares(lead, 'entries'));
    }
    // Unlike a heartbeat, an append may commit entries that the follower has not acknowledged yet.
    const awaited = Math.min(
      progress.isWatched ? state.log.commit : progress.awaitedCommit,
      progress.next - 1,
    );
    if (progress.mode === 'replicate' && progress.sentCommit < awaited) sendAppend(state, to, progress, []);
  });
}

function sendAppend(
  state: RaftState,
  to: NodeId,
  progress: Progress,
  entries: readonly Entry[],
  isAhead = false,
): void {
  const prevIndex = progress.next - 1;
  const prevTerm = state.log.termAt(prevIndex);
  if (prevTerm === undefined) {
    // The log was compacted beyond the follower's next entry.
    progress.awaitSnapshot();
    return;
  }
  const request: AppendEntries = {
    type: 'appendEntries',
    from: state.id,
    to,
    term: state.term,
    prevIndex,
    prevTerm,
    entries,
    commit: Math.min(state.log.commit, prevIndex + entries.length),
    ...(isAhead && progress.mode === 'replicate' && { ahead: true }),
  };
  state.outbox.push(request);
  traceSent(state, request);
  progress.commitSent(request.commit);
  progress.sent(prevIndex + entries.length, bytesOfEntries(entries));
}

/**
 * Sends entries that were read from disk, if the follower still needs them and the log still has
 * them.
 */
export function onFetched(state: RaftState, fetch: Fetch, entries: readonly Entry[]): void {
  if (state.current.role !== 'leader' || state.term !== fetch.term) return;
  const progress = state.current.progress.get(fetch.to);
  if (progress === undefined || progress.fetchIndex !== fetch.from) return;
  progress.fetchIndex = undefined;
  if (progress.next === fetch.from && !progress.paused) sendAppend(state, fetch.to, progress, entries);
}

/**
 * An append without a response within a heartbeat interval may have been lost, which the follower
 * can't know. The response to an empty append shows where to continue (§5.3). If the leader sent
 * the entries again, a slow follower would get copies faster than it can read them.
 */
export function retryAppends(state: RaftState, lead: LeaderState): void {
  for (const [to, progress] of lead.progress) {
    if (progress.mode === 'probe') {
      // A follower that had the whole log when it became unreachable may have lost the last
      // entries since. Unless there are new entries, only an empty append detects such a loss.
      if (progress.probeSent || progress.next > state.log.lastIndex) sendAppend(state, to, progress, []);
    } else if (progress.inflightAppends > 0 && !progress.recentlyAcked) sendAppend(state, to, progress, []);
    progress.recentlyAcked = false;
  }
}

export function onAppendResponse(state: RaftState, lead: LeaderState, message: AppendEntriesResponse): void {
  const progress = lead.progress.get(message.from);
  if (progress === undefined) return;
  if (message.index > state.log.lastIndex) {
    refuse(state, message, `it refers to index ${message.index}, but the log ends at ${state.log.lastIndex}`);
    return;
  }
  progress.contactTick = state.now;
  progress.isWatched = message.isWatched === true;
  if (!message.success) {
    const hint = state.log.lastIndexOfTermAtMost(message.hintIndex, message.hintTerm);
    // Lowering `match` can't undo a commit: the follower won't vote for a candidate that lacks the
    // entries it has lost.
    if (message.lostEnd === true) progress.rewind(message.index, hint);
    else progress.refused(message.index, hint);
    return;
  }
  const advanced = progress.acknowledged(message.index, state.log.base.index);
  progress.updateCatchUp(state.now, state.log.lastIndex, state.options.electionTicks[0]);
  if (advanced) advanceCommit(state);
  maybeSendTimeoutNow(state, lead);
}

export function onHeartbeatResponse(state: RaftState, lead: LeaderState, message: HeartbeatResponse): void {
  const progress = lead.progress.get(message.from);
  if (progress === undefined || message.round > lead.reads.lastRound) return;
  progress.contactTick = state.now;
  progress.needsSnapshot = message.needsSnapshot;
  progress.thrift.reportsClients = message.hasClients !== undefined;
  if (message.hasClients === true) noteClients(state, progress);
  // The follower has lost acknowledged entries. Its refusal of an empty append will show how many.
  if (message.lostEnd === true && progress.mode === 'replicate' && progress.inflightAppends === 0)
    sendAppend(state, message.from, progress, []);
  recordHeartbeatAck(state, lead, message);
}

/**
 * The commit rule: commits what is durable on a majority, including this node, but only up to an
 * entry of the current term, which also commits earlier ones (§5.4.2).
 */
export function advanceCommit(state: RaftState): void {
  const { current, log } = state;
  if (current.role !== 'leader') return;
  const index = jointQuorumValue(electorate(state.configuration), (id): Index =>
    id === state.id ? log.durable : (current.progress.get(id)?.match ?? 0),
  );
  const advanced = log.termAt(index) === state.term && log.commitTo(index);
  traceStep(state, 'Commit');
  if (advanced) advanceMembership(state, current);
}

/**
 * Once the target of a transfer has the whole log, tells it to start an election (thesis §3.10).
 */
export function maybeSendTimeoutNow(state: RaftState, lead: LeaderState): void {
  const { transfer } = lead;
  if (transfer === undefined || transfer.asked) return;
  if (lead.progress.get(transfer.to)?.match !== state.log.lastIndex) return;
  transfer.asked = true;
  lead.timeoutNowSent = true;
  state.outbox.push({ type: 'timeoutNow', from: state.id, to: transfer.to, term: state.term });
}

// ---- follower; `Raft.step` has made the sender the leader of this term

export function onAppendEntries(state: RaftState, message: AppendEntries): void {
  const { log } = state;
  const problem = validateAppend(state, message);
  if (problem !== undefined) {
    refuse(state, message, problem);
    return;
  }
  if (message.ahead === true) state.aheadTick = state.now;
  heardFromLeader(state);
  // The log is about to be replaced; the leader will ask again.
  if (state.pendingSnapshot?.replacesLog === true) return;
  // Up to the commit index the logs match (Leader Completeness, §5.4.3), including compacted
  // entries; the leader continues from there.
  if (message.prevIndex < log.commit) {
    respondToAppend(state, message, true, log.commit);
    return;
  }
  if (!log.holds({ index: message.prevIndex, term: message.prevTerm })) {
    respondToAppend(state, message, false, message.prevIndex);
    return;
  }
  const firstNew = message.entries.findIndex((entry) => !log.holds(entry));
  if (firstNew >= 0) {
    const added = message.entries.slice(firstNew);
    const from = added[0]?.index ?? 0;
    if (from <= log.lastIndex) truncateLog(state, from);
    appendToLog(state, added);
  }
  const last = message.prevIndex + message.entries.length;
  log.commitTo(Math.min(message.commit, last));
  respondToAppend(state, message, true, last);
}

/** Returns a description of the problem if no correct leader could have sent this message. */
function validateAppend(state: RaftState, message: AppendEntries): string | undefined {
  const { log } = state;
  let { prevIndex: index, prevTerm: term } = message;
  const before = index <= log.commit ? log.termAt(index) : undefined;
  if (before !== undefined && before !== term) return `it conflicts with entry ${index}, which is committed`;
  for (const entry of message.entries) {
    if (entry.index !== index + 1) return `entry ${entry.index} does not follow ${index}`;
    if (entry.term < term || entry.term > message.term) return `entry ${entry.index} has term ${entry.term}`;
    const known = index < log.commit ? log.termAt(entry.index) : undefined;
    if (known !== undefined && known !== entry.term)
      return `it conflicts with entry ${entry.index}, which is committed`;
    ({ index, term } = entry);
  }
  return undefined;
}

function respondToAppend(state: RaftState, message: AppendEntries, success: boolean, index: Index): void {
  const { log } = state;
  if (state.messagesAfterAppend.length >= RESPONSES_WAITING_MAX) return;
  const hintIndex = success ? index : log.lastIndexOfTermAtMost(index, message.prevTerm);
  state.messagesAfterAppend.push({
    type: 'appendEntriesResponse',
    ...replyTo(message, state.term),
    success,
    index,
    hintIndex,
    hintTerm: log.termAt(hintIndex) ?? 0,
    ...(!success && state.lostEnd !== undefined && { lostEnd: true }),
    ...(state.now < state.watchedUntilTick && { isWatched: true }),
  });
}

export function onHeartbeat(state: RaftState, message: Heartbeat): void {
  // If this log has lost its end, the leader's commit index may point at a lost entry. Ignore it:
  // the appends that restore the entries carry a commit index too.
  const commit = state.lostEnd === undefined ? message.commit : 0;
  if (commit > state.log.lastIndex) {
    refuse(state, message, `it commits up to ${message.commit}, but the log ends at ${state.log.lastIndex}`);
    return;
  }
  heardFromLeader(state);
  state.log.commitTo(commit);
  state.outbox.push({
    type: 'heartbeatResponse',
    ...replyTo(message, state.term),
    round: message.round,
    needsSnapshot: state.log.lacksState ? state.log.base.index : 0,
    ...(state.lostEnd !== undefined && { lostEnd: true }),
    ...(state.hasClients !== undefined && { hasClients: state.hasClients }),
  });
}

export function heardFromLeader(state: RaftState): void {
  state.leaderTick = state.now;
  resetElectionTimer(state);
}

/**
 * Snapshots in the core (§7): which members need a snapshot, and when a snapshot replaces the log.
 * The node handles the files themselves.
 */

import type { NodeId } from '../../membership/configuration.js';
import { invariant } from '../invariant.js';
import { replaceLog } from '../log/configurations.js';
import type { Index, Position, Snapshot } from '../entry.js';
import { replyTo } from '../messages.js';
import type { InstallSnapshot, InstallSnapshotResponse, SnapshotChunk } from '../messages.js';
import { advanceCommit, heardFromLeader, maybeSendTimeoutNow } from './replication.js';
import { refuse, type LeaderState, type RaftState } from '../state.js';
import type { SnapshotTransfer } from '../ready.js';
import { traceChunkSent, traceSnapshotReceived } from '../trace.js';

// ---- leader

/** The members that need a snapshot, and are not receiving one. */
export function nextSnapshotTransfers(state: RaftState, lead: LeaderState): readonly SnapshotTransfer[] {
  const transfers: SnapshotTransfer[] = [];
  lead.progress.forEach((progress, to) => {
    if (!progress.isSnapshotDue(state.now)) return;
    const atLeast = progress.mode === 'snapshot' ? state.log.base.index : progress.needsSnapshot;
    if (atLeast === 0) return;
    progress.sendingSnapshot = true;
    transfers.push({ to, atLeast });
  });
  return transfers;
}

/** Sends a part of a snapshot; only for transfers of this leader. */
export function sendChunk(
  state: RaftState,
  lead: LeaderState,
  to: NodeId,
  { index, term }: Position,
  chunk: SnapshotChunk,
): void {
  const request: InstallSnapshot = {
    type: 'installSnapshot',
    from: state.id,
    to,
    term: state.term,
    snapshot: { index, term },
    chunk,
  };
  state.outbox.push(request);
  traceChunkSent(state, request, lead.progress.get(to)?.match ?? 0);
}

export function onInstallSnapshotResponse(
  state: RaftState,
  lead: LeaderState,
  message: InstallSnapshotResponse,
): void {
  const progress = lead.progress.get(message.from);
  if (progress === undefined) return;
  if (message.index > state.log.lastIndex) {
    refuse(state, message, `it refers to index ${message.index}, but the log ends at ${state.log.lastIndex}`);
    return;
  }
  progress.contactTick = state.now;
  // The chunk belonged to a transfer in an earlier term of this leader.
  if (message.stale) return;
  state.chunkResponses.push(message);
  if (message.index === 0) return;
  progress.snapshotInstalled();
  if (progress.acknowledged(message.index, state.log.base.index)) advanceCommit(state);
  maybeSendTimeoutNow(state, lead);
}

// ---- follower; `Raft.step` has made the sender the leader of this term

export function onInstallSnapshot(state: RaftState, message: InstallSnapshot): void {
  heardFromLeader(state);
  const { log, pendingSnapshot } = state;
  const { snapshot, chunk } = message;
  if (!isNeeded(state, snapshot)) {
    traceSnapshotReceived(state, message);
    // Everything in a snapshot is committed.
    if (log.holds(snapshot)) log.commitTo(snapshot.index);
    respondToChunk(state, message, { offset: chunk.bytesTotal }, log.commit);
  } else if (pendingSnapshot !== undefined) respondToChunk(state, message, { offset: chunk.bytesTotal }, 0);
  else state.chunks.push(message);
}

/** Whether the snapshot is ahead of this node's log. */
function isNeeded({ log }: RaftState, snapshot: Position): boolean {
  if (log.lacksState) return snapshot.index >= log.base.index;
  return snapshot.index > log.commit && !log.holds(snapshot);
}

export type ChunkResult = Pick<InstallSnapshotResponse, 'offset' | 'refusal'>;

/**
 * The response is sent after the append, since its index must be durable. If the term has changed
 * since the chunk was sent, the response only reports the new term.
 */
export function respondToChunk(
  state: RaftState,
  message: InstallSnapshot,
  result: ChunkResult,
  index: Index,
): void {
  const isStale = message.term < state.term;
  if (isStale) traceSnapshotReceived(state, message);
  state.messagesAfterAppend.push({
    type: 'installSnapshotResponse',
    ...replyTo(message, state.term),
    snapshotId: message.chunk.snapshotId,
    ...(isStale ? { offset: 0, stale: true, index: 0 } : { ...result, index }),
  });
}

/**
 * Schedules the installation of a received and verified snapshot. Returns false if the snapshot
 * isn't needed, or can't be installed yet.
 */
export function install(state: RaftState, snapshot: Snapshot, lastChunk: InstallSnapshot): boolean {
  const { log } = state;
  if (state.pendingSnapshot !== undefined || state.current.role !== 'follower') return false;
  if (!isNeeded(state, snapshot)) return false;
  const replacesLog = !log.holds(snapshot);
  // If the log is kept, it must be durable up to the snapshot, since applied <= durable must hold.
  if (!replacesLog && log.durable < snapshot.index) return false;
  state.pendingSnapshot = { snapshot, replacesLog, lastChunk, inProgress: false };
  return true;
}

/** The state machine was durably replaced by the snapshot; the log follows with the next append. */
export function onInstalled(state: RaftState): void {
  const { pendingSnapshot, log } = state;
  invariant(pendingSnapshot !== undefined, 'nothing is being installed');
  const { snapshot, replacesLog, lastChunk } = pendingSnapshot;
  state.pendingSnapshot = undefined;
  const isCurrentTerm = lastChunk.term === state.term;
  if (isCurrentTerm) traceSnapshotReceived(state, lastChunk);
  if (replacesLog) replaceLog(state, snapshot);
  else log.restoredTo(snapshot.index);
  if (isCurrentTerm) respondToChunk(state, lastChunk, { offset: lastChunk.chunk.bytesTotal }, log.commit);
}

/** The snapshot could not be restored, and the state machine is unchanged. */
export function onInstallFailed(state: RaftState): void {
  const { pendingSnapshot } = state;
  invariant(pendingSnapshot !== undefined, 'nothing is being installed');
  state.pendingSnapshot = undefined;
  // Report the failure, or the leader would continue the transfer.
  const { lastChunk } = pendingSnapshot;
  if (lastChunk.term === state.term) respondToChunk(state, lastChunk, { offset: 0, refusal: 'failed' }, 0);
}

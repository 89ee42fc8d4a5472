/** Creates the `Ready` of the core; see `ready.ts`. */

import { invariant } from './invariant.js';
import type { HardState, Position, Snapshot } from './entry.js';
import type { Append, CommittedEntries, Fetch, Ready } from './ready.js';
import { sendHeartbeats, sendHeartbeatsForReads } from './replication/heartbeats.js';
import type { Message } from './messages.js';
import { sendAppends } from './replication/replication.js';
import { nextSnapshotTransfers } from './replication/snapshots.js';
import { awaitMajority, chooseSpares, isMajorityLate, withholdsRound } from './replication/thrifty.js';
import type { RaftState } from './state.js';
import { isTraced, ownAck, traceResponses, traceReady, traceSent } from './trace.js';

const NOTHING: readonly never[] = [];

/** Empties `list`, and returns its elements. */
function drain<T>(list: T[]): readonly T[] {
  return list.length === 0 ? NOTHING : list.splice(0);
}

/** Returns the work that `state` has collected, and removes it there. Cheap if there is none. */
export function takeReady(state: RaftState): Ready {
  const { current } = state;
  const lead = current.role === 'leader' ? current : undefined;
  const fetches: Fetch[] = [];
  const append = nextAppend(state);
  if (lead !== undefined) {
    chooseSpares(state, lead);
    if (isMajorityLate(state, lead)) {
      lead.releasedIndex = state.log.lastIndex;
      if (withholdsRound(lead)) sendHeartbeats(state, lead);
    }
    sendAppends(state, lead, fetches);
    sendHeartbeatsForReads(state, lead);
    awaitMajority(state, lead);
  }
  const messages = nextMessages(state);
  return {
    append,
    messages,
    committed: state.applyingIndex === undefined ? takeCommitted(state) : undefined,
    reads: lead === undefined ? NOTHING : drain(lead.reads.confirmed),
    failedReads: drain(state.failedReads),
    fetches,
    chunks: drain(state.chunks),
    chunkResponses: drain(state.chunkResponses),
    snapshotTransfers: lead === undefined ? NOTHING : nextSnapshotTransfers(state, lead),
    install: nextInstall(state),
    refusals: drain(state.refusals),
  };
}

/** Whether the end of a write or of an apply has left something to write, send or apply. */
export function hasFollowUp(state: Readonly<RaftState>): boolean {
  const { log, outbox, messagesAfterAppend, applyingIndex, pendingSnapshot } = state;
  if (outbox.length + messagesAfterAppend.length > 0 || pendingSnapshot !== undefined) return true;
  return mustAppend(state) || (applyingIndex === undefined && log.applicable > log.applied);
}

function nextMessages(state: RaftState): readonly Message[] {
  const { outbox, messagesAfterAppend } = state;
  // If nothing is being written, there is nothing to wait for.
  const durable = state.pendingAppend === undefined ? drain(messagesAfterAppend) : NOTHING;
  if (outbox.length + durable.length === 0) return NOTHING;
  const messages = outbox.splice(0).concat(durable);
  if (state.options.trace !== undefined && messages.some(isTraced)) traceReady(state);
  traceResponses(state, messages);
  return messages;
}

/**
 * Whether a term or a vote has not been written yet. The commit index alone can wait for the next
 * append.
 */
function mustWriteHardState(state: Readonly<RaftState>): boolean {
  const { term, vote, hardStateInProgress: known } = state;
  return term !== known.term || vote !== known.vote;
}

function mustAppend(state: Readonly<RaftState>): boolean {
  return (
    state.offsetInProgress < state.log.lastIndex || state.newBase !== undefined || mustWriteHardState(state)
  );
}

function nextAppend(state: RaftState): Append | undefined {
  const { log, newBase } = state;
  if (state.pendingAppend !== undefined || !mustAppend(state)) return undefined;
  const entries = log.entries(state.offsetInProgress + 1, log.lastIndex, Infinity);
  invariant(entries !== undefined, 'an unwritten entry is not in memory');
  state.newBase = undefined;
  const hardState: HardState | undefined =
    mustWriteHardState(state) || log.commit !== state.hardStateInProgress.commit
      ? { term: state.term, vote: state.vote, commit: log.commit }
      : undefined;
  if (hardState !== undefined) state.hardStateInProgress = hardState;
  const last: Position = { index: log.lastIndex, term: log.lastTerm };
  state.offsetInProgress = last.index;
  const messages = state.messagesAfterAppend.splice(0);
  state.pendingAppend = { last, hardState, messages };
  if (state.current.role === 'leader' && entries.length > 0) traceSent(state, ownAck(state, last.index));
  return { newBase, entries, hardState, messages };
}

/** Hands out the entries after the applied ones, if there are any that may be applied. */
export function takeCommitted(state: RaftState): CommittedEntries | undefined {
  const { log, options, pendingSnapshot } = state;
  if (log.lacksState || pendingSnapshot !== undefined || log.applicable <= log.applied) return undefined;
  const from = log.applied + 1;
  const entries = log.entries(from, log.applicable, options.applyBytesMax);
  const to = entries?.at(-1)?.index ?? log.applicable;
  state.applyingIndex = to;
  return { from, to, entries };
}

/** The state machine is restored between two batches, never during one. */
function nextInstall(state: RaftState): Snapshot | undefined {
  const { pendingSnapshot, applyingIndex } = state;
  if (pendingSnapshot === undefined || pendingSnapshot.inProgress || applyingIndex !== undefined)
    return undefined;
  pendingSnapshot.inProgress = true;
  return pendingSnapshot.snapshot;
}

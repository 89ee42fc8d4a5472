/** Heartbeats prevent elections, carry the commit index, and confirm reads (§5.2, thesis §6.4). */

import type { Heartbeat } from '../messages.js';
import { readsNeedRound, startRound } from '../reads.js';
import type { LeaderState, RaftState } from '../state.js';
import { traceSent } from '../trace.js';

/** Sends heartbeats before the next tick, for waiting reads. */
export function sendHeartbeatsForReads(state: RaftState, lead: LeaderState): void {
  if (readsNeedRound(state, lead)) sendHeartbeats(state, lead);
}

/**
 * Sends heartbeats to all members, in every mode. Each call starts a new round, which waiting reads
 * join (see `reads.ts`).
 */
export function sendHeartbeats(state: RaftState, lead: LeaderState): void {
  const round = startRound(state, lead);
  for (const [to, progress] of lead.progress) {
    // Limited to what the follower has acknowledged: the rest of its log may differ.
    const commit = Math.min(progress.match, state.log.commit);
    progress.commitSent(commit);
    const request: Heartbeat = { type: 'heartbeat', from: state.id, to, term: state.term, commit, round };
    state.outbox.push(request);
    traceSent(state, request);
  }
}

/**
 * Whether a follower has entries that were committed by the last tick, and does not know that they
 * are. During writes, the next append contains the commit index; after the last write, this tick
 * sends it instead of the next heartbeat.
 */
export function hasUnsentCommit({ progress, commitAtTick }: LeaderState): boolean {
  for (const { mode, match, sentCommit } of progress.values())
    if (mode === 'replicate' && sentCommit < Math.min(match, commitAtTick)) return true;
  return false;
}

/** Heartbeats prevent elections, carry the commit index, and confirm reads (§5.2, thesis §6.4). */

import type { Heartbeat } from '../messages.js';
import { readsNeedRound, startRound } from '../reads.js';
import type { LeaderState, RaftState } from '../state.js';
import { traceSent } from '../trace.js';
import { hasSpares, isSpare } from './thrifty.js';

/** Sends heartbeats before the next tick, for waiting reads. */
export function sendHeartbeatsForReads(state: RaftState, lead: LeaderState): void {
  if (readsNeedRound(state, lead)) sendHeartbeats(state, lead, hasSpares(lead, 'reads'));
}

/**
 * Sends heartbeats to all members, in every mode. Each call starts a new round, which waiting reads
 * join (see `reads.ts`).
 */
export function sendHeartbeats(state: RaftState, lead: LeaderState, omitsSpares = false): void {
  const round = startRound(state, lead);
  if (!omitsSpares) lead.releasedRound = round;
  lead.progress.forEach((progress, to) => {
    if (omitsSpares && isSpare(progress, 'reads')) return;
    // The commit index sent is capped at what the follower has acknowledged, since the rest of its
    // log may differ.
    const commit = Math.min(progress.match, state.log.commit);
    progress.commitSent(commit);
    const request: Heartbeat = { type: 'heartbeat', from: state.id, to, term: state.term, commit, round };
    state.outbox.push(request);
    traceSent(state, request);
  });
}

/**
 * Whether a follower has entries that were committed by the last tick, but hasn't been told so.
 * During writes, the next append carries the commit index. After the last write, the next tick
 * sends it, so that the follower needn't wait for a regular heartbeat. Spares (`thrifty.ts`) do
 * wait.
 */
export function hasUnsentCommit(lead: LeaderState): boolean {
  for (const progress of lead.progress.values()) {
    const { mode, match, sentCommit } = progress;
    if (mode !== 'replicate' || isSpare(progress, 'entries')) continue;
    if (sentCommit < Math.min(match, lead.commitAtTick)) return true;
  }
  return false;
}

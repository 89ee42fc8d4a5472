/** Changes of the members at run time: joint consensus (§6, thesis §4.3), one change at a time. */

import type { MembershipChange, ChangeError } from '../membership/change.js';
import { configurationAfter, isJoint, leaveJoint } from '../membership/change.js';
import type { Configuration, NodeId } from '../membership/configuration.js';
import { electorate, encodeConfiguration, voters } from '../membership/configuration.js';
import { majority } from '../membership/quorum.js';
import { appendToLog, isChangePending } from './log/configurations.js';
import type { Position } from './entry.js';
import { sendHeartbeats } from './replication/heartbeats.js';
import { hasCaughtUp } from './replication/progress.js';
import { isInactive } from './reads.js';
import { becomeFollower, hasOwnVote, type LeaderState, type RaftState } from './state.js';
import { traceConfiguration } from './trace.js';

/**
 * Why a change was refused; nothing was appended.
 * - `unsettled`: no entry of this term is committed yet, so an earlier change may be incomplete.
 * - `no-quorum`: the `missing` nodes are unavailable, so the joint configuration could not commit.
 * - `behind`: the learner `id` has not caught up (thesis §4.2.1).
 */
export type ChangeRefusal =
  | { readonly why: 'not-leader' | 'transferring' | 'unsettled' | ChangeError }
  | { readonly why: 'no-quorum'; readonly missing: readonly NodeId[] }
  | { readonly why: 'behind'; readonly id: NodeId };

/**
 * Appends the configuration for `change`. A joint one is left automatically when it is committed.
 */
export function proposeChange(state: RaftState, change: MembershipChange): Position | ChangeRefusal {
  const { current, log, configuration } = state;
  if (current.role !== 'leader') return { why: 'not-leader' };
  if (current.transfer !== undefined) return { why: 'transferring' };
  // Until a leader commits an entry of its own term, it doesn't know whether its configuration is
  // committed (the known bug of single-server changes, thesis §4.1).
  if (log.commit < current.firstIndex) return { why: 'unsettled' };
  if (isChangePending(state)) return { why: 'under-way' };
  const next = configurationAfter(configuration, change);
  if ('fault' in next) return { why: next.fault };
  const refusal = isJoint(next.configuration)
    ? jointRefusal(state, current, change, next.configuration)
    : undefined;
  return refusal ?? append(state, next.configuration);
}

/**
 * Refuses a joint configuration that one of its majorities could not commit, which would block the
 * cluster.
 */
function jointRefusal(
  state: RaftState,
  lead: LeaderState,
  change: MembershipChange,
  next: Configuration,
): ChangeRefusal | undefined {
  const promoted = change.type === 'promote' ? change.id : undefined;
  const progress = promoted === undefined ? undefined : lead.progress.get(promoted);
  const behind = promoted === undefined ? undefined : ({ why: 'behind', id: promoted } as const);
  if (behind !== undefined && (progress === undefined || !hasCaughtUp(progress, state.log.lastIndex)))
    return behind;
  const missing = missingVoters(state, lead, next);
  if (missing.length > 0) return { why: 'no-quorum', missing };
  // A learner that caught up earlier but is unreachable now must not be promoted.
  return promoted !== undefined && isInactive(state, lead, promoted) ? behind : undefined;
}

/**
 * For each voter group of `configuration` that lacks a working majority, lists the voters that are
 * unreachable or have lost their state.
 */
function missingVoters(state: RaftState, lead: LeaderState, configuration: Configuration): readonly NodeId[] {
  const missing = electorate(configuration).flatMap((ids) => {
    const unavailable = ids.filter(
      (id) => isInactive(state, lead, id) || (lead.progress.get(id)?.needsSnapshot ?? 0) > 0,
    );
    return ids.length - unavailable.length >= majority(ids.length) ? [] : unavailable;
  });
  return [...new Set(missing)];
}

function append(state: RaftState, configuration: Configuration): Position {
  const { log, term } = state;
  const index = log.lastIndex + 1;
  traceConfiguration(state, 'ChangeConf', configuration);
  appendToLog(state, [{ index, term, type: 'configuration', data: encodeConfiguration(configuration) }]);
  return { index, term };
}

/**
 * To be called when the commit index has advanced: leaves a joint configuration, and a leader that
 * is no longer a voter resigns.
 */
export function advanceMembership(state: RaftState, lead: LeaderState): void {
  const { configurations, configuration, log } = state;
  const latest = configurations.at(-1);
  if (latest === undefined || latest.index > log.commit || log.commit < lead.firstIndex) return;
  if (isJoint(configuration)) append(state, leaveJoint(configuration));
  else if (!hasOwnVote(configuration, state.options)) resign(state, lead);
}

/**
 * Steps down after the leader has committed its own removal from the voters (§6). It asks a
 * successor to take over before it sends the commit index, because nodes that know about the
 * removal ignore its messages.
 */
function resign(state: RaftState, lead: LeaderState): void {
  // If a transfer has already asked a node to campaign, a second candidate would split the vote.
  const to = lead.transfer?.asked === true ? undefined : successor(state, lead);
  if (to !== undefined) state.outbox.push({ type: 'timeoutNow', from: state.id, to, term: state.term });
  lead.transfer = undefined;
  sendHeartbeats(state, lead);
  becomeFollower(state, state.term, undefined);
}

/** The voter with the longest log; among several, preferably the target of a requested transfer. */
function successor({ configuration }: RaftState, { progress, transfer }: LeaderState): NodeId | undefined {
  const ids = voters(configuration);
  const matchOf = (id: NodeId): number => progress.get(id)?.match ?? 0;
  const highest = Math.max(...ids.map(matchOf));
  const candidates = ids.filter((id) => matchOf(id) === highest);
  return candidates.find((id) => id === transfer?.to) ?? candidates[0];
}

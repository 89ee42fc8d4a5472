/**
 * A thrifty leader sends entries, and the heartbeats that confirm reads, at once only to the
 * quickest majority. The other followers are spares. They get their entries together, with the next
 * heartbeat, which saves them most messages and syncs (`docs/internals/consensus.md`).
 *
 * This file only decides when a message is sent. No rule of commits, reads or votes reads from it.
 */

import { voters, type NodeId } from '../../membership/configuration.js';
import { majority } from '../../membership/quorum.js';
import { isChangePending } from '../log/configurations.js';
import type { LeaderState, RaftState } from '../state.js';
import type { Progress } from './progress.js';

/**
 * If the majority hasn't answered within this time, the leader sends to the spares too. Including
 * timer delay, a stalled follower then delays a sequential call by at most one tick. Only one wait
 * runs at a time, so a call sent during another call's wait may lose two ticks. The wait is
 * measured in milliseconds, because at nearly every tick a busy leader has a call that was only
 * just sent.
 */
export const MAJORITY_WAIT_MS = 8;

/**
 * Spares are chosen separately for entries and for reads, since the follower with the fastest disk
 * need not have the fastest network.
 */
export type Traffic = 'entries' | 'reads';

/** Whether that traffic may wait for this follower's next heartbeat. */
export function isSpare({ thrift }: Progress, traffic: Traffic): boolean {
  return thrift.spareFor[traffic];
}

export function hasSpares(lead: LeaderState, traffic: Traffic): boolean {
  for (const progress of lead.progress.values()) if (isSpare(progress, traffic)) return true;
  return false;
}

/** Chooses the spares. Must run before the leader sends anything, and so after every response. */
export function chooseSpares(state: RaftState, lead: LeaderState): void {
  if (state.options.thrifty !== true) return;
  if (canDeferFollowers(state, lead)) {
    chooseSparesFor(state, lead, 'entries');
    chooseSparesFor(state, lead, 'reads');
  } else for (const { thrift } of lead.progress.values()) thrift.spareFor = { entries: false, reads: false };
}

/** A responsive voter is a spare if enough others are ahead of it to complete a majority. */
function chooseSparesFor(state: RaftState, lead: LeaderState, traffic: Traffic): void {
  const ids = voters(state.configuration);
  const needed = majority(ids.length) - 1;
  const scores = ids.map((id) => scoreFollower(state, lead, id, traffic));
  for (let at = 0; at < ids.length; at += 1) {
    const thrift = lead.progress.get(ids[at] ?? '')?.thrift;
    if (thrift === undefined) continue;
    const isUnneeded = scores[at] !== UNRESPONSIVE && countAhead(scores, at) >= needed;
    thrift.spareFor[traffic] = isUnneeded && state.now >= thrift.clientsUntilTick;
  }
}

const UNRESPONSIVE = -1;

/**
 * Ranks a follower by how much it has acknowledged. In a tie, a follower that isn't a spare stays
 * ahead, so the follower that answered first keeps its place.
 */
function scoreFollower(state: RaftState, lead: LeaderState, id: NodeId, traffic: Traffic): number {
  const progress = lead.progress.get(id);
  if (progress === undefined || !isResponsive(state, progress)) return UNRESPONSIVE;
  const answered = traffic === 'entries' ? progress.match : (lead.reads.acks.get(id) ?? 0);
  return 2 * answered + Number(!isSpare(progress, traffic));
}

/** Counts the higher scores, and the equal ones that come earlier. */
function countAhead(scores: readonly number[], at: number): number {
  const own = scores[at] ?? UNRESPONSIVE;
  let count = 0;
  for (let other = 0; other < scores.length; other += 1) {
    const score = scores[other] ?? UNRESPONSIVE;
    if (score > own || (score === own && other < at)) count += 1;
  }
  return count;
}

/**
 * Whether the leader may have spares at all. Every member must report whether it has clients, which
 * members that aren't thrifty don't do.
 */
function canDeferFollowers(state: RaftState, lead: LeaderState): boolean {
  if (state.stalled || lead.transfer !== undefined || isChangePending(state)) return false;
  for (const { thrift } of lead.progress.values()) if (!thrift.reportsClients) return false;
  return true;
}

/**
 * Whether the follower answers within a tick. Only such a follower can be in the quick majority or
 * be a spare: a distant or slow spare would take too long to catch up when it is needed.
 */
function isResponsive({ now }: RaftState, { mode, thrift }: Progress): boolean {
  return mode === 'replicate' && now >= thrift.lateUntilTick;
}

/** Keeps a follower that has clients from being a spare for one election timeout. */
export function noteClients({ now, options }: RaftState, { thrift }: Progress): void {
  thrift.clientsUntilTick = now + options.electionTicks[1];
}

/** Whether an uncommitted entry is being withheld from the spares. */
function withholdsEntries({ log }: RaftState, lead: LeaderState): boolean {
  return Math.max(log.commit, lead.releasedIndex) < log.lastIndex && hasSpares(lead, 'entries');
}

/** Whether a read is waiting for a heartbeat round that was not sent to the spares. */
export function withholdsRound(lead: LeaderState): boolean {
  return (lead.reads.rounds.at(-1)?.round ?? 0) > lead.releasedRound;
}

/**
 * Starts the timer for the majority to acknowledge what was withheld from the spares, unless the
 * timer is already running. Must run after the leader has sent everything.
 */
export function awaitMajority(state: RaftState, lead: LeaderState): void {
  if (isMajorityAwaited(state, lead)) return;
  const index = withholdsEntries(state, lead) ? state.log.lastIndex : 0;
  const round = withholdsRound(lead) ? lead.reads.lastRound : 0;
  lead.majorityWait =
    index > 0 || round > 0 ? { index, round, untilMs: state.clockMs + MAJORITY_WAIT_MS } : undefined;
}

function isMajorityAwaited({ log }: RaftState, lead: LeaderState): boolean {
  const { index = 0, round = 0 } = lead.majorityWait ?? {};
  const isRoundAwaited = round === lead.reads.lastRound && withholdsRound(lead);
  return isRoundAwaited || index > Math.max(log.commit, lead.releasedIndex);
}

/** Whether the majority has taken too long, so that everything must go to the spares too. */
export function isMajorityLate(state: RaftState, lead: LeaderState): boolean {
  return state.clockMs >= (lead.majorityWait?.untilMs ?? Infinity) && isMajorityAwaited(state, lead);
}

/** To be called in each tick, before its heartbeats. */
export function tickThrift(state: RaftState, lead: LeaderState, isHeartbeatDue: boolean): void {
  if (state.options.thrifty !== true) return;
  if (isHeartbeatDue) lead.releasedIndex = state.log.lastIndex;
  for (const [id, { match, next, thrift }] of lead.progress) {
    const isLate = match < thrift.dueIndex || (lead.reads.acks.get(id) ?? 0) < lead.dueRound;
    // The follower counts as late until after the next heartbeat, which tests it again.
    if (isLate) thrift.lateUntilTick = state.now + state.options.heartbeatTicks + 1;
    thrift.dueIndex = next - 1;
  }
  if (isHeartbeatDue) lead.dueRound = lead.reads.lastRound + 1;
}

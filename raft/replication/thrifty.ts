/**
 * A thrifty leader sends entries, and the heartbeats that confirm reads, at once only to the
 * quickest majority. The other followers are spares. They get their entries together, with the next
 * heartbeat, which saves them most messages and syncs (`docs/internals/consensus.md`).
 *
 * This file only decides when a message is sent. No rule of commits, reads or votes reads from it.
 */

import { voters } from '../../membership/configuration.js';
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
  const ids = voters(state.configuration);
  const needed = majority(ids.length) - 1;
  const candidates = canDeferFollowers(state, lead)
    ? [...lead.progress].filter(([id, progress]) => ids.includes(id) && isResponsive(state, progress))
    : [];
  const choose = (traffic: Traffic, answered: (id: string, progress: Progress) => number): void => {
    // Rank the followers by how much they have acknowledged. In a tie, a follower that isn't a
    // spare stays ahead, so the follower that answered first keeps its place.
    const ranked = candidates.toSorted(
      (one, other) =>
        answered(...other) - answered(...one) ||
        Number(isSpare(one[1], traffic)) - Number(isSpare(other[1], traffic)),
    );
    for (const { thrift } of lead.progress.values()) thrift.spareFor[traffic] = false;
    for (const [, { thrift }] of ranked.slice(needed))
      thrift.spareFor[traffic] = state.now >= thrift.clientsUntilTick;
  };
  choose('entries', (_, { match }) => match);
  choose('reads', (id) => lead.reads.acks.get(id) ?? 0);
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

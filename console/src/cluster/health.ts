/** Describes the health of the cluster. */

import type { ClusterStatusResponse, MemberStatus } from '../../../api/types.js';

/** A follower under load always lags by some entries. */
const NORMAL_LAG_ENTRIES_MAX = 1_000;

export type Condition = keyof typeof CONDITION_TEXT;

export const CONDITION_TEXT = {
  leader: 'leader',
  current: 'up to date',
  lagging: 'lagging',
  restoring: 'receiving a snapshot',
  unreachable: 'does not answer',
  leaderless: 'without a leader',
  unknown: 'unknown',
};

export function conditionOf(member: MemberStatus, hasLeader: boolean): Condition {
  if (member.role === 'leader') return 'leader';
  if (member.reachable === null) return 'unknown';
  if (!member.reachable) return 'unreachable';
  if (!hasLeader) return 'leaderless';
  if (member.receivesSnapshot === true) return 'restoring';
  return (member.lagEntries ?? 0) > NORMAL_LAG_ENTRIES_MAX ? 'lagging' : 'current';
}

export const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1;

/** One sentence about the whole cluster. */
export function summaryOf({ members, leaderId, term }: ClusterStatusResponse) {
  const voters = members.filter(({ voter }) => voter);
  const unreachable = voters.filter(({ reachable, role }) => role !== 'leader' && reachable === false);
  const tolerated = voters.length - unreachable.length - majorityOf(voters.length);
  let text = `All ${voters.length} voters are up; ${tolerated === 1 ? 'one' : tolerated} may fail.`;
  if (leaderId === null)
    text = `No leader. The nodes are electing one, or a majority is missing (term ${term}).`;
  else if (unreachable.length > 0) {
    const names = unreachable.map(({ id }) => id).join(', ');
    const left =
      tolerated > 0
        ? `${tolerated} more may fail`
        : 'if one more fails, writes stop until a majority is back';
    text = `${names} ${unreachable.length === 1 ? 'does' : 'do'} not answer; ${left}.`;
  } else if (voters.length === 1) text = `${leaderId} is the only voter: the cluster needs it to work.`;
  return { text, isGood: leaderId !== null && unreachable.length === 0 };
}

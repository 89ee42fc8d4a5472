import { electors } from '../../membership/configuration.js';
import { isWritingVote } from '../../raft/election.js';
import type { RaftState } from '../../raft/state.js';

/** What the election is waiting for, on a node without a leader. Undefined if it doesn't know. */
export function explainElection(state: Readonly<RaftState>): string | undefined {
  const { current, preVotes, term } = state;
  if (isWritingVote(state)) return `this node's disk is still writing its vote for term ${term}`;
  if (state.stalled) return "this node's disk is stalled, so the node can't start an election";
  const others = electors(state.configuration).filter((id) => id !== state.id);
  if (current.role === 'candidate') {
    const missing = others.filter((id) => !current.votes.has(id)).join(', ');
    return `the election is waiting for votes from ${missing}, which may be down or have a slow disk`;
  }
  if (preVotes.size === 0) return undefined;
  const silent = others.filter((id) => !preVotes.has(id));
  const refusing = others.filter((id) => preVotes.get(id) === false);
  const reasons: string[] = [];
  if (silent.length > 0) reasons.push(`the election is getting no response from ${silent.join(', ')}`);
  if (refusing.length > 0)
    reasons.push(
      `this node's candidacy was refused by ${refusing.join(', ')}, which may be waiting for a slow disk, have a newer log, or follow a leader that this node can't reach`,
    );
  return reasons.length === 0 ? undefined : reasons.join('; ');
}

/** The consensus status of a node. */

import type { Configuration, NodeId } from '../../membership/configuration.js';
import type { Term } from '../../raft/entry.js';
import type { Raft } from '../../raft/raft.js';
import type { Role } from '../../raft/state.js';

export interface RaftStatus {
  readonly term: Term;
  readonly role: Role;
  readonly leader: NodeId | undefined;
  /** The tick since which this node has known no leader; undefined while it knows one. */
  readonly leaderlessSinceTick: number | undefined;
  /** The latest committed configuration. */
  readonly configuration: Configuration;
}

/** Returns `before` if nothing has changed. */
export function raftStatusOf(
  { state, leader, committedConfiguration }: Raft,
  before?: RaftStatus,
): RaftStatus {
  const { term, current } = state;
  const { role } = current;
  const isSame =
    before?.term === term &&
    before.role === role &&
    before.leader === leader &&
    before.configuration === committedConfiguration;
  if (isSame) return before;
  const leaderlessSinceTick = leader === undefined ? (before?.leaderlessSinceTick ?? state.now) : undefined;
  return { term, role, leader, leaderlessSinceTick, configuration: committedConfiguration };
}

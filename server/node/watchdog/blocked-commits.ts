/**
 * Detects a leader that check-quorum keeps in office although it can't commit.
 *
 * Say that n1 leads five voters, and reaches only n2 and n3. If n2's disk stalls, n2 still answers
 * heartbeats, so n1 stays. Then n3, n4 and n5 could commit, but n3 won't vote while it hears n1.
 */

import type { NodeId } from '../../../membership/configuration.js';
import { isInactive, isMajority } from '../../../raft/reads.js';
import type { RaftState } from '../../../raft/state.js';

export class BlockedCommits {
  readonly #state: Readonly<RaftState>;
  #timeoutTicks: number;
  #sinceTick = 0;
  #commit = 0;
  /** The sum of the lagging followers' match indexes, which grows while they catch up. */
  #matched = 0;

  constructor(state: Readonly<RaftState>, timeoutTicks: number) {
    this.#state = state;
    this.#timeoutTicks = timeoutTicks;
  }

  /** Called after ticks. Returns whether the leader should step down now. */
  check(): boolean {
    const { now, log } = this.#state;
    const matched = log.commit === this.#commit ? this.#sumBlockingMatches() : undefined;
    if (matched !== this.#matched) this.#sinceTick = now;
    this.#commit = log.commit;
    this.#matched = matched ?? 0;
    if (now - this.#sinceTick < this.#timeoutTicks) return false;
    // Stepping down may not help: the follower's disk may be merely slow, and the unreachable
    // voters down. So wait twice as long the next time.
    this.#timeoutTicks *= 2;
    return true;
  }

  /** Undefined unless a commit waits for followers that another leader might not need. */
  #sumBlockingMatches(): number | undefined {
    const state = this.#state;
    const { current, log } = state;
    if (current.role !== 'leader' || log.commit >= log.durable) return undefined;
    if (log.durable < current.firstIndex) return undefined;
    // Check-quorum decides how long to wait for silent followers.
    if (!isMajority(state, (id) => !isInactive(state, current, id))) return undefined;
    const nextCommit = Math.max(log.commit + 1, current.firstIndex);
    const excluded: NodeId[] = [state.id];
    let matched = 0;
    for (const [id, { match, mode }] of current.progress) {
      if (match >= nextCommit || isInactive(state, current, id)) continue;
      // An election would restart the snapshot transfer.
      if (mode === 'snapshot') return undefined;
      excluded.push(id);
      matched += match;
    }
    return isMajority(state, (id) => !excluded.includes(id)) ? matched : undefined;
  }
}

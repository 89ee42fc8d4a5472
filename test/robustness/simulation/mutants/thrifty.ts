/** Mutants of thrifty replication, and of followers that apply in batches. */

import type { Mutant } from './mutants.js';

const FAULTS: readonly Omit<Mutant, 'workload'>[] = [
  {
    name: 'spare-counts-for-commit',
    breaks: 'a spare counts for a commit only with what it has acknowledged',
    original: "if (isSpare(progress, 'entries') && progress.next > lead.releasedIndex)",
    replacement:
      "if (isSpare(progress, 'entries') && progress.next > lead.releasedIndex && (progress.acknowledged(through, 0) || true))",
  },
  {
    name: 'spare-confirms-read',
    breaks: 'a spare confirms only the rounds that it has answered',
    original: "if (omitsSpares && isSpare(progress, 'reads'))",
    replacement: "if (omitsSpares && isSpare(progress, 'reads') && lead.reads.acks.set(to, round))",
  },
  {
    name: 'one-spare-too-many',
    breaks: 'the followers that are no spares complete a majority',
    original: 'countAhead(scores, at) >= needed',
    replacement: 'countAhead(scores, at) >= needed - 1',
  },
  {
    name: 'spare-misses-heartbeat',
    breaks: 'a spare gets its entries with the next heartbeat',
    original: 'if (isHeartbeatDue)\n        lead.releasedIndex',
    replacement: 'if (false)\n        lead.releasedIndex',
  },
  {
    name: 'late-entry-withheld',
    breaks: 'an entry that is not committed within a tick goes to the spares',
    original: 'withholdsEntries(state, lead) ? state.log.lastIndex : 0',
    replacement: '0',
  },
  {
    name: 'late-round-withheld',
    breaks: 'a read that is not confirmed within a tick asks the spares',
    original: '(lead.reads.rounds.at(-1)?.round ?? 0) > lead.releasedRound',
    replacement: 'false',
  },
  {
    name: 'leader-sleeps-on-spares',
    breaks: 'a leader wakes for the tick in which it may need its spares',
    original: 'if (current.majorityWait !== undefined)',
    replacement: 'if (false)',
  },
  {
    name: 'spares-wait-for-a-tick',
    breaks: 'a leader wakes between two ticks to ask its spares',
    original: 'Math.min(this.#lastTickMs + ticks * this.#tickMs, sparesDueMs)',
    replacement: 'this.#lastTickMs + ticks * this.#tickMs',
  },
  {
    name: 'spare-despite-clients',
    breaks: 'a follower with clients is no spare',
    original: 'state.now >= thrift.clientsUntilTick',
    replacement: 'true',
  },
  {
    name: 'watch-waits-for-a-tick',
    breaks: 'a follower with watches gets each commit index at once',
    original: 'progress.isWatched = message.isWatched === true',
    replacement: 'progress.isWatched = false',
  },
  {
    name: 'spare-during-transfer',
    breaks: 'the target of a transfer gets its entries at once',
    original: 'state.stalled || lead.transfer !== undefined || isChangePending(state)',
    replacement: 'state.stalled || isChangePending(state)',
  },
  {
    name: 'ahead-follower-waits',
    breaks: 'a follower that is ahead of the spares campaigns in the first half of the timeout',
    original: '[min, Math.ceil((min + max) / 2)]',
    replacement: '[min, max]',
  },
  {
    name: 'stale-read-skips-postponed',
    breaks: 'a stale read first applies what its node has postponed',
    original: 'Math.max(this.#knownCommit, postponed)',
    replacement: 'this.#knownCommit',
  },
];

export const THRIFTY_MUTANTS: readonly Mutant[] = FAULTS.map((one) => ({ ...one, workload: 'thrifty' }));

/**
 * Mutants that the simulator is not known to find: they need more seeds than were tried, or more
 * than one bug at a time. Other tests find most of them (`test/raft/`, `test/server/`).
 *
 * Two faults have no mutant, since other checks prevent their effect: a follower that acknowledges
 * up to its log's end after a matching append, and a promise not to vote that ends with the term.
 */

import type { Mutant } from './mutants.js';

export const RARE_MUTANTS: readonly Mutant[] = [
  {
    name: 'sender-confirms-without-a-majority',
    breaks: 'a request for a read index replaces a round only if its sender and the leader are a majority',
    original: 'return isMajority(state, (id) => id === state.id || id === sender.id);',
    replacement: 'return true;',
    faults: ['relay-of-leaders'],
    nodes: 5,
  },
  {
    name: 'sender-confirms-before-first-commit',
    breaks: 'no follower gets a read index before the first commit of the term (§8)',
    original: ' || lead.firstIndex > state.log.commit',
    replacement: '',
  },
  {
    name: 'lease-without-drift',
    breaks: 'a lease is shorter than the election timeout by the possible clock drift (thesis §6.4.1)',
    original: '* TICK_MS * (1 - CLOCK_DRIFT_MAX)',
    replacement: '* TICK_MS',
    faults: ['slow-clock-leader'],
  },
  {
    name: 'overwritten-too-early',
    breaks: 'a lost entry may still be committed from another log, so its outcome is unknown (Figure 8)',
    original: "for (const settle of before?.settles ?? [])\n            settle({ status: 'unresolved' });",
    replacement:
      "for (const settle of before?.settles ?? [])\n            settle({ status: 'overwritten' });",
  },
  {
    name: 'install-beyond-the-durable-log',
    breaks: 'a restored state reflects only what the log beside it holds durably',
    original: 'if (!replacesLog && log.durable < snapshot.index)\n        return false;',
    replacement: '',
  },
  {
    name: 'append-during-an-install',
    breaks: 'a log that is about to be replaced accepts no entries that were compared with it',
    original: 'if (state.pendingSnapshot?.replacesLog === true)\n        return;',
    replacement: '',
  },
  {
    name: 'restored-before-durable',
    breaks: 'a restore is complete once all of it is durable',
    original: 'await new Promise((resolve) => restore.finish(read.header.applied, resolve));',
    replacement: 'restore.finish(read.header.applied, () => undefined);',
  },
  {
    name: 'compaction-beyond-the-applied',
    breaks: 'a snapshot that was received but not installed replaces nothing',
    original: 'Math.min(durableIndex, log.applied,',
    replacement: 'Math.min(',
  },
  {
    name: 'unverified-snapshot-kept',
    breaks: 'a received snapshot is verified before it counts',
    original: 'const verified = await readSnapshot({\n                source: incoming',
    replacement: 'const verified = void ({\n                source: incoming',
    faults: ['damaged-snapshot', 'crash'],
  },
  {
    name: 'damaged-snapshot-sent-for-ever',
    breaks: 'a snapshot that is damaged at the sender is not sent again',
    original: "result.type === 'unreadable' || (result.type === 'refused' && result.reason === 'damaged')",
    replacement: "result.type === 'unreadable'",
    faults: ['damaged-snapshot', 'crash'],
  },
  {
    name: 'skipped-proposals-are-overwritten',
    breaks: 'the outcome of a proposal covered by a snapshot is unknown',
    original:
      "this.#take(index);\n            for (const settle of settles)\n                settle({ status: 'unresolved' });",
    replacement:
      "this.#take(index);\n            for (const settle of settles)\n                settle({ status: 'overwritten' });",
    faults: ['slow-answers'],
  },
  {
    name: 'removed-leader-stays',
    breaks: 'a leader that is no longer a member completes its removal, and steps down (§6)',
    original: 'resign(state, lead);',
    replacement: ';',
    faults: ['member-remove-leader'],
  },
  {
    name: 'lease-outlives-the-voters',
    breaks: 'a lease granted by other voters is invalid (thesis §6.4.1)',
    original: 'current.reads.leaseUntilMs = -Infinity;',
    replacement: '',
  },
  {
    name: 'pruned-beyond-the-compaction',
    breaks: 'the changes from the revision of a compaction on stay readable',
    original: 'const isDue = revision <= lost ||',
    replacement: 'const isDue = revision <= extent.lost + 1 ||',
    workload: 'history',
  },
];

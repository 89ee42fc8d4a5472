/** Mutants of the core: elections, the log, replication, the commit rule, reads and leases. */

import type { Mutant } from './mutants.js';

const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'vote-without-log-check',
    breaks: 'a vote is only granted to a log that is at least as up to date (§5.4.1)',
    original:
      'return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex);',
    replacement: 'return true;',
  },
  {
    name: 'vote-by-length-alone',
    breaks: 'the term of the last entry is compared before the length of the log (§5.4.1)',
    original:
      'return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex);',
    replacement: 'return lastIndex >= this.#lastIndex;',
    faults: ['old-leader-returns'],
  },
  {
    name: 'second-vote-not-written',
    breaks: 'a vote is durable before it is sent, even if its term was durable already (Figure 2)',
    original: 'term !== known.term || vote !== known.vote;',
    replacement: 'term !== known.term;',
    faults: ['relay-of-leaders'],
    nodes: 5,
  },
  {
    name: 'half-is-a-majority',
    breaks: 'any two majorities share a member (§5.2)',
    original: 'return Math.floor(voters / 2) + 1;',
    replacement: 'return Math.ceil(voters / 2);',
    faults: ['partition'],
    nodes: 4,
  },
  {
    name: 'higher-term-ignored',
    breaks: 'a node that receives a response with a later term adopts that term (§5.1)',
    original: 'if (message.term > state.term) {',
    replacement: 'if (message.term > state.term && !isResponse(message)) {',
    faults: ['transfer-unheard'],
  },
  {
    name: 'no-grace-after-start',
    breaks:
      'a node does not vote just after a start, since it may have acknowledged a leader before (thesis §6.4.1)',
    original: 'graceTick: alone ? 0 : max,',
    replacement: 'graceTick: 0,',
    faults: ['forgetful-voters'],
    nodes: 3,
  },
  {
    name: 'vote-despite-a-leader',
    breaks: 'a node with a current leader does not vote, which leases rely on (thesis §4.2.3, §6.4.1)',
    original: 'return state.leaderTick !== undefined && state.now - state.leaderTick < min;',
    replacement: 'return false;',
    faults: ['deaf-follower'],
    nodes: 3,
  },
];

const LOG_MUTANTS: readonly Mutant[] = [
  {
    name: 'aba-guard-removed',
    breaks: 'a completed write only acknowledges entries that the log still holds (by term and index)',
    original: 'if (position.index <= this.#durable || !this.holds(position))',
    replacement: 'if (position.index <= this.#durable)',
    faults: ['relay-of-leaders'],
  },
  {
    name: 'truncation-keeps-write-offset',
    breaks: 'entries that replace removed ones are written, too (§5.3)',
    original: 'state.offsetInProgress = Math.min(state.offsetInProgress, state.log.lastIndex);',
    replacement: '',
  },
  {
    name: 'durable-survives-truncation',
    breaks: 'removed entries are no longer durable (§5.3)',
    original: 'this.#durable = Math.min(this.#durable, this.#lastIndex);',
    replacement: '',
  },
  {
    name: 'truncated-terms-stay',
    breaks: 'removing an entry removes its term as well (§5.3)',
    original: '(this.#runs.at(-1)?.index ?? 0) >= index)',
    replacement: '(this.#runs.at(-1)?.index ?? 0) > index)',
  },
  {
    name: 'applied-past-durable',
    breaks: 'a node only applies entries that are durable in its own log',
    original: 'return Math.min(this.#commit, this.#durable);',
    replacement: 'return this.#commit;',
  },
];

const REPLICATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'previous-entry-not-checked',
    breaks: 'entries are only accepted after an entry that both logs contain (§5.3, Log Matching)',
    original: 'if (!log.holds({ index: message.prevIndex, term: message.prevTerm })) {',
    replacement: 'if (message.prevIndex > log.lastIndex) {',
    faults: ['relay-of-leaders'],
  },
  {
    name: 'conflicting-entries-kept',
    breaks: "entries that conflict with the leader's are removed (§5.3)",
    original: '(entry) => !log.holds(entry)',
    replacement: '(entry) => entry.index > log.lastIndex',
  },
  {
    name: 'heartbeat-commits-beyond-match',
    breaks: 'a heartbeat has no commit index above what its receiver has acknowledged (§5.3)',
    original: 'const commit = Math.min(progress.match, state.log.commit);',
    replacement: 'const commit = state.log.commit;',
  },
  {
    name: 'commit-of-an-earlier-term',
    breaks: 'only entries of the current term are committed by counting replicas (§5.4.2, Figure 8)',
    original: 'log.termAt(index) === state.term && log.commitTo(index)',
    replacement: 'index > 0 && log.commitTo(index)',
  },
  {
    name: 'own-disk-counted-early',
    breaks: "the leader's own log counts for a commit only up to its durable index (thesis §10.2.1)",
    original: 'id === state.id ? log.durable : ',
    replacement: 'id === state.id ? log.lastIndex : ',
  },
  {
    name: 'lost-append-not-retried',
    breaks: 'lost messages are sent again (§5.3)',
    original: 'progress.inflightAppends > 0 && !progress.recentlyAcked',
    replacement: 'progress.inflightAppends < 0',
    faults: ['flaky-network'],
  },
];

const READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'read-without-a-round',
    breaks: 'a read waits until a majority has confirmed the leader (§8, thesis §6.4)',
    original: 'lease && holdsLease(this.#state, current)',
    replacement: 'log.commit >= current.firstIndex',
    faults: ['isolate-leader'],
  },
  {
    name: 'late-answer-confirms',
    breaks: 'an answer to an earlier heartbeat confirms nothing about a later round (thesis §6.4)',
    original:
      'if (message.round > (reads.acks.get(message.from) ?? 0))\n        reads.acks.set(message.from, message.round);',
    replacement: 'reads.acks.set(message.from, reads.lastRound);',
    faults: ['slow-answers'],
  },
  {
    name: 'refused-heartbeat-confirms',
    breaks: 'the refusal of a heartbeat of an earlier term confirms no later round (thesis §6.4)',
    original: 'round: NO_ROUND,',
    replacement: 'round: message.round,',
  },
  {
    name: 'read-before-first-commit',
    breaks: 'a new leader returns no read index before it has committed an entry of its term (§8)',
    original: 'const servable = state.log.commit >= lead.firstIndex;',
    replacement: 'const servable = true;',
  },
  {
    name: 'lease-read-before-first-commit',
    breaks: 'a lease returns no read index before the first commit of the term (§8)',
    original: 'if (lead.timeoutNowSent || state.log.commit < lead.firstIndex)',
    replacement: 'if (lead.timeoutNowSent)',
  },
  {
    name: 'lease-from-the-answer',
    breaks: 'a lease starts when the heartbeat is sent (thesis §6.4.1)',
    original: 'sentMs + state.options.leaseMs',
    replacement: 'state.clockMs + state.options.leaseMs + 0 * sentMs',
    faults: ['slow-answers'],
  },
  {
    name: 'lease-survives-transfer',
    breaks: 'a leader that has asked another node to campaign has no lease (thesis §6.4.1)',
    original: 'if (lead.timeoutNowSent || state.log.commit < lead.firstIndex)',
    replacement: 'if (state.log.commit < lead.firstIndex)',
    faults: ['transfer-unheard'],
  },
];

export const CORE_MUTANTS: readonly Mutant[] = [
  ...ELECTION_MUTANTS,
  ...LOG_MUTANTS,
  ...REPLICATION_MUTANTS,
  ...READ_MUTANTS,
];

/** Mutants of the code around the core: the event loop, the state store, waiting and forwarding. */

import type { Mutant } from './mutants.js';

const LOOP_MUTANTS: readonly Mutant[] = [
  {
    name: 'vote-not-persisted',
    breaks: 'a vote survives a restart (Figure 2, "Persistent state")',
    original: ': { entries, hardState }',
    replacement: ': { entries, hardState: { ...hardState, vote: undefined } }',
  },
  {
    name: 'term-not-persisted',
    breaks: 'the term survives a restart (Figure 2, "Persistent state")',
    original: 'hardState === undefined ? { entries }',
    replacement: 'hardState === undefined || entries.length === 0 ? { entries }',
  },
  {
    name: 'acknowledged-before-fsync',
    breaks: 'an acknowledgement is sent after its fsync (§5.3; Figure 2)',
    original: 'this.#logWriter.append(append, () => {',
    replacement:
      'this.#ports.transport.send(append.messages);\n        this.#logWriter.append(append, () => {',
  },
  {
    name: 'applied-before-written',
    breaks: 'a write is answered, and visible to reads, once it is in the store',
    original:
      'this.#state.write(this.#countBatch(workingSet, applied), () => {\n            this.#applied = applied;',
    replacement:
      'this.#applied = applied;\n        this.#state.write(this.#countBatch(workingSet, applied), () => {',
    faults: ['disk-stall-leader'],
  },
  {
    name: 'applied-index-not-atomic',
    breaks: 'the applied index is in the same batch as the data that it covers',
    original: 'store(disk, copy);\n                writing = false;\n                done();',
    replacement:
      'store(disk, { ...copy, applied: disk.applied });\n' +
      '                gate.run(() => {\n' +
      '                    disk.applied = copy.applied;\n' +
      '                    writing = false;\n' +
      '                    done();\n' +
      '                });',
  },
  {
    name: 'truncation-not-persisted',
    breaks: 'replaced entries are removed from the disk (§5.3)',
    original: 'disk.entries.length = first.index - 1 - disk.base.index;',
    replacement: 'disk.entries.length = Math.max(disk.entries.length, first.index - 1 - disk.base.index);',
  },
];

const ANSWER_MUTANTS: readonly Mutant[] = [
  {
    name: 'result-of-another-entry',
    breaks: 'a proposal gets the result of its own entry, identified by term and index',
    original: 'waiting?.term === term && results.length === waiting.settles.length',
    replacement: 'results.length > 0',
    faults: ['old-leader-returns'],
  },
  {
    name: 'results-of-an-entry-mixed-up',
    breaks: 'each write of a batch gets its own result',
    original: 'const result = results[at];',
    replacement: 'const result = results[0];',
  },
  {
    name: 'key-twice-in-an-entry',
    breaks: 'every write of a key has its own revision',
    original: 'keys?.add(footprint) === true',
    replacement: 'keys !== undefined',
  },
  {
    name: 'lost-forwarding-is-no-refusal',
    breaks: 'a forwarded write without an answer may have been applied, so it is not proposed again',
    original: "if (outcomeOf(error) === 'unknown')\n        return { status: 'unresolved' };",
    replacement: '',
    faults: ['flaky-network'],
  },
  {
    name: 'stopping-settles-overwritten',
    breaks: 'proposals that are undecided when a node stops stay undecided',
    original:
      "for (const { settles } of waiting)\n            for (const settle of settles)\n                settle({ status: 'unresolved' });",
    replacement:
      "for (const { settles } of waiting)\n            for (const settle of settles)\n                settle({ status: 'overwritten' });",
    faults: ['graceful-stop-leader'],
  },
  {
    name: 'unresolved-tried-again',
    breaks: 'a write with an unknown outcome is not proposed again',
    original: 'if (isRepeatable(attempt.command))',
    replacement: 'if (true)',
    faults: ['crash-leader'],
  },
  {
    name: 'read-ahead-of-applied',
    breaks: 'a read waits until its index is applied here (§8)',
    original: 'if (index !== undefined && index <= node.appliedIndex)',
    replacement: 'if (index !== undefined)',
  },
  {
    name: 'read-shares-an-asked-index',
    breaks: 'a read uses only an index that was requested after its arrival (thesis §6.4)',
    original: 'this.#gathering = undefined;',
    replacement: 'void this.#latest.catch(() => undefined).then(() => (this.#gathering = undefined));',
    faults: ['slow-network'],
  },
];

const SESSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'result-rows-taken-for-absent',
    breaks: 'stored results are checked before a number is treated as new',
    original: '?.highest ?? -1) < ',
    replacement: '?.highest ?? -1) <= ',
  },
  {
    name: 'session-result-not-kept',
    breaks:
      'a write that comes again under its session gets its first result, and changes nothing (thesis §6.3)',
    original: 'workingSet.putResult(clientId, seq, { fingerprint, result }, lowestPending);',
    replacement: '',
  },
  {
    name: 'acknowledged-number-applied-again',
    breaks: 'a number below the lowest pending one is never applied again (thesis §6.3)',
    original: 'if (seq < lowestPending)',
    replacement: 'if (seq < tag.lowestPending)',
    faults: ['stalled-connections'],
  },
  {
    name: 'session-results-not-stored',
    breaks: 'the session table survives a restart together with the data',
    original: 'const batch = { applied, puts, deletes };',
    replacement: "const batch = { applied, puts: puts.filter(([row]) => row[0] !== 'r'), deletes };",
  },
  {
    name: 'log-time-of-the-node',
    breaks: 'expiry depends on the stamps in the log, not on the clock of the node',
    original: 'commandsOf(data), stampMs: readStamp(data)',
    replacement: 'commandsOf(data), stampMs: readStamp(data) + performance.now()',
  },
  {
    name: 'uncertainty-forgotten',
    breaks: 'once an attempt may have been applied, a later refusal does not make it "not-applied"',
    original: 'attempt.uncertain = true;',
    replacement: '',
  },
];

export const SERVER_MUTANTS: readonly Mutant[] = [...LOOP_MUTANTS, ...ANSWER_MUTANTS, ...SESSION_MUTANTS];

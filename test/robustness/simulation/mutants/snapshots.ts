/**
 * Mutants of snapshots, of recovery from data loss, and of keys, their history and their expiry.
 */

import type { Mutant } from './mutants.js';

const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: 'snapshot-before-the-commit',
    breaks: 'a snapshot only replaces a log that ends before it (§7)',
    original: 'return snapshot.index > log.commit && !log.holds(snapshot);',
    replacement: 'return true;',
    faults: ['slow-network'],
  },
  {
    name: 'log-not-reset-after-install',
    breaks: 'the log starts after the snapshot that has replaced it, on disk as well (§7)',
    original: 'state.newBase = snapshot;',
    replacement: '',
  },
  {
    name: 'reset-keeps-old-entries',
    breaks: 'entries replaced by a snapshot are removed from the disk (§7)',
    original: 'disk.entries.length = 0;',
    replacement: '',
    faults: ['partition', 'crash-all'],
  },
  {
    name: 'install-answered-before-durable',
    breaks: 'a snapshot is acknowledged once the log durably starts after it (§7)',
    original: 'traceSnapshotReceived(state, message);\n    state.messagesAfterAppend.push(',
    replacement: 'traceSnapshotReceived(state, message);\n    state.outbox.push(',
  },
  {
    name: 'compaction-beyond-the-durable-state',
    breaks: 'the log is only compacted up to what the state holds durably',
    original: '(await persistState()).index',
    replacement: 'Infinity',
  },
  {
    name: 'applied-index-not-in-the-snapshot',
    breaks: 'a snapshot contains the index up to which its state reflects the log (§7)',
    original: 'applied: disk.applied,\n        next(',
    replacement: 'applied: { ...disk.applied, index: Math.max(1, disk.applied.index - 1) },\n        next(',
  },
  {
    name: 'sessions-not-in-the-snapshot',
    breaks: 'a snapshot contains sessions and their results (thesis §6.3)',
    original: 'const rows = [...disk.rows];',
    replacement: "const rows = disk.rows.filter(([row]) => row[0] !== 'r' && row[0] !== 's');",
  },
  {
    name: 'history-not-in-the-snapshot',
    breaks: 'a snapshot contains the history for watches',
    original: 'const rows = [...disk.rows];',
    replacement: "const rows = disk.rows.filter(([row]) => row[0] !== 'h');",
    faults: ['lost-state'],
  },
  {
    name: 'deadlines-not-in-the-snapshot',
    breaks: 'a snapshot contains the deadlines of keys',
    original: 'const rows = [...disk.rows];',
    replacement: "const rows = disk.rows.filter(([row]) => row[0] !== 'x');",
    faults: ['lost-state'],
  },
  {
    name: 'configuration-not-kept-with-the-base',
    breaks: 'the members are stored with the start of the log (§7)',
    original:
      'disk.entries.splice(0, base.index - disk.base.index);\n                disk.base = { ...base };',
    replacement:
      'disk.entries.splice(0, base.index - disk.base.index);\n' +
      '                disk.base = { index: base.index, term: base.term };',
  },
  {
    name: 'entries-from-before-the-base',
    breaks: 'a follower that needs entries before the start of the log gets a snapshot (§7)',
    original: 'if (progress.next <= state.log.base.index) {',
    replacement: 'if (progress.next < 0) {',
  },
  {
    name: 'compaction-after-the-stop',
    breaks: 'a snapshot that ends after the stop of its node leaves the closed stores alone',
    original: 'if (this.#stopped)\n            return undefined;\n        const { log, pendingSnapshot }',
    replacement: 'const { log, pendingSnapshot }',
    faults: ['graceful-stop'],
  },
];

const LOSS_MUTANTS: readonly Mutant[] = [
  {
    name: 'stateless-node-applies',
    breaks: 'a lost state is restored from a snapshot before entries are applied to it',
    original: 'if (log.lacksState || pendingSnapshot !== undefined || log.applicable',
    replacement: 'if (pendingSnapshot !== undefined || log.applicable',
    faults: ['lost-state'],
  },
  {
    name: 'lost-state-not-reported',
    breaks: 'a node whose state is lost asks its leader for a snapshot',
    original: 'needsSnapshot: state.log.lacksState ? state.log.base.index : 0,',
    replacement: 'needsSnapshot: 0,',
    faults: ['lost-state'],
  },
  {
    name: 'lost-acknowledgements-count',
    breaks: 'entries that a node has lost no longer count as acknowledged by it',
    original: 'this.match = Math.min(this.match, next - 1);',
    replacement: '',
    faults: ['lost-log-end'],
  },
  {
    name: 'heartbeat-commits-what-is-lost',
    breaks: 'a log that has lost its end may lack entries that its leader knows as acknowledged',
    original: 'const commit = state.lostEnd === undefined ? message.commit : 0;',
    replacement: 'const { commit } = message;',
    faults: ['lost-log-end'],
  },
  {
    name: 'state-beyond-its-log',
    breaks: 'if a state is restored beyond the end of its log, the log is dropped',
    original: 'if (applied.index < log.base.index || termAt(log, applied.index) === applied.term)',
    replacement: 'if (applied !== undefined)',
  },
  {
    name: 'node-with-lost-end-votes',
    breaks: 'a node whose log has lost its end only votes for candidates that have the lost entries',
    original: 'const coversLostEnd = lostEnd === undefined ||',
    replacement: 'const coversLostEnd = true ||',
    faults: ['lost-when-needed'],
    nodes: 3,
  },
  {
    name: 'node-with-lost-end-campaigns',
    breaks: 'a node whose log has lost its end does not campaign',
    original: 'state.lostEnd !== undefined || state.pendingSnapshot',
    replacement: 'state.pendingSnapshot',
    faults: ['lost-when-needed'],
    nodes: 3,
  },
  {
    name: 'stateless-node-campaigns',
    breaks: 'a node whose state is lost does not lead',
    original: 'if (state.log.lacksState || ',
    replacement: 'if (',
    faults: ['lost-when-needed'],
    nodes: 3,
  },
  {
    name: 'lost-end-forgotten-by-a-restart',
    breaks: 'a loss is remembered over the next restart',
    original:
      "let lost = found.kind === 'found' && endsBefore(end, found.mark.last) ? found.mark.last : undefined;",
    replacement: 'let lost = undefined;',
    faults: ['lost-when-needed'],
    nodes: 3,
  },
];

const KEY_MUTANTS: readonly Mutant[] = [
  {
    name: 'expires-at-half-its-time',
    breaks: 'a key never expires early',
    original: 'deadlineOfTtl(ttlMs, workingSet);',
    replacement: 'deadlineOfTtl(Math.ceil(ttlMs / 2), workingSet);',
  },
  {
    name: 'log-time-jumps-with-a-leader',
    breaks: 'log time runs no faster than the clocks, whoever leads',
    original: 'this.#timeMs + Math.max(0,',
    replacement: 'this.#timeMs + 3 * Math.max(0,',
  },
  {
    name: 'changes-of-a-batch-as-one',
    breaks: 'the recorded changes depend only on the entries, not on their batching',
    original: 'appendHistory(workingSet);\n        if (workingSet.pendingDeletes',
    replacement: 'if (entry === entries.at(-1)) appendHistory(workingSet); if (workingSet.pendingDeletes',
  },
  {
    name: 'watch-ahead-of-its-page',
    breaks: 'a watch continues after the last change it has read, not after the newest one',
    original: 'if (from.seen < context.dispatched)',
    replacement: 'if (false)',
  },
  {
    name: 'blob-deleted-with-its-key',
    breaks: 'a blob is kept as long as the history refers to it',
    original: 'if (!isInHistory)',
    replacement: 'if (row !== undefined)',
    workload: 'history',
  },
  {
    name: 'blob-deleted-with-its-history',
    breaks: 'a blob is kept as long as its key refers to it',
    original: 'if (current?.revision !== revision ||',
    replacement: 'if (revision > 0 ||',
    workload: 'history',
  },
  {
    name: 'checks-ignored',
    breaks: 'a transaction is executed only if all its checks succeed',
    original: "if (failed.length > 0)\n        return { status: 'check-failed'",
    replacement: "if (failed.length < 0)\n        return { status: 'check-failed'",
  },
  {
    name: 'compares-ignored',
    breaks: 'a transaction takes the branch that its compares call for',
    original: 'if (!failed.has(at))',
    replacement: 'if (true)',
  },
  {
    name: 'compares-evaluated-before-the-log',
    breaks: 'compares are evaluated when the entry is applied, not when it is proposed',
    original: 'const deadline = this.#begin(command);',
    replacement:
      "        if (command.op === 'compare-txn' && command.compares.length > 0) {\n" +
      "          const { entries } = await this.read(command.compares.flatMap(({ key }) => key ?? []), 'stale');\n" +
      '          const isMet = command.compares.every(({ operand }, at) => (entries[at]?.revision ?? 0) === operand);\n' +
      '          command = { ...command, compares: [], then: isMet ? command.then : command.else };\n' +
      '        }\n' +
      '        const deadline = this.#begin(command);',
  },
  {
    name: 'else-executed-twice',
    breaks: 'each operation of a branch is executed once',
    original: 'const outcome = yield* executeOps(',
    replacement:
      "if (!succeeded) yield* executeOps(new TxnView(workingSet), ops.filter((op) => op.op === 'set'));\n" +
      '    const outcome = yield* executeOps(',
  },
  {
    name: 'lease-ends-though-kept-alive',
    breaks: 'the keys of a lease stay as long as it is kept alive',
    original: 'Math.min(ttlMs, ttlLeftMs)',
    replacement: 'deadlineMs - workingSet.logTimeMs',
  },
  {
    name: 'prefix-delete-among-others',
    breaks: 'the keys of a prefix are determined after everything before is applied',
    original: 'entries.slice(0, Math.max(1, at))',
    replacement: 'entries.slice(0, at + 1)',
  },
];

export const SNAPSHOT_AND_KEY_MUTANTS: readonly Mutant[] = [
  ...SNAPSHOT_MUTANTS,
  ...LOSS_MUTANTS,
  ...KEY_MUTANTS,
];

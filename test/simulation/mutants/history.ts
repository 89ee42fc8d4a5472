/** Mutants of the history, of ranges, of large entries and of watches. */

import type { Mutant } from './mutants.js';

const READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'version-newer-than-the-read',
    file: 'store/history/versions.js',
    breaks: 'a past read takes the newest version that was written at or before its revision',
    original: 'const from = versionsFrom(keyRow, at);',
    replacement: 'const from = versionRowsOf(keyRow).gte;',
  },
  {
    name: 'version-outlives-its-end',
    file: 'store/history/versions.js',
    breaks: 'a version counts only if it ended after the revision of the read',
    original: ' && endedAt > at)',
    replacement: ')',
  },
  {
    name: 'deletion-mark-ignored',
    file: 'store/history/past-reads.js',
    breaks: 'a past page has the keys that were deleted since',
    original: 'new Set(deleted)',
    replacement: 'new Set()',
  },
  {
    name: 'floor-not-checked',
    file: 'store/history/past-reads.js',
    breaks: 'a past read checks the floor after it has read',
    original: 'await checkKept(state, at);\n    return keys.map(',
    replacement: 'return keys.map(',
  },
  {
    name: 'later-page-from-the-present',
    file: 'store/reads/range-reader.js',
    breaks: 'all pages of a listing are of the revision of the first',
    original: 'this.#listAt(query, { revision: preferred })',
    replacement: 'listCurrent(false).then((page) => ({ ...page, revision: preferred }))',
  },
  {
    name: 'versions-skip-a-deletion',
    file: 'store/history/key-history.js',
    breaks: 'a page of versions may begin with a deletion',
    original: 'from?.withDeletion === false && rowOf',
    replacement: 'rowOf',
  },
];

const COUNT_MUTANTS: readonly Mutant[] = [
  {
    name: 'stretches-of-another-revision',
    file: 'store/counts/range-counter.js',
    breaks: 'the stretches of a listing hold only for its revision',
    original: '`${toEtcdRevision(at)} ',
    replacement: '`',
  },
  {
    name: 'count-within-an-entry',
    file: 'store/counts/range-counter.js',
    breaks: 'a count at an etcd revision keeps the earlier commands of its entry',
    original: 'commandIndex: change.commandIndex }) > at',
    replacement: 'commandIndex: change.commandIndex }) >= at',
  },
  {
    name: 'split-misses-a-write',
    file: 'store/counts/balancer.js',
    breaks: 'the parts of a stretch get the changes that were applied during its scan',
    original: 'if (revision > applied.index)',
    replacement: 'if (false)',
  },
];

const PRUNING_MUTANTS: readonly Mutant[] = [
  {
    name: 'pruned-one-revision-early',
    file: 'store/maintenance/pruner.js',
    breaks: 'a node keeps the newest `watch.historyRevisions` revisions',
    original: 'const isOld = revisions > this',
    replacement: 'const isOld = revisions >= this',
  },
  {
    name: 'snapshot-without-versions',
    file: 'snapshot/content/history-tail.js',
    breaks: 'a snapshot has the versions that its part of the history names',
    original: 'from < owned.length',
    replacement: 'false',
  },
];

const LARGE_ENTRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'gate-open-between-batches',
    file: 'persistence/state/gate.js',
    breaks: 'nobody reads the keys of a large entry between its batches',
    original: 'letPass(isUnchanged);',
    replacement: 'letPass(undefined);',
  },
  {
    name: 'remainder-lost-at-a-restart',
    file: 'store/apply/applier.js',
    breaks: 'a node finishes an interrupted entry before it serves',
    original: 'return record && decodeRemainder(record);',
    replacement: 'return undefined;',
  },
  {
    name: 'continuation-deletes-a-newer-key',
    file: 'kv/large-entries/continuation.js',
    breaks: 'a key that a transaction sets after deleting its range stays',
    original: '.revision < set.revision',
    replacement: '.revision <= set.revision',
  },
  {
    name: 'read-dated-before-a-large-delete',
    file: 'store/reads/reader.js',
    breaks: 'a read that has waited for a large entry names the revision after it',
    original: ' || this.store.continuedIndex > revision',
    replacement: '',
  },
  {
    name: 'page-dated-before-a-large-delete',
    file: 'store/reads/range-reader.js',
    breaks: 'a page that has waited for a large entry names the etcd revision after it',
    original: 'this.#store.continuedIndex > appliedIndex',
    replacement: 'false',
  },
];

const PENDING_MUTANTS: readonly Mutant[] = [
  {
    name: 'pending-delete-takes-a-newer-key',
    file: 'kv/large-entries/pending-deletes.js',
    breaks: 'a pending delete ends only the records that are older than it',
    original: '.revision < revision &&',
    replacement: '.revision <= revision &&',
  },
  {
    name: 'write-meets-a-deleted-record',
    file: 'kv/apply.js',
    breaks: 'a deleted key is purged before a command uses it',
    original: 'purgeKey(set, set.order.keyRow(key));',
    replacement: ';',
  },
  {
    name: 'deleted-key-read-before-its-purge',
    file: 'kv/large-entries/pending-deletes.js',
    breaks: 'a read does not return the keys of a pending delete',
    original: 'findDelete(pending, row, records[at]) ? undefined : records[at]',
    replacement: 'records[at]',
  },
  {
    name: 'pending-delete-reaches-back',
    file: 'kv/large-entries/pending-deletes.js',
    breaks: 'a read before a pending delete still has its keys',
    original: 'pending.filter((one) => one.revision <= revision)',
    replacement: 'pending',
  },
  {
    name: 'refill-not-listed',
    file: 'kv/keys/keys.js',
    breaks: 'a listing finds the keys that were set in the range of a pending delete',
    original: 'markRefilled(set.pendingDeletes, row)',
    replacement: 'set.pendingDeletes',
  },
  {
    name: 'unpurged-keys-counted',
    file: 'store/counts/range-counter.js',
    breaks: 'a count does not trust the stretches where a pending delete has rows',
    original: 'isMixed ? undefined : ',
    replacement: '',
  },
  {
    name: 'watch-passes-a-pending-delete',
    file: 'store/watches/watcher.js',
    breaks: 'a watch waits until the history has all its keys of a pending delete',
    original: '(next?.revision ?? Infinity) - 1',
    replacement: 'Infinity',
  },
  {
    name: 'floor-passes-a-pending-delete',
    file: 'store/maintenance/pruner.js',
    breaks: 'the pruner does not pass a revision to which purges still add rows',
    original: 'pendingDeletes.find(({ revision }) => revision >= trimmed)?.revision ?? appliedIndex',
    replacement: 'appliedIndex',
  },
];

const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'gap-ends-one-early',
    file: 'store/watches/watcher.js',
    breaks: 'the gap of a watch ends where its queue begins',
    original: 'this.fallBehind(this.#context.dispatched);',
    replacement: 'this.fallBehind(this.#context.dispatched - 1);',
  },
  {
    name: 'large-delete-not-watched',
    file: 'store/apply/applier.js',
    breaks: 'the watches that a large entry concerns get a gap',
    original: 'listener.skipped(changedKeys);',
    replacement: 'listener.applied([]);',
  },
  {
    name: 'watch-skips-what-is-pruned',
    file: 'store/history/history-reader.js',
    breaks: 'a watch whose gap is no longer in the history ends as compacted',
    original: 'extent.lost > after ||',
    replacement: 'extent.lost > after + 1 ||',
  },
  {
    name: 'previous-value-is-the-new-one',
    file: 'store/history/change-values.js',
    breaks: 'an event from the history has the value that it replaced',
    original: 'withPrevious ? find(replaced) :',
    replacement: 'withPrevious ? find(replaced && (written ?? replaced)) :',
  },
];

export const HISTORY_MUTANTS: readonly Mutant[] = [
  ...READ_MUTANTS,
  ...COUNT_MUTANTS,
  ...PRUNING_MUTANTS,
  ...LARGE_ENTRY_MUTANTS,
  ...PENDING_MUTANTS,
  ...WATCH_MUTANTS,
].map((mutant) => ({ ...mutant, workload: 'history' }));

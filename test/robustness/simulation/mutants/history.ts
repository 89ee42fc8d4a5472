/** Mutants of the history, of ranges, of large entries and of watches. */

import type { Mutant } from './mutants.js';

const READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'version-newer-than-the-read',
    breaks: 'a past read takes the newest version that was written at or before its revision',
    original: 'const from = versionsFrom(keyRow, at);',
    replacement: 'const from = versionRowsOf(keyRow).gte;',
  },
  {
    name: 'version-outlives-its-end',
    breaks: 'a version counts only if it ended after the revision of the read',
    original: ' && endedAt > at)',
    replacement: ')',
  },
  {
    name: 'deletion-mark-ignored',
    breaks: 'a past page has the keys that were deleted since',
    original: 'new Set(deleted.keyRows)',
    replacement: 'new Set()',
  },
  {
    name: 'floor-not-checked',
    breaks: 'a past read checks the floor after it has read',
    original: 'await checkKept(state, at);\n    return keys.map(',
    replacement: 'return keys.map(',
  },
  {
    name: 'later-page-from-the-present',
    breaks: 'all pages of a listing are of the revision of the first',
    original: 'this.#listAt(query, { revision: preferred })',
    replacement: 'listCurrent(false).then((page) => ({ ...page, revision: preferred }))',
  },
  {
    name: 'versions-skip-a-deletion',
    breaks: 'a page of versions may begin with a deletion',
    original: 'compareCursors(cursorAt(change), from) >= 0',
    replacement: 'compareCursors(cursorAt(change), { ...from, withDeletion: false }) >= 0',
  },
];

const COUNT_MUTANTS: readonly Mutant[] = [
  {
    name: 'stretches-of-another-revision',
    breaks: 'the stretches of a listing hold only for its revision',
    original: '`${toEtcdRevision(at)} ',
    replacement: '`',
  },
  {
    name: 'count-within-an-entry',
    breaks: 'a count at an etcd revision keeps the earlier commands of its entry',
    original: 'commandIndex: change.commandIndex }) > at',
    replacement: 'commandIndex: change.commandIndex }) >= at',
  },
  {
    name: 'split-misses-a-write',
    breaks: 'the parts of a stretch get the changes that were applied during its scan',
    original: 'if (revision > applied.index)',
    replacement: 'if (false)',
  },
];

const PRUNING_MUTANTS: readonly Mutant[] = [
  {
    name: 'pruned-one-revision-early',
    breaks: 'a node keeps the newest `watch.historyRevisions` revisions',
    original: 'const isOld = revisions > this',
    replacement: 'const isOld = revisions >= this',
  },
  {
    name: 'snapshot-without-versions',
    breaks: 'a snapshot has the versions that its part of the history names',
    original: 'from < owned.length',
    replacement: 'false',
  },
];

const LARGE_ENTRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'gate-open-between-batches',
    breaks: 'nobody reads the keys of a large entry between its batches',
    original: 'letPass(isUnchanged);',
    replacement: 'letPass(undefined);',
  },
  {
    name: 'remainder-lost-at-a-restart',
    breaks: 'a node finishes an interrupted entry before it serves',
    original: 'return record && decodeRemainder(record);',
    replacement: 'return undefined;',
  },
  {
    name: 'continuation-deletes-a-newer-key',
    breaks: 'a key that a transaction sets after deleting its range stays',
    original: '.revision < workingSet.revision',
    replacement: '.revision <= workingSet.revision',
  },
  {
    name: 'read-dated-before-a-large-delete',
    breaks: 'a read that has waited for a large entry names the revision after it',
    original: 'if (this.store.continuedIndex > revision)',
    replacement: 'if (false)',
  },
  {
    name: 'page-dated-before-a-large-delete',
    breaks: 'a page that has waited for a large entry names the etcd revision after it',
    original: 'this.#store.continuedIndex > appliedIndex',
    replacement: 'false',
  },
];

const PENDING_MUTANTS: readonly Mutant[] = [
  {
    name: 'pending-delete-takes-a-newer-key',
    breaks: 'a pending delete ends only the records that are older than it',
    original: '.revision < revision &&',
    replacement: '.revision <= revision &&',
  },
  {
    name: 'write-meets-a-deleted-record',
    breaks: 'a deleted key is purged before a command uses it',
    original: 'purgeKey(workingSet, workingSet.order.keyRow(key));',
    replacement: ';',
  },
  {
    name: 'deleted-key-read-before-its-purge',
    breaks: 'a read does not return the keys of a pending delete',
    original: 'findDelete(pending, row, records[at]) ? undefined : records[at]',
    replacement: 'records[at]',
  },
  {
    name: 'pending-delete-reaches-back',
    breaks: 'a read before a pending delete still has its keys',
    original: 'pending.filter((one) => one.revision <= revision)',
    replacement: 'pending',
  },
  {
    name: 'refill-not-listed',
    breaks: 'a listing finds the keys that were set in the range of a pending delete',
    original: 'markRefilled(workingSet.pendingDeletes, row)',
    replacement: 'workingSet.pendingDeletes',
  },
  {
    name: 'unpurged-keys-counted',
    breaks: 'a count does not trust the stretches where a pending delete has rows',
    original: 'isMixed ? undefined : ',
    replacement: '',
  },
  {
    name: 'watch-passes-a-pending-delete',
    breaks: 'a watch waits until the history has all its keys of a pending delete',
    original: '(next?.revision ?? Infinity) - 1',
    replacement: 'Infinity',
  },
  {
    name: 'floor-passes-a-pending-delete',
    breaks: 'the pruner does not pass a revision to which purges still add rows',
    original: 'pendingDeletes.find(({ revision }) => revision >= trimmed)?.revision ?? appliedIndex',
    replacement: 'appliedIndex',
  },
];

const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'gap-ends-one-early',
    breaks: 'the gap of a watch ends where its queue begins',
    original: 'this.fallBehind(this.#context.dispatched);',
    replacement: 'this.fallBehind(this.#context.dispatched - 1);',
  },
  {
    name: 'large-delete-not-watched',
    breaks: 'the watches that a large entry concerns get a gap',
    original: 'listener.skipped(changedKeys);',
    replacement: 'listener.applied([]);',
  },
  {
    name: 'watch-skips-what-is-pruned',
    breaks: 'a watch whose gap is no longer in the history ends as compacted',
    original: 'extent.lost > after ||',
    replacement: 'extent.lost > after + 1 ||',
  },
  {
    name: 'previous-value-is-the-new-one',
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

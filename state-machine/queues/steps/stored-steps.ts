/**
 * Finds and deletes the keys that a job really has for its steps. Its record tells the number of
 * its pages, but a client may have written any number there. So the work follows the keys that
 * exist.
 */

import { fetchRows } from '../../kv/keys/reads.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import { putTask, type SweepTask } from '../children/links.js';
import { searchJournalKeys } from '../older-formats/step-folder.js';
import type { QueueKeys } from '../queue-keys.js';
import type { JobRecord } from '../records.js';
import { journalKeys, stepKeys } from './step-records.js';

/** So many keys are taken on the word of the record. It covers all buckets of state format 7. */
const TRUSTED_KEYS_MAX = 16;

/** A journal is deleted in slices of so many pages, with their part of the index. */
export const SLICE_PAGES = 16;

/** The keys of `stepKeys` in their order. It may end early if one of them is missing. */
export function* findStepKeys(queue: QueueKeys, job: JobRecord): RowReads<string[]> {
  const { workingSet } = queue;
  const keys: string[] = [];
  let checked = 0;
  for (const key of stepKeys(queue.key, job)) {
    // Each round checks as many keys as all rounds before it.
    if (keys.length === Math.max(TRUSTED_KEYS_MAX, 2 * checked)) {
      const rows = keys.slice(checked).map(workingSet.order.keyRow);
      yield* fetchRows(workingSet, rows);
      if (rows.some((row) => workingSet.get(row) === undefined))
        return supports(workingSet.format, 'boundedWork') ? keys : yield* searchJournalKeys(queue, job);
      checked = keys.length;
    }
    keys.push(key);
  }
  return keys;
}

function isSwept({ format }: QueueKeys, { journal }: JobRecord): boolean {
  return supports(format, 'boundedWork') && (journal?.pages ?? 0) > SLICE_PAGES;
}

/** The keys of steps that are deleted by the entry that deletes their job. */
export function* findFirstStepKeys(queue: QueueKeys, job: JobRecord): RowReads<string[]> {
  if (!supports(queue.format, 'boundedWork') || job.journal === undefined)
    return yield* findStepKeys(queue, job);
  return [...journalKeys(queue.key, job.id, 0, Math.min(job.journal.pages, SLICE_PAGES))];
}

/** Leaves the other slices to later entries. Call it before the first one is deleted. */
export function* scheduleSweep(queue: QueueKeys, job: JobRecord): RowReads {
  if (!isSwept(queue, job)) return;
  const { workingSet, key } = queue;
  const { id, journal: { pages = 0 } = {} } = job;
  const { revision, putCount } = workingSet;
  for (const first of journalKeys(key, id, 0, SLICE_PAGES))
    if (yield* queue.has(first)) {
      putTask(workingSet, { task: 'sweep', key, id, page: SLICE_PAGES, pages, revision, putCount });
      return;
    }
}

/** Deletes one slice, and returns what is left. A slice without any key ends the journal. */
export function* sweepSlice(queue: QueueKeys, task: SweepTask): RowReads<SweepTask | undefined> {
  const page = Math.min(task.page + SLICE_PAGES, task.pages);
  const keys = [...journalKeys(queue.key, task.id, task.page, page)];
  yield* queue.fetch(keys);
  let hasKeys = false;
  for (const key of keys) {
    const { header } = yield* queue.find(key);
    if (header === undefined) continue;
    hasKeys = true;
    // A later write belongs to another job with that id.
    const isOlder = (header.revision - task.revision || header.changeIndex - task.putCount) < 0;
    if (isOlder) yield* queue.remove(key);
  }
  return hasKeys && page < task.pages ? { ...task, page } : undefined;
}

/**
 * `follow-links`: works off the tasks of `links.ts`. The leader proposes it for as long as there
 * are any. So a tree of jobs of any size and depth is cancelled in entries of a bounded size, and a
 * journal of any length is deleted in such entries.
 */

import { scanCurrent } from '../../kv/keys/reads.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { LINK_TASK_ROWS } from '../indexes/indexes.js';
import { batchOf } from '../queue-batch.js';
import { Queue } from '../queue.js';
import type { Link, Parent } from '../records.js';
import { PAGE_BYTES_MAX, decodeSteps, limitPageRecords, pageKey } from '../steps/step-records.js';
import { findStep } from '../steps/steps.js';
import { sweepSlice } from '../steps/stored-steps.js';
import { findChild } from './calls.js';
import { linkRows, putTask, type LinkTask, type SweepTask } from './links.js';
import { findParent } from './reports.js';

/** An entry ends with the job or page that reaches this number. Part of the format. */
export const LINK_WORK_MAX = 250;
/** A page counts once for each so many bytes. */
const WORK_BYTES = 4096;
/** For a slice of a journal, so that an entry deletes about 500 keys, as a purge does. */
const SLICE_WORK = 12;

/** Returns the work that it has done. */
export function* followLinks(workingSet: WorkingSet): RowReads<number> {
  let work = 0;
  for (const [row, record] of yield* scanCurrent(workingSet, LINK_TASK_ROWS, LINK_WORK_MAX, true)) {
    const task = JSON.parse(record.toString()) as LinkTask;
    workingSet.putUnchained(row, undefined);
    if (task.task === 'report') yield* reportIfGone(workingSet, task);
    else if (task.task === 'tell') {
      const value = task.value === undefined ? undefined : Buffer.from(task.value, 'base64');
      batchOf(workingSet).childEnds.push({ ...task, value });
    } else if (task.task === 'sweep') work += yield* sweepJournal(workingSet, task, LINK_WORK_MAX - work);
    else if (task.task === 'cancel')
      work += yield* cancelChildren(workingSet, task.parent, LINK_WORK_MAX - work);
    else work += yield* auditCalls(workingSet, task, LINK_WORK_MAX - work);
    if ((work += 1) >= LINK_WORK_MAX) break;
  }
  return work;
}

function* sweepJournal(workingSet: WorkingSet, task: SweepTask, workMax: number): RowReads<number> {
  const queue = new Queue(workingSet, task.key);
  let left: SweepTask | undefined = task;
  let work = 0;
  for (; left !== undefined && work < workMax; work += SLICE_WORK) left = yield* sweepSlice(queue, left);
  if (left !== undefined) putTask(workingSet, left);
  return work;
}

function* reportIfGone(workingSet: WorkingSet, { parent, child }: Link): RowReads {
  const job = yield* findChild(workingSet, { parent, child });
  if (job !== undefined && job.state !== 'dead') return;
  const value = job?.error === undefined ? undefined : Buffer.from(job.error);
  batchOf(workingSet).childEnds.push({ parent, child, end: job ? 'dead' : 'removed', value, isFull: false });
}

function* cancelChildren(workingSet: WorkingSet, parent: Parent, workMax: number): RowReads<number> {
  // A restore may have brought it back.
  if ((yield* findParent(new Queue(workingSet, parent.key), parent)) !== undefined) return 0;
  let work = 0;
  for (const [row, record] of yield* scanCurrent(workingSet, linkRows(parent), workMax)) {
    const link = JSON.parse(record.toString()) as Link;
    const job = yield* findChild(workingSet, link);
    workingSet.putUnchained(row, undefined);
    if (job !== undefined) yield* new Queue(workingSet, link.child.key).cancel(job.id);
    work += 1 + (job?.journal?.pages ?? 0);
    if (work >= workMax) break;
  }
  if (work >= workMax) putTask(workingSet, { task: 'cancel', parent });
  return work;
}

/** An import or a restore may bring a parent without its children, which no change then tells. */
function* auditCalls(
  workingSet: WorkingSet,
  task: LinkTask & { task: 'audit' },
  workMax: number,
): RowReads<number> {
  const queue = new Queue(workingSet, task.parent.key);
  const job = yield* findParent(queue, task.parent);
  if (job?.journal === undefined) return 0;
  const { pages } = job.journal;
  let [work, page] = [0, task.page];
  for (; page <= pages && work < workMax; page += 1) {
    const bytes =
      page === pages ? job.inlineSteps : yield* queue.read(pageKey(queue.key, job.id, page), PAGE_BYTES_MAX);
    work += 1 + Math.floor((bytes?.length ?? 0) / WORK_BYTES);
    for (const { name, child, finishedAt } of decodeSteps(bytes, limitPageRecords(workingSet.format))) {
      if (child === undefined || finishedAt !== undefined) continue;
      // A failure that a retry has voided is followed by a new call, once the handler gets there.
      const { end, value } = (yield* findStep(queue, job, name, true)) ?? {};
      work += 1 + Math.floor((value?.length ?? 0) / WORK_BYTES);
      if (end === undefined) yield* reportIfGone(workingSet, { parent: { ...task.parent, name }, child });
    }
  }
  if (page <= pages) putTask(workingSet, { ...task, page });
  return work;
}

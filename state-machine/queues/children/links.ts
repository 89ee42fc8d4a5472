/**
 * The links between parents and children. A child names its parent in its record, and the parent
 * names the child in its journal. A client can forge the side in its own queue, so the cluster
 * changes a job only on the word of that job's own keys.
 *
 * Two kinds of rows follow from the changes of records, whichever command has made them: one for
 * each child that has yet to report its end, and the tasks that `tasks.ts` works off.
 */

import type { ChildEnd, JobRef } from '../../../api/types/queues.js';
import { integerToLatin1 } from '../../kv/codec/integers.js';
import { fetchRows } from '../../kv/keys/reads.js';
import type { RowReads } from '../../kv/row-reads.js';
import { rowsUnder, toLatin1, type Row, type RowBounds } from '../../kv/rows.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { encodeJson } from '../checks.js';
import { LINK_TASK_ROWS } from '../indexes/indexes.js';
import { batchOf } from '../queue-batch.js';
import { hasEnded, type Link, type Parent, type StoredJob } from '../records.js';

/** The job is gone, so its journal is deleted, from this page on (`steps/stored-steps.ts`). */
export interface SweepTask extends JobRef {
  readonly task: 'sweep';
  readonly page: number;
  readonly pages: number;
  /** When the job was deleted: the entry, and its puts until then. */
  readonly revision: number;
  readonly putCount: number;
}

export type LinkTask =
  | SweepTask
  /** The entry that has ended the child had no puts left for its report. The value is in Base64. */
  | ({
      readonly task: 'tell';
      readonly end: ChildEnd;
      readonly value?: string | undefined;
      readonly isFull: boolean;
    } & Link)
  /** The parent is gone, so its children are cancelled. */
  | { readonly task: 'cancel'; readonly parent: Parent }
  /** The record of the child was deleted or replaced. */
  | ({ readonly task: 'report' } & Link)
  /** The calls in the journal, from this page on, are checked for children that don't exist. */
  | { readonly task: 'audit'; readonly parent: Parent; readonly page: number };

export const encodeParent = ({ key, id, since }: Parent): string =>
  toLatin1(JSON.stringify([key, id, since]));
const encodeLink = ({ parent, child }: Link): string =>
  encodeParent(parent) + toLatin1(JSON.stringify([child.key, child.id, parent.name]));

export const LINK_ROWS: RowBounds = rowsUnder('ql');
export const linkRows = (parent: Parent): RowBounds => rowsUnder(LINK_ROWS.gte + encodeParent(parent));
export const linkRow = (link: Link): Row => LINK_ROWS.gte + encodeLink(link);

export function putTask(workingSet: WorkingSet, task: LinkTask): void {
  workingSet.putUnchained(LINK_TASK_ROWS.gte + nameTask(task) + task.task, encodeJson(task));
}

/** Whether the child has ended, and its report waits for `follow-links`. */
export function* isReportDeferred(workingSet: WorkingSet, link: Link): RowReads<boolean> {
  const row = `${LINK_TASK_ROWS.gte}${encodeLink(link)}tell`;
  yield* fetchRows(workingSet, [row]);
  return workingSet.get(row) !== undefined;
}

/** Sweeps sort after the tasks that jobs wait for, and in the order in which they were caused. */
function nameTask(task: LinkTask): string {
  if (task.task !== 'sweep') return 'child' in task ? encodeLink(task) : encodeParent(task.parent);
  const { revision, putCount, key, id } = task;
  return `~${integerToLatin1(revision)}${integerToLatin1(putCount)}${toLatin1(JSON.stringify([key, id]))}`;
}

/** Undefined if the job has called no child, or has ended. */
export function toParent(key: string, job: StoredJob | undefined): Parent | undefined {
  return job?.calls === undefined || hasEnded(job) ? undefined : { key, id: job.id, since: job.calls.since };
}

/** Undefined if the job is no child, or has ended. */
export function toLink(key: string, job: StoredJob | undefined): Link | undefined {
  if (job?.parent === undefined || hasEnded(job)) return undefined;
  return { parent: job.parent, child: { key, id: job.id } };
}

const toOpenLink: typeof toLink = (key, job) => (job?.state === 'dead' ? undefined : toLink(key, job));

export const isSameJob = (one: JobRef | undefined, other: JobRef): boolean =>
  one?.key === other.key && one.id === other.id;
export const isSameLink = (one: Link | undefined, other: Link): boolean =>
  one !== undefined && encodeLink(one) === encodeLink(other);

/** The parent is told only after the command, which may still hold a copy of its record. */
export function noteChildEnd(
  {
    workingSet,
    key,
    isFull,
  }: { readonly workingSet: WorkingSet; readonly key: string; readonly isFull: boolean },
  job: StoredJob,
  end: ChildEnd,
  value?: Uint8Array,
): void {
  const link = toOpenLink(key, job);
  if (link === undefined) return;
  batchOf(workingSet).reportedLinks.add(linkRow(link));
  batchOf(workingSet).childEnds.push({ ...link, end, value, isFull });
}

/** Follows one change of a record in the queue `key`. */
export function updateLinks(
  workingSet: WorkingSet,
  key: string,
  before: StoredJob | undefined,
  after: StoredJob | undefined,
): void {
  const parent = toParent(key, before);
  if (parent !== undefined && parent.since !== toParent(key, after)?.since)
    putTask(workingSet, { task: 'cancel', parent });
  const [old, link] = [toOpenLink(key, before), toOpenLink(key, after)];
  if (old !== undefined) {
    if (isSameLink(link, old)) return;
    const row = linkRow(old);
    if (!batchOf(workingSet).reportedLinks.has(row)) putTask(workingSet, { task: 'report', ...old });
    workingSet.putUnchained(row, undefined);
  }
  if (link !== undefined) workingSet.putUnchained(linkRow(link), encodeJson(link));
}

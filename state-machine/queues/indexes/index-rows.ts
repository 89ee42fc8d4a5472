/**
 * The table `j`: the indexes of each queue's jobs. After the key of the queue, a letter follows:
 *
 * - `s`: its summary (`summary.ts`), and `t`: its totals of earlier minutes
 * - `wa`: the waiting jobs that are ready, by priority and place
 * - `wb`: the waiting jobs that their groups block
 * - `l`: delayed jobs by their deadlines; `a` and `d`: active and dead jobs by their ids
 * - `c` and `x`: completed and cancelled jobs with `keepResultMs`, the latest first
 * - `o`: the ready jobs whose priority is not 0, the oldest first
 * - `g`: groups, and `m`: their members in order
 */

import { JOB_PRIORITY_MAX } from '../../../api/queues.js';
import type { JobState, JobStatus } from '../../../api/types.js';
import { DATE_MS_MAX } from '../../../api/write-options.js';
import { INTEGER, KEY, decode, encode, struct } from '../../kv/codec/fields.js';
import { integerToLatin1 } from '../../kv/codec/integers.js';
import { encodeKey } from '../../kv/key-order.js';
import { rowsUnder, toLatin1, type Row, type RowBounds } from '../../kv/rows.js';
import { SEQUENCE_MAX, type StoredJob } from '../records.js';
import { isLow, type QueueSummary } from './summary.js';

const LISTS = { waiting: 'w', delayed: 'l', active: 'a', dead: 'd', completed: 'c', cancelled: 'x' } as const;

const encodeUint16 = (value: number): string => String.fromCharCode(value >> 8, value & 0xff);
const encodeSequence = (sequence: number): string => integerToLatin1(sequence + SEQUENCE_MAX);

/** With its length, since the key of one queue may begin with that of another. */
function tableRow(queue: string, letters: string): Row {
  const key = encodeKey(queue);
  return `j${encodeUint16(key.length)}${key}${letters}`;
}

export const summaryRow = (queue: string): Row => tableRow(queue, 's');
export const minutesRow = (queue: string): Row => tableRow(queue, 't');
export const groupRow = (queue: string, group: string): Row => tableRow(queue, 'g') + toLatin1(group);

/** What the row of a job in a list holds. */
export interface ListedJob {
  readonly id: string;
  readonly queuedAt: number;
}

const LISTED = struct<ListedJob>({ queuedAt: INTEGER, id: KEY });

export const encodeListed = (job: ListedJob): Buffer => encode(LISTED, job);
export const decodeListed = (record: Buffer): ListedJob => decode(LISTED, record);

/** The jobs in a state. Those of a large delete stay here until they are purged. */
export function listRows(queue: string, state: JobStatus): RowBounds {
  return rowsUnder(tableRow(queue, LISTS[state]));
}

export function endedRow(queue: string, { state, finishedAt = 0, id }: StoredJob): Row {
  return tableRow(queue, LISTS[state]) + integerToLatin1(DATE_MS_MAX - finishedAt) + toLatin1(id);
}

export const ageRows = (queue: string): RowBounds => rowsUnder(tableRow(queue, 'o'));

export function ageRow(queue: string, { queuedAt, id }: ListedJob): Row {
  return tableRow(queue, 'o') + integerToLatin1(queuedAt) + toLatin1(id);
}

export interface IndexedJob extends ListedJob {
  readonly state: JobState;
  readonly priority: number;
  readonly sequence: number;
  /** The reading of the clock at which it is due (`delayed-rows.ts`); 0 unless it is delayed. */
  readonly runAt: number;
  readonly delaySequence?: number | undefined;
  /** Only while it has a place in that group. */
  readonly group: string | undefined;
}

/** For a job that is not ready. */
export function listRow(queue: string, { state, sequence, runAt, delaySequence, id }: IndexedJob): Row {
  const list = tableRow(queue, LISTS[state]);
  if (state === 'waiting') return `${list}b${encodeSequence(sequence)}${toLatin1(id)}`;
  if (state !== 'delayed') return list + toLatin1(id);
  // No id begins with that byte, so the jobs of state format 7 come first.
  const place = delaySequence === undefined ? '' : `\xff${integerToLatin1(delaySequence)}`;
  return list + integerToLatin1(runAt) + place + toLatin1(id);
}

function readyPrefix(queue: string, priority: number): Row {
  const level =
    tableRow(queue, 'wa') + encodeUint16(JOB_PRIORITY_MAX - Math.max(priority, -JOB_PRIORITY_MAX - 1));
  return priority < -JOB_PRIORITY_MAX ? level + integerToLatin1(-priority) : level;
}

/** The end of a queue at some moment: after the job with that sequence, and after earlier turns. */
export interface Turn {
  readonly sequence: number;
  readonly revision: number;
}

export function readyRow(queue: string, { priority, sequence, id }: IndexedJob, turn?: Turn): Row {
  const place = encodeSequence(turn?.sequence ?? sequence) + integerToLatin1(turn?.revision ?? 0);
  return readyPrefix(queue, priority) + place + toLatin1(id);
}

/**
 * The ready jobs of one level of the summary, or those of them whose places are after a sequence.
 * The low level has many priorities, so it ignores that.
 */
export function readyRows(queue: string, summary: QueueSummary, level: number, after?: number): RowBounds {
  const { gte, lt } = rowsUnder(readyPrefix(queue, level));
  if (isLow(summary, level)) return { gte, lt: rowsUnder(tableRow(queue, 'wa')).lt };
  return { gte: after === undefined ? gte : gte + encodeSequence(after + 1), lt };
}

/** The name of a group has no control characters. */
export function memberRows(queue: string, group: string): RowBounds {
  return rowsUnder(`${tableRow(queue, 'm')}${toLatin1(group)}\0`);
}

export function memberRow(members: RowBounds, { sequence, id }: IndexedJob): Row {
  return members.gte + encodeSequence(sequence) + toLatin1(id);
}

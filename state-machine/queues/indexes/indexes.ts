/**
 * The table `q`: an index of all queues, and one of all schedules by their next time. Queues lie
 * under any prefix, so no scan of keys could find them. Every change of a key keeps the indexes in
 * step, so they are right after an import or the delete of a prefix, too.
 */

import { JOB_STATES } from '../../../api/queues.js';
import { INTEGER_BYTES, integerToLatin1, readInteger } from '../../kv/codec/integers.js';
import { decodeKey, encodeKey } from '../../kv/key-order.js';
import { decodeHeader, inlineValue, isBlob } from '../../kv/layout/records.js';
import { rowsUnder, type Row, type RowBounds } from '../../kv/rows.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { isQueueKey, keyIn, splitKey } from '../layout.js';
import { batchOf } from '../queue-batch.js';
import { decodeSchedule } from '../records.js';

const QUEUE_PREFIX = 'qq';
const SCHEDULE_PREFIX = 'qs';
const CONVERSION_PREFIX = 'qc';
const MARK = Buffer.alloc(0);

export function queueRow(queue: string): Row {
  return QUEUE_PREFIX + encodeKey(queue);
}

/** The rows of the queues whose keys have this prefix. */
export function queueRows(prefix: string): RowBounds {
  return rowsUnder(queueRow(prefix));
}

/** The queues that may have jobs in the layout of state format 6. */
export const CONVERSION_ROWS: RowBounds = rowsUnder(CONVERSION_PREFIX);

/** See `children/links.ts`. */
export const LINK_TASK_ROWS: RowBounds = rowsUnder('qd');
/** Both kinds of work that the leader proposes, so that one scan finds them. */
export const BACKLOG_ROWS: RowBounds = { gte: CONVERSION_ROWS.gte, lt: LINK_TASK_ROWS.lt };

export function conversionRow(queue: string): Row {
  return CONVERSION_PREFIX + encodeKey(queue);
}

/** For a row of `queueRows` or of `CONVERSION_ROWS`. */
export function queueOfRow(row: Row): string {
  return decodeKey(row.slice(QUEUE_PREFIX.length));
}

export const SCHEDULE_ROWS: RowBounds = rowsUnder(SCHEDULE_PREFIX);

export function scheduleRow(nextAt: number, key = ''): Row {
  return SCHEDULE_PREFIX + integerToLatin1(nextAt) + encodeKey(key);
}

export function decodeScheduleRow(row: Row): { readonly nextAt: number; readonly key: string } {
  const keyAt = SCHEDULE_PREFIX.length + INTEGER_BYTES;
  const time = Buffer.from(row.slice(SCHEDULE_PREFIX.length, keyAt), 'latin1');
  return { nextAt: readInteger(time, 0), key: decodeKey(row.slice(keyAt)) };
}

/** @param before the record of the key; it and `after` are undefined where the key is missing */
export function updateQueueIndexes(
  workingSet: WorkingSet,
  key: string,
  before: Buffer | undefined,
  after: Buffer | undefined,
): void {
  if (!key.includes('queues/') || !supports(workingSet.format, 'queues')) return;
  const oldRow = before && indexRowOf(key, before);
  const newRow = after && indexRowOf(key, after);
  if (oldRow !== undefined && oldRow !== newRow) workingSet.delete(oldRow);
  if (newRow !== undefined) workingSet.put(newRow, MARK);
  if (supports(workingSet.format, 'jobRecords')) noteChange(workingSet, key, before, after);
}

/** The indexes of jobs need rows that may not be fetched, so they follow after the command. */
function noteChange(
  workingSet: WorkingSet,
  key: string,
  before: Buffer | undefined,
  after: Buffer | undefined,
): void {
  const { changes } = batchOf(workingSet);
  if (isQueueKey(key)) changes.push({ queue: key, kind: 'queue', name: '', before, after });
  const parts = splitKey(key);
  if (parts === undefined) return;
  const { queue, folder, name } = parts;
  // Two keys must not name one job, as `a%` and `a%25` would.
  if (folder === 'records' && key === keyIn(queue, folder, name))
    changes.push({ queue, kind: 'job', name, before, after });
  else if (after !== undefined && JOB_STATES.some((state) => state === folder) && mayBeJob(after))
    changes.push({ queue, kind: 'older', name, before, after });
}

function mayBeJob(record: Buffer): boolean {
  return isBlob(decodeHeader(record).valueBytes) || inlineValue(record).includes('"enqueuedAt"');
}

function indexRowOf(key: string, record: Buffer): Row | undefined {
  if (isQueueKey(key)) return queueRow(key);
  if (!key.includes('/schedules/') || splitKey(key)?.folder !== 'schedules') return undefined;
  const nextAt = decodeSchedule(inlineValue(record))?.nextAt;
  return nextAt === undefined ? undefined : scheduleRow(nextAt, key);
}

/**
 * Jobs are ordinary keys, so an import, a restore or a client may write them. Each such write
 * passes here. A value that is no record makes an ordinary key, as it may in any application that
 * happens to have `queues/` in its names.
 */

import { CLAIM_TTL_MS, JOB_STATES } from '../../api/queues.js';
import type { NewValue } from '../kv/hooks.js';
import type { PlainOperation, PreparedOp } from '../kv/operations/definition.js';
import type { SetOp, OpRefusal } from '../kv/operations/operation.js';
import { SET, prepareSet } from '../kv/operations/set.js';
import type { PlanningView } from '../kv/operations/txn-view.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { formatOfRunOptions } from './codec.js';
import type { NotAJob } from './command.js';
import { isHold } from './holds.js';
import { isQueueKey, keyIn, splitKey, type KeyParts } from './layout.js';
import { decodeJob as decodeOlderJob } from './older-formats/records.js';
import { readQueue, type JobReader } from './queue.js';
import {
  decodeSchedule,
  decodeSettings,
  decodeStoredJob,
  encodeSettings,
  hasEnded,
  type JobRecord,
} from './records.js';

/** The operation `set`, with the rules for keys of queues. */
export const GUARDED_SET: PlainOperation<SetOp, OpRefusal | NotAJob> = {
  ...SET,
  access(op) {
    const queue = op.value && queueFedBy(op.key, op.value);
    return queue === undefined ? SET.access(op) : [...SET.access(op), { right: 'write', prefix: queue }];
  },
  // A queue can be paused at a full quota, since settings take less than 100 bytes.
  plan: (op, known) =>
    known?.valueOf(op.key) !== undefined && configuresQueue(op)
      ? [{ op: 'set', key: op.key }]
      : SET.plan(op, known),
  prepare(view, op) {
    const check = checkPlainWrite(view, op);
    return check === undefined ? prepareSet(view, op) : prepareAfter(check, view, op);
  },
};

function* prepareAfter(
  check: RowReads<NotAJob | undefined>,
  view: PlanningView,
  op: SetOp,
): RowReads<PreparedOp | NotAJob> {
  return (yield* check) ?? prepareSet(view, op);
}

/** The job that the value would be at that key, in either layout. */
function decodeWrittenJob({ folder, name }: KeyParts, value: Uint8Array): JobRecord | undefined {
  if (folder === 'records') return decodeStoredJob(name, value);
  const state = JOB_STATES.find((one) => one === folder);
  const job = state && decodeOlderJob(value);
  return job && { ...job, state };
}

/** The queue in which the cluster will write further keys for this record. */
function queueFedBy(key: string, value: Uint8Array): string | undefined {
  const parts = splitKey(key);
  if (parts === undefined) return undefined;
  return (
    (parts.folder === 'schedules' ? decodeSchedule(value) : decodeWrittenJob(parts, value)) && parts.queue
  );
}

/** A schedule with a new option waits for the upgrade, since an older leader would drop it. */
export function formatOfSchedule({ key, value }: SetOp): number {
  const isSchedule =
    value !== undefined && key.includes('/schedules/') && splitKey(key)?.folder === 'schedules';
  return formatOfRunOptions((isSchedule ? decodeSchedule(value) : undefined) ?? {});
}

function configuresQueue({ key, value }: SetOp): boolean {
  return value !== undefined && isQueueKey(key) && encodeSettings(decodeSettings(value)).equals(value);
}

function splitCheckedKey(format: number, key: string): KeyParts | undefined {
  return key.includes('queues/') && supports(format, 'checkedRecords') ? splitKey(key) : undefined;
}

/** Only a record may replace a job that has not ended, or a slip in an edit would lose the job. */
function checkPlainWrite(
  view: PlanningView,
  { key, value }: SetOp,
): RowReads<NotAJob | undefined> | undefined {
  const parts = splitCheckedKey(view.workingSet.format, key);
  if (parts === undefined || value === undefined || key !== keyIn(parts.queue, 'records', parts.name))
    return undefined;
  return decodeWrittenJob(parts, value) ? undefined : protectJob(readQueue(view, parts.queue), parts.name);
}

function* protectJob(queue: JobReader, id: string): RowReads<NotAJob | undefined> {
  const job = yield* queue.findJob(id);
  return job === undefined || hasEnded(job) ? undefined : { status: 'not-a-job', id };
}

/**
 * Only the deadline of its key ends a claim or a delay. So a write that has none keeps the present
 * one, and a claim gets one in any case.
 */
export function keepJobDeadline(workingSet: WorkingSet, key: string, write: NewValue): NewValue {
  const parts =
    (write.ttlMs ?? write.expiresAt) === undefined ? splitCheckedKey(workingSet.format, key) : undefined;
  const job = parts && decodeWrittenJob(parts, write.value);
  const isClaimed = job !== undefined && (job.state === 'active' || isHold(job));
  const isTimed = isClaimed || (job?.state === 'delayed' && job.wakeOn === undefined);
  const ttlMs = isClaimed ? CLAIM_TTL_MS : undefined;
  return isTimed ? { ...write, keepTtl: true, ttlMs } : write;
}

/** `step` and `send`: they add records to the journal of a job (`journal.ts`). */

import { JOB_STEPS_BYTES_MAX, JOB_STEPS_MAX } from '../../../api/queues.js';
import { DATE_MS_MAX } from '../../../api/write-options.js';
import {
  dateOfDeadline,
  deadlineAfter,
  deadlineAt,
  hasPassed,
  timeLeftMs,
} from '../../kv/layout/deadlines.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { CallOp, JobOpResult, SendOp, StepOp } from '../command.js';
import {
  BUCKET_LIMITS,
  findInBuckets,
  measureBucket,
  writeToBuckets,
} from '../older-formats/step-buckets.js';
import type { JobReader, Queue } from '../queue.js';
import { hasEnded, type Calls, type JobRecord, type StoredJob } from '../records.js';
import { appendToJournal, findInJournal, type KeyReader } from './journal.js';
import type { StepRecord } from './step-records.js';
import { listDueTimers, updateTimers } from './timers.js';

type NewRecord = Omit<StepRecord, 'number'>;

/** Above the size of the record of a step without its name and value, and its job's growth. */
const STEP_RECORD_BYTES = 256;

export function measureStep({
  name,
  value,
  child,
}: Pick<StepRecord, 'name' | 'value'> & { readonly child?: { readonly key: string } }): number {
  const childBytes = child === undefined ? 0 : 2 * Buffer.byteLength(child.key);
  return STEP_RECORD_BYTES + 2 * Buffer.byteLength(name) + (value?.length ?? 0) + childBytes;
}

/** Whether the job has a journal. It has none if its first step came before state format 8. */
export function usesJournal(format: number, job: JobRecord | undefined): boolean {
  return supports(format, 'stepJournal') && (job?.journal !== undefined || job?.steps === undefined);
}

export function findStep(
  queue: KeyReader,
  job: StoredJob,
  name: string,
  isMessage: boolean,
): RowReads<StepRecord | undefined> {
  return (job.journal === undefined ? findInBuckets : findInJournal)(queue, job, name, isMessage);
}

/** @param own the steps and messages of its job that come before it in its transaction */
export function* checkStep(
  queue: JobReader,
  op: StepOp | SendOp,
  own: readonly (StepOp | SendOp | CallOp)[],
  format: number,
): RowReads<'job-lost' | 'job-full' | 'finished' | undefined> {
  const found = yield* op.op === 'step' ? queue.findClaimed(op) : queue.findJob(op.id);
  if (found === undefined && op.op === 'step') return 'job-lost';
  // The same transaction may enqueue the job to which it sends.
  const job = found === undefined || hasEnded(found) ? undefined : found;
  const before = job && (yield* findStep(queue, job, op.name, op.op === 'send'));
  const finishes = (other: StepOp | SendOp | CallOp): boolean =>
    other.op === 'step' && other.name === op.name && other.pending !== true;
  if (op.op === 'step' && (before?.finishedAt !== undefined || own.some(finishes))) return 'finished';
  const isDuplicate = op.op === 'send' && before !== undefined;
  const isNew =
    before === undefined &&
    !(job && (yield* findPartner(queue, job, op.name, op.op === 'send' ? 'message' : op.kind)));
  // The ends of waits add no steps, and a worker sends many of them together.
  const count = (job?.steps ?? 0) + (isNew || !usesJournal(format, job) ? own.length + Number(isNew) : 0);
  const bytes = [...own, op].reduce(
    (sum, one) => sum + measureStep(one),
    isDuplicate ? 0 : (job?.stepBytes ?? 0),
  );
  if (usesJournal(format, job))
    return count > JOB_STEPS_MAX || bytes > JOB_STEPS_BYTES_MAX ? 'job-full' : undefined;
  const rewritten = Math.max(bytes, job && !isDuplicate ? yield* measureBucket(queue, job, op.name) : 0);
  const isCostly = supports(format, 'stepJournal') && own.length * rewritten > BUCKET_LIMITS.rewrittenBytes;
  return isCostly || count > BUCKET_LIMITS.steps || bytes > BUCKET_LIMITS.bytes ? 'job-full' : undefined;
}

/** The message of a receive, or the reverse. In a journal, the two count as one step. */
function* findPartner(
  queue: KeyReader,
  job: StoredJob,
  name: string,
  kind?: StepRecord['kind'],
): RowReads<StepRecord | undefined> {
  if (job.journal === undefined || (kind !== 'message' && kind !== 'receive')) return undefined;
  const other = yield* findStep(queue, job, name, kind === 'receive');
  return other?.kind === 'message' || other?.kind === 'receive' ? other : undefined;
}

/** @param calls for the step of a call: what the job keeps of them from now on */
export function* storeStep(
  queue: Queue,
  op: StepOp & Pick<StepRecord, 'child'>,
  calls?: Calls,
): RowReads<JobOpResult> {
  const { id, name, kind = 'step', durationMs = 0, waitMs, value } = op;
  const job = yield* queue.findClaimed(op);
  // An earlier operation has completed, cancelled or deleted it.
  if (job === undefined) return { status: 'stored', id };
  const { nowMs, workingSet } = queue;
  const before = yield* findStep(queue, job, name, false);
  const startedAt = before?.startedAt ?? Math.max(0, nowMs - durationMs);
  const finishedAt = op.pending === true ? undefined : nowMs;
  const date = before ? before.until : (op.until ?? (waitMs === undefined ? undefined : nowMs + waitMs));
  const step: NewRecord = {
    ...{ name, kind, attempt: job.attempt, startedAt, finishedAt, value, child: op.child ?? before?.child },
    ...(op.holdMs !== undefined && { holdMs: op.holdMs }),
    ...(usesJournal(workingSet.format, job)
      ? yield* numberStep(queue, job, op, before)
      : { until: date && Math.min(date, DATE_MS_MAX) }),
  };
  // After a wait for room, its `runTimeoutMs` begins anew.
  const resumed = job.needsRoom === true ? { ...job, needsRoom: undefined, grantedMs: 0 } : job;
  yield* queue.save(yield* writeStep(queue, calls ? { ...resumed, calls } : resumed, step, before), {
    keepTtl: true,
  });
  const { deadline = 0, until = dateOfDeadline(deadline, workingSet), position } = step;
  const ttlMs = timeLeftMs(deadline, workingSet);
  return {
    ...{ status: 'stored', id },
    ...(until !== undefined && { until }),
    ...(ttlMs !== undefined && { ttlMs }),
    ...(position !== undefined && { position }),
  };
}

/** The fields that only a journal has. A pending step with a value has failed. */
function* numberStep(
  queue: Queue,
  job: StoredJob,
  op: StepOp,
  before: StepRecord | undefined,
): RowReads<Partial<StepRecord>> {
  const { mark, until, waitMs, value } = op;
  const own =
    until === undefined
      ? waitMs === undefined
        ? undefined
        : deadlineAfter(waitMs, queue.workingSet)
      : deadlineAt(until);
  if (mark === 'retry') return { mark, deadline: own, failedAttempts: (before?.failedAttempts ?? 0) + 1 };
  const hasOutcome = op.pending !== true || value !== undefined;
  const position = hasOutcome && mark !== 'nested' ? (job.journal?.outcomes ?? 0) : undefined;
  // A worker of an earlier release sends the message back.
  const message = value && (yield* findPartner(queue, job, op.name, op.kind))?.value;
  const isCopy = value !== undefined && message !== undefined && Buffer.compare(value, message) === 0;
  const deadline = before === undefined || before.mark === 'retry' ? own : before.deadline;
  return isCopy ? { deadline, position, mark: 'received', value: undefined } : { deadline, position, mark };
}

export function* sendMessage(
  queue: Queue,
  { id, name, value }: Pick<SendOp, 'id' | 'name' | 'value'>,
): RowReads<JobOpResult> {
  const job = yield* queue.findJob(id);
  if (job === undefined || hasEnded(job)) return { status: 'sent', id, state: 'missing' };
  if ((yield* findStep(queue, job, name, true)) !== undefined)
    return { status: 'sent', id, state: 'duplicate' };
  const { nowMs } = queue;
  const { deadline = 0 } = (yield* findPartner(queue, job, name, 'message')) ?? {};
  const mark = hasPassed(deadline, queue.workingSet) ? 'late' : undefined;
  const calls = job.calls && { ...job.calls, sent: (job.journal?.messages ?? 0) + 1 };
  const updated = yield* writeStep(
    queue,
    { ...job, calls },
    {
      name,
      kind: 'message',
      startedAt: nowMs,
      finishedAt: nowMs,
      value,
      mark,
    },
  );
  const wakes = job.state === 'delayed' && (job.wakeOn?.length === 0 || job.wakeOn?.includes(name) === true);
  yield* wakes ? queue.append(updated) : queue.save(updated, { keepTtl: true });
  return { status: 'sent', id, state: 'sent' };
}

/** Drops the failures of pending steps. Returns the job as it must be saved then. */
export function* resetSteps(
  queue: Queue,
  job: StoredJob,
  names: readonly string[] = [],
): RowReads<StoredJob> {
  let updated = job;
  for (const name of names) {
    const step = yield* findStep(queue, updated, name, false);
    if (step?.value === undefined || step.finishedAt !== undefined) continue;
    const { value, position, mark, failedAttempts, ...reset } = step;
    updated = yield* writeStep(queue, updated, job.journal ? { ...reset, mark: 'reset' } : reset, step);
  }
  return updated;
}

/** Returns the job as it must be saved then. */
export function* writeStep(
  queue: Queue,
  job: StoredJob,
  step: NewRecord,
  before?: StepRecord,
): RowReads<StoredJob> {
  if (!usesJournal(queue.workingSet.format, job)) return yield* writeToBuckets(queue, job, step);
  const isNew = (before ?? (yield* findPartner(queue, job, step.name, step.kind))) === undefined;
  const number = before?.number ?? job.journal?.records ?? 0;
  // The handler has got further, so its next suspension is at another place.
  const suspension = step.position === undefined ? job.suspension : undefined;
  const after = step.kind === 'message' ? listDueTimers(job, queue.workingSet) : undefined;
  const record = { ...step, number, after };
  const appended = yield* appendToJournal(
    queue,
    { ...job, steps: (job.steps ?? 0) + Number(isNew), suspension },
    record,
  );
  return updateTimers(appended, record, queue.workingSet);
}

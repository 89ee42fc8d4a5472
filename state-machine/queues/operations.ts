/** The operations on jobs. Their `key` is that of a queue (`layout.ts`). */

import { RUN_OPTIONS } from '../../api/job-options.js';
import { concat } from '../kv/codec/fields.js';
import { invariant } from '../kv/invariant.js';
import { NAMED_KEY } from '../kv/operations/codec.js';
import type { OperationDefinition, PreparedOp } from '../kv/operations/definition.js';
import type { OpRefusal, NamedOp } from '../kv/operations/operation.js';
import type { PlanningView } from '../kv/operations/txn-view.js';
import type { RowReads } from '../kv/row-reads.js';
import { STATE_FORMAT, supports } from '../kv/state-format.js';
import {
  chooseQueues,
  keysOfCompletion,
  planCompletion,
  openJobOps,
  convertBeforePlanning,
} from './by-format.js';
import { JOB_REF } from './checks.js';
import { callChild, toReceive } from './children/calls.js';
import { COMPLETION, JOB_ID, JOB_INPUT, MESSAGE, NEW_CALL, NEW_STEP } from './codec.js';
import type {
  CallOp,
  CancelOp,
  CompleteOp,
  EnqueueOp,
  JobOp,
  JobOpResult,
  SendOp,
  StepOp,
  JobRefusal,
  JobOutcome,
} from './command.js';
import { planEnqueue } from './enqueue.js';
import { keyIn, accessOfQueue } from './layout.js';
import type { JobOps } from './queue-batch.js';
import { Queue, measureJson, readQueue } from './queue.js';
import { INLINE_STEPS_BYTES_MAX, decodeStoredJob } from './records.js';
import { planCancel, planGrowth } from './settle.js';
import { INDEX_GROWTH_BYTES, countTailPuts, fetchNames, hasPutsLeft } from './steps/journal.js';
import { bucketKey, chooseBucket } from './steps/step-records.js';
import { checkStep, measureStep, sendMessage, storeStep, usesJournal } from './steps/steps.js';
import { TIMER_BYTES } from './steps/timers.js';

export interface JobOperation<Op extends JobOp> extends OperationDefinition<
  Op,
  OpRefusal | JobRefusal,
  JobOutcome
> {
  /** What a transaction with checks reports of it. */
  result(outcome: JobOutcome): JobOpResult;
}

const COMMON = {
  runsLast: true,
  access: ({ key }: JobOp) => accessOfQueue(key).keys,
  result({ job }: JobOutcome): JobOpResult {
    invariant(job !== undefined, 'an operation on a job has no result');
    return job;
  },
} as const;

function* report(work: RowReads<JobOpResult>): RowReads<JobOutcome> {
  const job = yield* work;
  const isFound = 'duplicate' in job ? job.duplicate : !('state' in job) || job.state !== 'missing';
  return { count: Number(isFound), entries: [], job };
}

function toPrepared(
  work: (...txn: Parameters<PreparedOp['execute']>) => RowReads<JobOpResult>,
): PreparedOp<JobOutcome> {
  return { execute: (txn) => report(work(txn)) };
}

function* enqueue(jobs: JobOps, op: EnqueueOp): RowReads<JobOpResult> {
  return { status: 'enqueued', ...(yield* jobs.enqueue(op)) };
}

function* complete(jobs: JobOps, op: CompleteOp): RowReads<JobOpResult> {
  yield* jobs.complete(op);
  return { status: 'completed', id: op.id };
}

function* cancel(queue: Queue, id: string): RowReads<JobOpResult> {
  return { status: 'cancelled', id, state: yield* queue.cancel(id) };
}

export const ENQUEUE: JobOperation<EnqueueOp> = {
  ...COMMON,
  feature: 'queues',
  options: {
    ...RUN_OPTIONS,
    dedupe: { feature: 'dedupe' },
    lifo: { feature: 'lifo' },
    rank: { feature: 'lowPriorities' },
  },
  codec: concat(NAMED_KEY, JOB_INPUT),
  plan: (op, known) => chooseQueues(known?.format).planEnqueue(op, known),
  prepare: (_view, op) => toPrepared((txn) => enqueue(openJobOps(txn), op)),
};

export const COMPLETE: JobOperation<CompleteOp> = {
  ...COMMON,
  feature: 'queues',
  codec: concat(NAMED_KEY, COMPLETION),
  keys: keysOfCompletion,
  plan: planCompletion,
  convert: convertBeforePlanning,
  *findRefusal(view, op) {
    const job = yield* view.openReader((workingSet) =>
      chooseQueues(workingSet.format).findClaimed(workingSet, op),
    );
    return job === undefined ? { status: 'job-lost', id: op.id } : undefined;
  },
  prepare: (_view, op) => toPrepared((txn) => complete(openJobOps(txn), op)),
};

type RecordOp = StepOp | SendOp | CallOp;

const isRecordOp = (op: NamedOp): op is RecordOp => op.op === 'step' || op.op === 'send' || op.op === 'call';

/** Fewer operations can't use up the puts of an entry, since a tail has 80 records at most. */
const UNCOUNTED_OPS_MAX = 256;

/** Whether the entry has enough puts, even if each job of these operations writes its next page. */
function* havePutsEnough(view: PlanningView, ops: readonly RecordOp[]): RowReads<boolean> {
  if (ops.length <= UNCOUNTED_OPS_MAX || !supports(view.workingSet.format, 'boundedWork')) return true;
  let puts = 0;
  for (const { key, id } of new Map(ops.map((op) => [keyIn(op.key, 'records', op.id), op])).values()) {
    const job = yield* readQueue(view, key).findJob(id);
    if (job !== undefined) puts += countTailPuts(job);
  }
  return hasPutsLeft(view.workingSet, puts);
}

function* checkRecord(view: PlanningView, op: RecordOp, ops: readonly NamedOp[]) {
  const [at, queue] = [ops.indexOf(op), readQueue(view, op.key)];
  const all = ops.filter(isRecordOp);
  if (all[0] === op && !(yield* havePutsEnough(view, all))) return { status: 'too-large' as const };
  const own = all.filter(({ key, id }) => key === op.key && id === op.id);
  const job = own[0] === op && own.length > 1 ? yield* queue.findJob(op.id) : undefined;
  if (job !== undefined)
    yield* fetchNames(
      queue,
      job,
      own.map(({ name }) => name),
    );
  const record = op.op === 'call' ? toReceive(op) : op;
  const status = yield* checkStep(queue, record, own.slice(0, own.indexOf(op)), view.workingSet.format);
  return status === 'finished'
    ? { status: 'check-failed' as const, failed: [at] }
    : status && { status, id: op.id };
}

const NAMED_RECORD: Omit<JobOperation<StepOp | SendOp>, 'feature' | 'codec' | 'prepare'> = {
  ...COMMON,
  keys: ({ key, id, name }, format = STATE_FORMAT) => [
    keyIn(key, 'records', id),
    ...(supports(format, 'stepJournal') ? [] : [bucketKey(key, id, chooseBucket(name))]),
  ],
  plan(op, known) {
    const { key, id, value = new Uint8Array() } = op;
    const record = keyIn(key, 'records', id);
    const isTimer = op.op === 'step' && (op.waitMs ?? op.until) !== undefined;
    const added = measureStep(op) + (isTimer ? TIMER_BYTES : 0);
    const bytes = (known?.measureValue(record) ?? Infinity) + added;
    if (bytes <= INLINE_STEPS_BYTES_MAX)
      return [{ op: 'set', key: record, value, extraBytes: bytes - value.length, isOptional: true }];
    return [
      // It may still go into the record, whose size later plans must not rely on.
      { op: 'delete', key: record, isOptional: true },
      { ...planGrowth(key, 'steps', id, added - value.length), value },
      planGrowth(key, 'steps', `index-${id}`, INDEX_GROWTH_BYTES),
    ];
  },
  convert: convertBeforePlanning,
  findRefusal: checkRecord,
};

export const STEP: JobOperation<StepOp> = {
  ...NAMED_RECORD,
  feature: 'jobRecords',
  options: { mark: { feature: 'stepJournal' }, holdMs: { feature: 'stepJournal' } },
  codec: concat(NAMED_KEY, NEW_STEP),
  prepare: (_view, op) => toPrepared(({ workingSet }) => storeStep(new Queue(workingSet, op.key), op)),
};

export const SEND: JobOperation<SendOp> = {
  ...NAMED_RECORD,
  feature: 'jobRecords',
  codec: concat(NAMED_KEY, MESSAGE),
  prepare: (_view, op) => toPrepared(({ workingSet }) => sendMessage(new Queue(workingSet, op.key), op)),
};

/** Above the size of `parent` in a record without its texts, and above that of `calls`. */
const LINK_BYTES = 96;

export const CALL: JobOperation<CallOp> = {
  ...COMMON,
  feature: 'children',
  codec: concat(NAMED_KEY, NEW_CALL),
  keys: ({ key, id, child }) => [keyIn(key, 'records', id), child.key],
  // The result of the child is copied to its parent.
  access: ({ key, child }) => [
    ...accessOfQueue(key).keys,
    ...accessOfQueue(child.key, ['write', 'read']).keys,
  ],
  plan(op, known) {
    const linkBytes = LINK_BYTES + measureJson([op.key, op.id, op.name]);
    return [...STEP.plan(toReceive(op), known), ...planEnqueue({ ...op.child, op: 'enqueue' }, known)].map(
      (one) => (one.extraBytes === undefined ? one : { ...one, extraBytes: one.extraBytes + linkBytes }),
    );
  },
  *findRefusal(view, op, ops) {
    if (![op.key, op.child.key].every(JOB_REF.key)) return { status: 'too-large' };
    const job = yield* readQueue(view, op.key).findClaimed(op);
    return usesJournal(view.workingSet.format, job)
      ? yield* checkRecord(view, op, ops)
      : { status: 'job-full', id: op.id };
  },
  prepare: (_view, op) => toPrepared(({ workingSet }) => callChild(new Queue(workingSet, op.key), op)),
};

export const CANCEL: JobOperation<CancelOp> = {
  ...COMMON,
  feature: 'jobRecords',
  codec: concat(NAMED_KEY, JOB_ID),
  keys: ({ key, id }) => [keyIn(key, 'records', id)],
  plan({ key, id }, known) {
    // A hold must not take the room that a later operation was promised.
    const record = keyIn(key, 'records', id);
    const bytes = known?.valueOf(record);
    const state = bytes && (decodeStoredJob(id, bytes)?.state ?? 'active');
    return planCancel(key, id, known?.has(record) === true && state !== 'active');
  },
  prepare: (_view, { key, id }) => toPrepared(({ workingSet }) => cancel(new Queue(workingSet, key), id)),
};

/** The operations on jobs. Their `key` is that of a queue (`queues/layout.ts`). */

import { concat } from '../codec/fields.js';
import { invariant } from '../invariant.js';
import { chooseQueues, keysOfCompletion, planCompletion, type JobOps } from '../queues/by-format.js';
import { JOB_REF } from '../queues/checks.js';
import { callChild, toReceive } from '../queues/children/calls.js';
import { COMPLETION, JOB_ID, JOB_INPUT, MESSAGE, NEW_CALL, NEW_STEP } from '../queues/codec.js';
import type {
  CallOp,
  CancelOp,
  CompleteOp,
  EnqueueOp,
  JobOp,
  JobOpResult,
  SendOp,
  StepOp,
} from '../queues/command.js';
import { planEnqueue } from '../queues/enqueue.js';
import { INDEX_GROWTH_BYTES, fetchNames } from '../queues/journal.js';
import { keyIn } from '../queues/layout.js';
import { Queue, measureJson } from '../queues/queue.js';
import { INLINE_STEPS_BYTES_MAX, decodeStoredJob } from '../queues/records.js';
import { planCancel, planGrowth } from '../queues/settle.js';
import { bucketKey, chooseBucket } from '../queues/step-records.js';
import { checkStep, measureStep, sendMessage, storeStep, usesJournal } from '../queues/steps.js';
import { TIMER_BYTES } from '../queues/timers.js';
import type { Reading } from '../reads.js';
import { STATE_FORMAT, supports } from '../state-format.js';
import { accessOfQueue } from './access.js';
import { NAMED_KEY } from './codec.js';
import type { OperationDefinition, Step } from './definition.js';
import type { KeyOp, OpOutcome } from './operation.js';
import type { PlanningView } from './txn-view.js';

const COMMON = {
  runsLast: true,
  access: ({ key }: JobOp) => accessOfQueue(key).keys,
  result({ job }: OpOutcome): JobOpResult {
    invariant(job !== undefined, 'an operation on a job has no result');
    return job;
  },
} as const;

function* report(work: Reading<JobOpResult>): Reading<OpOutcome> {
  const job = yield* work;
  const isFound = 'duplicate' in job ? job.duplicate : !('state' in job) || job.state !== 'missing';
  return { count: Number(isFound), entries: [], job };
}

function toStep(work: (...txn: Parameters<Step['execute']>) => Reading<JobOpResult>): Step {
  return { execute: (txn) => report(work(txn)) };
}

function* enqueue(jobs: JobOps, op: EnqueueOp): Reading<JobOpResult> {
  return { status: 'enqueued', ...(yield* jobs.enqueue(op)) };
}

function* complete(jobs: JobOps, op: CompleteOp): Reading<JobOpResult> {
  yield* jobs.complete(op);
  return { status: 'completed', id: op.id };
}

function* cancel(queue: Queue, id: string): Reading<JobOpResult> {
  return { status: 'cancelled', id, state: yield* queue.cancel(id) };
}

export const ENQUEUE: OperationDefinition<EnqueueOp> = {
  ...COMMON,
  options: { keepDeadMs: { feature: 'jobEnds' }, dedupe: { feature: 'dedupe' }, lifo: { feature: 'lifo' } },
  codec: concat(NAMED_KEY, JOB_INPUT),
  plan: (op, known) => chooseQueues(known?.format).planEnqueue(op, known),
  prepare: (_view, op) => toStep(({ jobs }) => enqueue(jobs, op)),
};

export const COMPLETE: OperationDefinition<CompleteOp> = {
  ...COMMON,
  codec: concat(NAMED_KEY, COMPLETION),
  keys: keysOfCompletion,
  plan: planCompletion,
  *findRefusal(view, op) {
    return (yield* view.holdsClaim(op)) ? undefined : { status: 'job-lost', id: op.id };
  },
  prepare: (_view, op) => toStep(({ jobs }) => complete(jobs, op)),
};

type RecordOp = StepOp | SendOp | CallOp;

const isRecordOp = (op: KeyOp): op is RecordOp => op.op === 'step' || op.op === 'send' || op.op === 'call';

function* checkRecord(view: PlanningView, op: RecordOp, ops: readonly KeyOp[]) {
  const [at, queue] = [ops.indexOf(op), view.readQueue(op.key)];
  const own = ops.filter(isRecordOp).filter(({ key, id }) => key === op.key && id === op.id);
  const job = own[0] === op && own.length > 1 ? yield* queue.findJob(op.id) : undefined;
  if (job !== undefined)
    yield* fetchNames(
      queue,
      job,
      own.map(({ name }) => name),
    );
  const record = op.op === 'call' ? toReceive(op) : op;
  const status = yield* checkStep(queue, record, own.slice(0, own.indexOf(op)), view.set.format);
  return status === 'finished'
    ? { status: 'check-failed' as const, failed: [at] }
    : status && { status, id: op.id };
}

const NAMED_RECORD: Omit<OperationDefinition<StepOp | SendOp>, 'codec' | 'prepare'> = {
  ...COMMON,
  keys: ({ key, id, name }, format = STATE_FORMAT) => [
    keyIn(key, 'records', id),
    ...(supports(format, 'stepJournal') ? [] : [bucketKey(key, id, chooseBucket(name))]),
  ],
  plan(op, known) {
    const { key, id, value = new Uint8Array() } = op;
    const record = keyIn(key, 'records', id);
    const isTimer = op.op === 'step' && (op.waitMs ?? op.until) !== undefined;
    const timerBytes = isTimer && supports(known?.format ?? STATE_FORMAT, 'timerOrder') ? TIMER_BYTES : 0;
    const added = measureStep(op) + timerBytes;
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
  findRefusal: checkRecord,
};

export const STEP: OperationDefinition<StepOp> = {
  ...NAMED_RECORD,
  options: { mark: { feature: 'stepJournal' }, holdMs: { feature: 'stepJournal' } },
  codec: concat(NAMED_KEY, NEW_STEP),
  prepare: (_view, op) => toStep(({ set }) => storeStep(new Queue(set, op.key), op)),
};

export const SEND: OperationDefinition<SendOp> = {
  ...NAMED_RECORD,
  codec: concat(NAMED_KEY, MESSAGE),
  prepare: (_view, op) => toStep(({ set }) => sendMessage(new Queue(set, op.key), op)),
};

/** Above the size of `parent` in a record without its texts, and above that of `calls`. */
const LINK_BYTES = 96;

export const CALL: OperationDefinition<CallOp> = {
  ...COMMON,
  options: { child: { feature: 'children' } },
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
    const job = yield* view.readQueue(op.key).findClaimed(op);
    return usesJournal(view.set.format, job)
      ? yield* checkRecord(view, op, ops)
      : { status: 'job-full', id: op.id };
  },
  prepare: (_view, op) => toStep(({ set }) => callChild(new Queue(set, op.key), op)),
};

export const CANCEL: OperationDefinition<CancelOp> = {
  ...COMMON,
  codec: concat(NAMED_KEY, JOB_ID),
  keys: ({ key, id }) => [keyIn(key, 'records', id)],
  plan({ key, id }, known) {
    // A hold must not take the room that a later operation was promised.
    const record = keyIn(key, 'records', id);
    const bytes = known?.valueOf(record);
    const state = bytes && (decodeStoredJob(id, bytes)?.state ?? 'active');
    return planCancel(key, id, known?.has(record) === true && state !== 'active');
  },
  prepare: (_view, { key, id }) => toStep(({ set }) => cancel(new Queue(set, key), id)),
};

/** `step` and `send`: the named records of a job (`step-records.ts`). */

import { DATE_MS_MAX } from '../../api/write-options.js';
import { JOB_STEPS_BYTES_MAX, JOB_STEPS_MAX } from '../../api/queues.js';
import type { Reading } from '../reads.js';
import type { JobOpResult, SendOp, StepOp } from './command.js';
import type { Queue, JobReader } from './queue.js';
import { INLINE_STEPS_BYTES_MAX, hasEnded, type StoredJob } from './records.js';
import {
  bucketKey,
  chooseBucket,
  decodeSteps,
  encodeSteps,
  hasBucket,
  type StepRecord,
} from './step-records.js';

/** Above the size of the record of a step without its name and value, and its job's growth. */
const STEP_RECORD_BYTES = 256;

export function measureStep({ name, value }: StepOp | SendOp): number {
  return STEP_RECORD_BYTES + 2 * Buffer.byteLength(name) + (value?.length ?? 0);
}

function* readBucket(queue: JobReader, job: StoredJob, bucket: number): Reading<StepRecord[]> {
  if (!hasBucket(job, bucket)) return [];
  return decodeSteps(yield* queue.read(bucketKey(queue.key, job.id, bucket), JOB_STEPS_BYTES_MAX));
}

/** A step and a message may have the same name. */
const isNamed = (name: string, isMessage: boolean) => (step: StepRecord) =>
  step.name === name && (step.kind === 'message') === isMessage;

export function* findStep(
  queue: JobReader,
  job: StoredJob,
  name: string,
  isMessage: boolean,
): Reading<StepRecord | undefined> {
  const isWanted = isNamed(name, isMessage);
  return (
    decodeSteps(job.inlineSteps).find(isWanted) ??
    (yield* readBucket(queue, job, chooseBucket(name))).find(isWanted)
  );
}

/** @param earlier the steps and messages that come before it in its transaction */
export function* checkStep(
  queue: JobReader,
  op: StepOp | SendOp,
  earlier: readonly (StepOp | SendOp)[],
): Reading<'job-lost' | 'job-full' | 'finished' | undefined> {
  const found = yield* op.op === 'step' ? queue.findClaimed(op) : queue.findJob(op.id);
  if (found === undefined && op.op === 'step') return 'job-lost';
  // The same transaction may enqueue the job to which it sends.
  const job = found === undefined || hasEnded(found) ? undefined : found;
  const before = job && (yield* findStep(queue, job, op.name, op.op === 'send'));
  const own = earlier.filter(({ key, id }) => key === op.key && id === op.id);
  const finishes = (other: StepOp | SendOp): boolean =>
    other.op === 'step' && other.name === op.name && other.pending !== true;
  if (op.op === 'step' && (before?.finishedAt !== undefined || own.some(finishes))) return 'finished';
  const isDuplicate = op.op === 'send' && before !== undefined;
  const count = (job?.steps ?? 0) + own.length + Number(before === undefined);
  const bytes = [...own, op].reduce(
    (sum, one) => sum + measureStep(one),
    isDuplicate ? 0 : (job?.stepBytes ?? 0),
  );
  return count > JOB_STEPS_MAX || bytes > JOB_STEPS_BYTES_MAX ? 'job-full' : undefined;
}

export function* storeStep(queue: Queue, op: StepOp): Reading<JobOpResult> {
  const { id, name, kind = 'step', durationMs = 0, waitMs, value } = op;
  const job = yield* queue.findClaimed(op);
  // An earlier operation has completed, cancelled or deleted it.
  if (job === undefined) return { status: 'stored', id };
  const { nowMs } = queue;
  const date = op.until ?? (waitMs === undefined ? undefined : nowMs + waitMs);
  const { startedAt, until } = (yield* findStep(queue, job, name, false)) ?? {
    startedAt: Math.max(0, nowMs - durationMs),
    until: date && Math.min(date, DATE_MS_MAX),
  };
  const finishedAt = op.pending === true ? undefined : nowMs;
  const step = { name, kind, attempt: job.attempt, startedAt, finishedAt, until, value };
  // After a wait for room, its `runTimeoutMs` begins anew.
  const resumed = job.needsRoom === true ? { ...job, needsRoom: undefined, grantedMs: 0 } : job;
  yield* queue.save(yield* writeStep(queue, resumed, step), { keepTtl: true });
  return until === undefined ? { status: 'stored', id } : { status: 'stored', id, until };
}

export function* sendMessage(queue: Queue, { id, name, value }: SendOp): Reading<JobOpResult> {
  const job = yield* queue.findJob(id);
  if (job === undefined || hasEnded(job)) return { status: 'sent', id, state: 'missing' };
  if ((yield* findStep(queue, job, name, true)) !== undefined)
    return { status: 'sent', id, state: 'duplicate' };
  const { nowMs } = queue;
  const updated = yield* writeStep(queue, job, {
    name,
    kind: 'message',
    startedAt: nowMs,
    finishedAt: nowMs,
    value,
  });
  const wakes = job.state === 'delayed' && (job.wakeOn?.length === 0 || job.wakeOn?.includes(name) === true);
  yield* wakes ? queue.append(updated) : queue.save(updated, { keepTtl: true });
  return { status: 'sent', id, state: 'sent' };
}

/** Drops the values of pending steps. Returns the job as it must be saved then. */
export function* resetSteps(queue: Queue, job: StoredJob, names: readonly string[] = []): Reading<StoredJob> {
  let updated = job;
  for (const name of names) {
    const step = yield* findStep(queue, updated, name, false);
    if (step?.value !== undefined && step.finishedAt === undefined)
      updated = yield* writeStep(queue, updated, { ...step, value: undefined });
  }
  return updated;
}

/** Returns the job as it must be saved then. A step that is in a bucket stays there. */
function* writeStep(queue: Queue, job: StoredJob, step: Omit<StepRecord, 'number'>): Reading<StoredJob> {
  const { id, steps = 0, stepBytes = 0, stepBuckets = 0 } = job;
  const bucket = chooseBucket(step.name);
  const isSame = isNamed(step.name, step.kind === 'message');
  const [inline, inBucket] = [decodeSteps(job.inlineSteps), yield* readBucket(queue, job, bucket)];
  const before = inline.find(isSame) ?? inBucket.find(isSame);
  const added = encodeSteps([{ ...step, number: before?.number ?? steps }]);
  const encodeOthers = (all: StepRecord[]): Buffer => encodeSteps(all.filter((one) => one !== before));
  const kept = (before === undefined ? job.inlineSteps : undefined) ?? encodeOthers(inline);
  const counted = {
    ...job,
    steps: steps + Number(before === undefined),
    stepBytes: Math.max(
      0,
      stepBytes + added.length - (before === undefined ? 0 : encodeSteps([before]).length),
    ),
  };
  if (kept.length + added.length <= INLINE_STEPS_BYTES_MAX && !inBucket.some(isSame))
    return { ...counted, inlineSteps: Buffer.concat([kept, added]) };
  yield* queue.put(bucketKey(queue.key, id, bucket), Buffer.concat([encodeOthers(inBucket), added]));
  return {
    ...counted,
    inlineSteps: kept.length > 0 ? kept : undefined,
    stepBuckets: stepBuckets | (1 << bucket),
  };
}

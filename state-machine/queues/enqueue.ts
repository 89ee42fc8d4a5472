/** `enqueue`: adds a job to the end of a queue, unless its id is taken. */

import { pickRunOptions } from '../../api/job-options.js';
import { JOBS_MAX } from '../../api/queues.js';
import type { EnqueuedJob, Dedupe } from '../../api/types.js';
import { timeLeftMs } from '../kv/layout/deadlines.js';
import type { PlainOp } from '../kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from '../kv/operations/plan.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import type { EnqueueOp, JobInput, EnqueueCommand, JobOutcome, EnqueueResult, JobOp } from './command.js';
import { chooseId, keyIn, replacementKey, valueKey } from './layout.js';
import { batchOf } from './queue-batch.js';
import type { Queue } from './queue.js';
import { JOB_INLINE_BYTES_MAX, encodeStoredJob, hasEnded, shapeJob, type StoredJob } from './records.js';
import { START_BYTES_MAX, encodeReplacement, isUnderWay, needsSpareKey } from './replacements.js';
import { hashToFraction } from './steps/step-records.js';

type NewJob = JobInput & Pick<StoredJob, 'parent'>;

export function toEnqueueOps({ key, jobs }: EnqueueCommand): EnqueueOp[] {
  return jobs.map((job) => ({ op: 'enqueue', key, ...job }));
}

export function toEnqueueResult({ revision }: WorkingSet, outcomes: readonly JobOutcome[]): EnqueueResult {
  const jobs = outcomes.flatMap(({ job }) => {
    if (job?.status !== 'enqueued') return [];
    const { id, duplicate, replaced } = job;
    return replaced === true ? { id, duplicate, replaced } : { id, duplicate };
  });
  return { status: 'enqueued', revision, jobs };
}

/** The keys that new jobs are likely to read and write. With `first`, queues share a count. */
export function keysOfNewJobs(ops: readonly (PlainOp | JobOp)[], revision: number, first?: number): string[] {
  const keys: string[] = [];
  const counts = new Map<string, number>();
  for (const op of ops) {
    if (op.op !== 'enqueue') continue;
    const counter = first === undefined ? op.key : '';
    const count = counts.get(counter) ?? first ?? 0;
    if (op.id === undefined) counts.set(counter, count + 1);
    else keys.push(keyIn(op.key, 'done', op.id));
    const id = op.id ?? chooseId(revision, count);
    keys.push(keyIn(op.key, 'records', id));
    if (op.value.length > JOB_INLINE_BYTES_MAX) keys.push(keyIn(op.key, 'jobs', id));
  }
  return keys;
}

export function* enqueueJob(queue: Queue, input: NewJob): RowReads<EnqueuedJob> {
  if (input.id === undefined && input.dedupe !== undefined)
    return yield* enqueueDeduped(queue, input, input.dedupe);
  const id = input.id ?? (yield* takeId(queue));
  const other = input.id === undefined ? undefined : yield* queue.findJob(id);
  const replacesLater = input.replace === true && supports(queue.format, 'replacements');
  if (replacesLater && other !== undefined && isUnderWay(other))
    return yield* addReplacement(queue, input, other);
  if (input.id !== undefined && (yield* isIdTaken(queue, id, other, input.replace === true)))
    return { id, duplicate: true };
  return yield* addJob(queue, input, id, other);
}

/** The jobs with one key share a group, so the one that follows waits for the one under way. */
function* enqueueDeduped(queue: Queue, input: JobInput, { key, keepLast }: Dedupe): RowReads<EnqueuedJob> {
  const latestId = yield* queue.findLatestId(key);
  const latest = latestId === undefined ? undefined : yield* queue.findJob(latestId);
  const isOpen = latest?.dedupeKey === key && !hasEnded(latest) && latest.state !== 'dead';
  if (isOpen && keepLast !== true) return { id: latest.id, duplicate: true };
  const other = isOpen && !isUnderWay(latest) ? latest : undefined;
  const added = yield* addJob(
    queue,
    input,
    other?.id ?? (yield* takeId(queue)),
    other && { ...other, dedupeKey: undefined },
  );
  if (other === undefined) yield* queue.put(queue.keyIn('dedupe', key), Buffer.from(added.id));
  return added;
}

/**
 * Whether a deduplicated job takes the place of the job that it replaces. Otherwise a key that
 * changes often would never reach the front of a long queue.
 */
function keepsPlace({ dedupe, delayMs, runAt }: JobInput, job: StoredJob, other: StoredJob): boolean {
  return (
    dedupe !== undefined &&
    delayMs === 0 &&
    runAt === undefined &&
    other.state === 'waiting' &&
    other.group === job.group
  );
}

/** @param other the job that has this id so far */
function* addJob(
  queue: Queue,
  input: NewJob,
  id: string,
  other: StoredJob | undefined,
): RowReads<EnqueuedJob> {
  yield* queue.create();
  let job = createJob(input, id, queue.nowMs);
  const isReplacing = other !== undefined && !hasEnded(other);
  if (isReplacing && other.state !== 'dead') {
    // The messages were sent to its id.
    const { steps, stepBytes, stepBuckets, journal, inlineSteps } = other;
    job = { ...job, steps, stepBytes, stepBuckets, journal, inlineSteps };
    yield* queue.removeParts({ ...other, stepBuckets: undefined, journal: undefined });
  } else if (other !== undefined) yield* queue.removeParts(other);
  if (job.hasValueKey === true) yield* queue.put(queue.keyIn('jobs', id), input.value);
  if (isReplacing && keepsPlace(input, job, other))
    yield* queue.save({ ...job, sequence: other.sequence, queuedAt: other.queuedAt });
  else if (input.lifo === true) yield* queue.prepend(job);
  else yield* queue.append(job, input.delayMs, input.runAt);
  return isReplacing ? { id, duplicate: false, replaced: true } : { id, duplicate: false };
}

/**
 * Overwrites any earlier replacement of the job. The value always gets its own key, so the record
 * stays small: the entry that later moves the record can't be refused for a quota.
 */
function* addReplacement(queue: Queue, input: NewJob, other: StoredJob): RowReads<EnqueuedJob> {
  const { id } = other;
  const usesSpareKey = needsSpareKey(other);
  const key = valueKey(queue.key, { id, usesSpareKey });
  const job = { ...createJob(input, id, queue.nowMs, false), usesSpareKey };
  yield* queue.put(key, input.value);
  const deadline = queue.beginDelay(input.delayMs, input.runAt);
  yield* queue.put(replacementKey(queue.key, id), encodeReplacement({ job, deadline, lifo: input.lifo }));
  if (other.hasReplacement !== true) yield* queue.save({ ...other, hasReplacement: true }, { keepTtl: true });
  return { id, duplicate: false, replaced: true };
}

/** An entry that has chosen or passed over so many ids leaps over the next. Part of the format. */
const ADJACENT_IDS_MAX = 4096;

/** Passes over ids that are in use: imported jobs have the revisions of another cluster. */
function* takeId(queue: Queue): RowReads<string> {
  const { format, revision } = queue.workingSet;
  const counter = supports(format, 'uniqueJobIds') ? batchOf(queue.workingSet).chosenIdsOf(revision) : queue;
  for (;;) {
    const id = chooseId(revision, counter.idCount);
    counter.idCount += 1;
    if (!(yield* queue.has(queue.keyIn('records', id))) && !(yield* hasOlderJob(queue, id))) return id;
    // A client may have taken any number of them, but can't foresee the stamp of the entry.
    if (counter.idCount >= ADJACENT_IDS_MAX && supports(format, 'boundedWork'))
      counter.idCount += Math.floor(hashToFraction(`${id} ${queue.workingSet.logTimeMs}`) * 2 ** 32);
  }
}

/** A waiting job of state format 6 can only be found by its value. */
function* hasOlderJob(queue: Queue, id: string): RowReads<boolean> {
  return (yield* queue.summary()).hasOlderKeys && (yield* queue.has(queue.keyIn('jobs', id)));
}

function* isIdTaken(
  queue: Queue,
  id: string,
  job: StoredJob | undefined,
  replaces: boolean,
): RowReads<boolean> {
  if (job === undefined && (yield* hasOlderJob(queue, id))) return true;
  // Or one failure would swallow every later change that is debounced under this id.
  if (job?.state === 'dead') return !replaces;
  if (job !== undefined && !hasEnded(job)) return !replaces || isUnderWay(job);
  if (replaces || job?.state === 'cancelled') return false;
  // The ids that state format 6 has kept stay in `done/` until they expire.
  const { header } = yield* queue.find(queue.keyIn(job === undefined ? 'done' : 'records', id));
  if (header === undefined) return false;
  const leftMs = timeLeftMs(header.deadlineMs, queue.workingSet) ?? Infinity;
  const { keepIdMs = 0, keepResultMs = 0 } = job ?? {};
  if (!supports(queue.workingSet.format, 'jobEnds')) return leftMs > 0 || keepIdMs > keepResultMs;
  // The deadline is that of the result, if there is one, and the id may be free long before it.
  return keepResultMs > 0 ? Math.max(0, keepResultMs - leftMs) < keepIdMs : leftMs > 0;
}

function createJob(input: NewJob, id: string, enqueuedAt: number, mayInline = true): StoredJob {
  const isInline = mayInline && input.value.length <= JOB_INLINE_BYTES_MAX;
  const { maxAttempts, backoffMs, backoffMaxMs, schedule, dueAt } = input;
  const { dedupe, traceparent } = input;
  const record = {
    id,
    state: 'waiting',
    attempt: 0,
    enqueuedAt,
    maxAttempts,
    backoffMs,
    backoffMaxMs,
    schedule,
    dueAt,
    rank: input.rank,
    dedupeKey: dedupe?.key,
    parent: input.parent,
    traceparent,
    keepIdMs: input.id === undefined ? 0 : input.keepIdMs,
    hasValueKey: isInline ? undefined : true,
  } as const;
  const job = Object.assign(shapeJob(record, isInline ? input.value : undefined), pickRunOptions(input));
  return Object.assign(job, { group: input.group ?? dedupe?.key });
}

const EMPTY = Buffer.alloc(0);
/** Above the size of a new record without its texts, in any state format. */
const NEW_RECORD_BYTES = 512;
/** A time in the year 2286. No real one has more digits. */
export const LONGEST_TIME = 10 ** 13 - 1;

/** The most that a job writes, for limits and quotas. Each counts, though jobs share these keys. */
export function planEnqueue(op: EnqueueOp, known?: KnownKeys): PlannedOp[] {
  const { key: queue, value, schedule = '', group = '', traceparent = '' } = op;
  const id = op.id ?? chooseId(known?.revision ?? Number.MAX_SAFE_INTEGER, 0);
  // A replacement may have to wait beside the old job, so it must not count on that job's space.
  const waits = op.replace === true && known?.valueOf(keyIn(queue, 'records', id)) !== undefined;
  const job = known && {
    ...createJob(op, id, LONGEST_TIME, !waits),
    queuedAt: LONGEST_TIME,
    sequence: known.revision * (op.lifo === true ? -JOBS_MAX : JOBS_MAX),
  };
  const dedupeKey = op.dedupe?.key ?? '';
  const inline = job?.value ?? EMPTY;
  const extraBytes =
    job === undefined
      ? NEW_RECORD_BYTES + 2 * Buffer.byteLength(id + schedule + group + traceparent + dedupeKey.repeat(2))
      : encodeStoredJob(job).length - inline.length;
  const record = waits
    ? { key: replacementKey(queue, id), extraBytes: extraBytes + START_BYTES_MAX }
    : { key: keyIn(queue, 'records', id), extraBytes };
  const planned: PlannedOp[] = [
    { op: 'set', key: queue },
    { op: 'set', ...record, value: inline, isOptional: true },
  ];
  if (job?.value === undefined)
    planned.push({ op: 'set', key: valueKey(queue, { id, usesSpareKey: waits }), value, isOptional: true });
  if (dedupeKey !== '')
    planned.push({
      op: 'set',
      key: keyIn(queue, 'dedupe', dedupeKey),
      value: Buffer.from(id),
      isOptional: true,
    });
  return planned;
}

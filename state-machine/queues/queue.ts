/**
 * A queue, as one command changes it. A job changes its state by a write of its record:
 *
 *     enqueue ──► waiting ──► active ──► completed
 *        │         ▲   ▲       │ │ │
 *        │         │   └───────┘ │ └───► dead, once it has no attempt left
 *        └───► delayed ◄─────────┘
 *
 * The deadline of that key is the end of a delay or of a claim (`expiry.ts`).
 */

import { JOB_ID_LENGTH_MAX } from '../../api/queues.js';
import type { JobStatus } from '../../api/types/queues.js';
import { invariant } from '../kv/invariant.js';
import { putKey, recordOf } from '../kv/keys/keys.js';
import { findRoom } from '../kv/keys/quotas.js';
import { fetchRows } from '../kv/keys/reads.js';
import {
  deadlineAfter,
  deadlineAt,
  deadlineOfTtl,
  hasPassed,
  reserveClock,
  timeLeftMs,
} from '../kv/layout/deadlines.js';
import { INLINE_BYTES_MAX } from '../kv/layout/records.js';
import type { PlanningView } from '../kv/operations/txn-view.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { encodeJson } from './checks.js';
import { noteChildEnd } from './children/links.js';
import type { ClaimRef, Failure } from './command.js';
import { noteEnd } from './ends.js';
import { chooseHoldId } from './holds.js';
import { minutesRow } from './indexes/index-rows.js';
import { loadSummary, readStoredJob } from './indexes/job-indexes.js';
import { MINUTE_MS, decodeMinutes, type QueueSummary } from './indexes/summary.js';
import { replacementKey, valueKey } from './layout.js';
import { convertJob, previewJob } from './older-formats/conversion.js';
import { batchOf } from './queue-batch.js';
import { QueueKeys, type Deadline } from './queue-keys.js';
import {
  FAILURES_BYTES_MAX,
  JOB_INLINE_BYTES_MAX,
  JOB_RECORD_BYTES_MAX,
  SEQUENCE_MAX,
  decodeFailures,
  decodeSettings,
  encodeFailures,
  encodeStoredJob,
  hasEnded,
  isValidJob,
  type StoredJob,
} from './records.js';
import { decodeReplacement, isUnderWay, listReplacementKeys } from './replacements.js';
import { hashToFraction } from './steps/step-records.js';
import { findFirstStepKeys, scheduleSweep } from './steps/stored-steps.js';

/** After so many doublings, every backoff is at its maximum. */
const DOUBLINGS_MAX = 53;
/** A backoff is shorter by up to this part, so that jobs which fail together return apart. */
const JITTER = 0.15;
/** So much of an error, a result or the like is kept even at a full quota. */
export const FIELD_BYTES_MIN = 48;

/** About the size of the report of a child, if its name and its value are short. */
export const SHORT_REPORT_BYTES = 256;

export const UNCLAIMED = { claim: undefined, grantedMs: undefined, needsRoom: undefined } as const;

export const measureJson = (value: unknown): number =>
  Buffer.byteLength(JSON.stringify(value ?? '')) - '""'.length;

/** What the planning of a transaction may know of a queue. */
export type JobReader = Pick<
  Queue,
  'key' | 'format' | 'foundSteps' | 'keyIn' | 'read' | 'fetch' | 'findJob' | 'findClaimed'
>;

export class Queue extends QueueKeys {
  /** Before state format 8: the new jobs of this command, and the ids that it has passed over. */
  idCount = 0;
  /** See `SettleCommand.isFull`. */
  isFull = false;

  summary(): RowReads<QueueSummary> {
    return loadSummary(this.workingSet, this.key);
  }

  /** Undefined if its key is missing, or holds something else. */
  *findJob(id: string): RowReads<StoredJob | undefined> {
    const { record } = yield* this.find(this.keyIn('records', id));
    if (record !== undefined) return yield* readStoredJob(this.workingSet, id, record);
    return (yield* this.summary()).hasOlderKeys ? yield* this.findOlderJob(id) : undefined;
  }

  /** Converts a job of state format 6, so that it can be changed like any other. */
  protected *findOlderJob(id: string): RowReads<StoredJob | undefined> {
    yield* convertJob(this, id);
    const { record } = yield* this.find(this.keyIn('records', id));
    return record && (yield* readStoredJob(this.workingSet, id, record));
  }

  /** The job, if the claim still holds. It does until the job has moved, even past its deadline. */
  *findClaimed({ id, claim }: ClaimRef): RowReads<StoredJob | undefined> {
    const job = yield* this.findJob(id);
    return job?.state === 'active' && job.claim === claim ? job : undefined;
  }

  *save(job: StoredJob, deadline?: Deadline): RowReads<JobStatus> {
    if (job.hasReplacement === true && !isUnderWay(job)) {
      if (yield* this.#replace(job)) return job.state;
      return yield* this.save({ ...job, hasReplacement: undefined }, deadline);
    }
    const found = yield* this.find(this.keyIn('records', job.id));
    putKey(this.workingSet, found, { value: encodeStoredJob(job), ...deadline });
    if (isValidJob(job)) batchOf(this.workingSet).jobs.set(recordOf(this.workingSet, found.row), job);
    return job.state;
  }

  /** Gives the job's id to its replacement. Returns false if that was deleted or damaged. */
  *#replace(job: StoredJob): RowReads<boolean> {
    const key = replacementKey(this.key, job.id);
    const bytes = yield* this.read(key, JOB_RECORD_BYTES_MAX);
    const next = bytes && decodeReplacement(job.id, bytes);
    if (next === undefined) return false;
    yield* this.remove(key);
    yield* this.removeParts({ ...job, hasReplacement: undefined });
    yield* next.lifo === true ? this.prepend(next.job) : this.appendAt(next.job, next.deadline);
    return true;
  }

  /** How long a field of the job's record may become, which has this value now. */
  findFieldRoom({ id }: StoredJob, present?: unknown): number {
    const room = this.isFull ? 0 : findRoom(this.workingSet, this.keyIn('records', id)).bytes;
    return Math.max(FIELD_BYTES_MIN, Math.max(0, room) + measureJson(present));
  }

  *hasRoomFor(key: string, value: Uint8Array): RowReads<boolean> {
    if (this.isFull) return false;
    const { header } = yield* this.find(key);
    const { keys, bytes } = findRoom(this.workingSet, key);
    if (header !== undefined) return value.length - header.valueBytes <= bytes;
    return keys > 0 && Buffer.byteLength(key) + value.length <= bytes;
  }

  /** Puts a job at the end of the queue: at that date, or else after that delay. */
  append(job: StoredJob, delayMs = 0, runAt?: number): RowReads<JobStatus> {
    return this.appendAt(job, this.beginDelay(delayMs, runAt));
  }

  /** Returns the deadline of the date or the delay; undefined if there is neither. */
  beginDelay(delayMs: number, runAt: number | undefined): number | undefined {
    if (runAt !== undefined) return runAt > 0 ? deadlineAt(runAt) : undefined;
    return delayMs > 0 ? deadlineAfter(delayMs, this.workingSet) : undefined;
  }

  /**
   * Puts a job at the end of the queue at that deadline, or now if there is none. A job that has a
   * place in a group keeps it.
   */
  *appendAt(job: StoredJob, deadlineMs: number | undefined): RowReads<JobStatus> {
    invariant(!hasEnded(job), 'a finished job was added to its queue');
    let sequence = job.group === undefined ? undefined : job.sequence;
    if (deadlineMs !== undefined && !hasPassed(deadlineMs, this.workingSet)) {
      // The deadline of an imported step may be on a stopwatch that this cluster has never used.
      reserveClock(deadlineMs, this.workingSet);
      const delaySequence = supports(this.workingSet.format, 'delayOrder')
        ? yield* this.#takeSequence()
        : undefined;
      return yield* this.save({ ...job, state: 'delayed', sequence, delaySequence }, { deadlineMs });
    }
    // By a new time, the index sees that the head of a group has joined the end again.
    const queuedAt = sequence !== undefined && job.queuedAt === this.nowMs ? this.nowMs + 1 : this.nowMs;
    sequence ??= yield* this.#takeSequence();
    return yield* this.save({
      ...job,
      state: 'waiting',
      sequence,
      queuedAt,
      wakeOn: undefined,
      delaySequence: undefined,
    });
  }

  *#takeSequence(): RowReads<number> {
    const summary = yield* this.summary();
    return (summary.lastSequence = Math.min(summary.lastSequence + 1, SEQUENCE_MAX));
  }

  /** Puts a job before all others of its priority, by a sequence that falls as theirs rise. */
  *prepend(job: StoredJob): RowReads<JobStatus> {
    const sequence = -(yield* this.#takeSequence());
    return yield* this.save({ ...job, state: 'waiting', sequence, queuedAt: this.nowMs });
  }

  /** Puts a job back to where it was claimed from, which is usually the front. */
  putBack(job: StoredJob): RowReads<JobStatus> {
    invariant(job.state === 'active', 'an unclaimed job was put back in its queue');
    return this.save({ ...job, ...UNCLAIMED, state: 'waiting' });
  }

  /** After a failed attempt, the job is dead or waits for its backoff. A lost one doesn't wait. */
  *fail(
    job: StoredJob,
    { error: given, stack, delayMs, isFinal }: Failure,
    isLost?: true,
  ): RowReads<JobStatus> {
    const failedAt = this.nowMs;
    const hasFailures =
      (yield* this.#addFailure({ ...job, error: given, failedAt }, stack)) || job.hasFailures;
    const error = given && cutText(given, this.findFieldRoom(job, job.error));
    // One loss says little, since a worker that dies takes all its jobs with it.
    const wasLost = supports(this.workingSet.format, 'stepJournal') ? isLost : undefined;
    const mayRiskAnother = (job.wasLost ?? job.suspect) !== true && job.attempt + 1 < job.maxAttempts;
    const suspect = wasLost && mayRiskAnother ? undefined : isLost;
    const failed = { ...job, ...UNCLAIMED, error, failedAt, suspect, wasLost, hasFailures };
    yield* this.#count('failed');
    if (isFinal === true || job.attempt >= job.maxAttempts) return yield* this.#markDead(failed);
    return yield* isLost ? this.putBack(failed) : this.append(failed, delayMs ?? this.#calculateBackoff(job));
  }

  #markDead(job: StoredJob): RowReads<JobStatus> {
    const { id, error, keepDeadMs } = job;
    noteChildEnd(this, job, 'dead', error === undefined ? undefined : Buffer.from(error));
    noteEnd(this, { id, state: 'dead', ...(error !== undefined && { error }) });
    return this.save({ ...job, state: 'dead', sequence: undefined }, this.#keepFor(keepDeadMs));
  }

  /** A plain `ttlMs` on a record would pause in an outage, as a claim's does. */
  #keepFor(ttlMs: number | undefined): Deadline {
    return { deadlineMs: ttlMs === undefined ? 0 : deadlineOfTtl(ttlMs, this.workingSet) };
  }

  /**
   * The job starts at its first attempt again, and so do its calls that have failed. Each of those
   * then adds a further report, which nothing can refuse. So at a full quota, the failures stand.
   */
  retryDead(job: StoredJob): RowReads<JobStatus> {
    if (job.calls === undefined || !this.#hasRoomForReport(job)) return this.append({ ...job, attempt: 0 });
    const calls = { ...job.calls, voidBefore: job.journal?.records ?? 0 };
    return this.append({ ...job, attempt: 0, calls });
  }

  #hasRoomForReport({ id }: StoredJob): boolean {
    if (!supports(this.workingSet.format, 'reportRoom')) return true;
    const rooms = [this.keyIn('records', id), this.keyIn('steps', id)].map((key) =>
      findRoom(this.workingSet, key),
    );
    return !this.isFull && rooms.every(({ keys, bytes }) => keys >= 0 && bytes >= SHORT_REPORT_BYTES);
  }

  /** Adds a failed attempt to those of the job. Returns false if a quota has no room for it. */
  *#addFailure(job: StoredJob, stack: string | undefined): RowReads<boolean> {
    const key = this.keyIn('failures', job.id);
    const earlier = job.hasFailures === true ? decodeFailures(yield* this.read(key, FAILURES_BYTES_MAX)) : [];
    const value = encodeFailures([...earlier, { ...job, stack }]);
    if (!(yield* this.hasRoomFor(key, value))) return false;
    yield* this.put(key, value);
    return true;
  }

  #calculateBackoff({ id, attempt, backoffMs, backoffMaxMs }: StoredJob): number {
    const fullMs = Math.min(backoffMs * 2 ** Math.min(Math.max(0, attempt - 1), DOUBLINGS_MAX), backoffMaxMs);
    return Math.ceil(fullMs * (1 - JITTER * hashToFraction(`${id} ${this.workingSet.revision}`)));
  }

  /** @param hasRoom whether this queue can keep the result */
  *complete(job: StoredJob, result: Uint8Array | undefined, hasRoom = true): RowReads<JobStatus> {
    invariant(job.state === 'active', 'an unclaimed job was completed');
    yield* this.#count('completed');
    noteChildEnd(this, job, 'completed', result);
    if (!hasRoom) return yield* this.#end({ ...job, resultDropped: true }, 'completed');
    if (result === undefined || !keepsResult(job)) return yield* this.#end(job, 'completed');
    if (result.length <= JOB_INLINE_BYTES_MAX) return yield* this.#end({ ...job, result }, 'completed');
    yield* this.put(this.keyIn('results', job.id), result);
    return yield* this.#end({ ...job, hasResultKey: true }, 'completed');
  }

  *cancel(id: string): RowReads<'cancelled' | 'missing'> {
    const job = yield* this.findJob(id);
    if (job === undefined || hasEnded(job)) return 'missing';
    const { header } = yield* this.find(this.keyIn('records', id));
    noteChildEnd(this, job, 'cancelled');
    for (const key of listReplacementKeys(this.key, job)) yield* this.remove(key);
    yield* this.#end({ ...job, hasReplacement: undefined }, 'cancelled');
    if (job.state === 'active')
      yield* this.#hold(job, timeLeftMs(header?.deadlineMs ?? 0, this.workingSet) ?? 0);
    return 'cancelled';
  }

  /** See `holds.ts`. At a full quota, it takes the room of the cancelled job. */
  *#hold(job: StoredJob, leftMs: number): RowReads {
    const { group, sequence, claim = 0 } = job;
    const { concurrency } = decodeSettings(yield* this.read(this.key, INLINE_BYTES_MAX));
    if (group === undefined && concurrency === undefined) return;
    const id = chooseHoldId({ id: job.id, claim });
    const hold: StoredJob = { ...shortenJob(job), id, state: 'cancelled', group, sequence, claim };
    if (!(yield* this.hasRoomFor(this.keyIn('records', id), encodeStoredJob(hold))))
      yield* this.keepOnlyId(job, 0);
    yield* this.save(hold, { ttlMs: Math.max(1, leftMs) });
  }

  *#end(job: StoredJob, state: 'completed' | 'cancelled'): RowReads<JobStatus> {
    invariant(!hasEnded(job), 'a job finished twice');
    noteEnd(this, { id: job.id, state });
    if (job.hasReplacement === true && (yield* this.#replace(job))) return state;
    if (keepsResult(job)) {
      const cleared = {
        ...UNCLAIMED,
        sequence: undefined,
        queuedAt: undefined,
        wakeOn: undefined,
        suspect: undefined,
      };
      yield* this.save(
        { ...job, ...cleared, state, finishedAt: this.nowMs },
        this.#keepFor(job.keepResultMs),
      );
    } else yield* this.keepOnlyId({ ...job, state, finishedAt: this.nowMs }, job.keepIdMs);
    return state;
  }

  /** Deletes all of a job that has ended, but for a short record that lasts for `ttlMs`. */
  *keepOnlyId(job: StoredJob, ttlMs: number): RowReads {
    yield* this.removeParts(job);
    yield* ttlMs > 0
      ? this.save(shortenJob(job), this.#keepFor(ttlMs))
      : this.remove(this.keyIn('records', job.id));
  }

  *removeParts(job: StoredJob): RowReads {
    const keys = yield* findPartKeys(this, job);
    if (keys.length > 1) yield* this.fetch(keys);
    yield* scheduleSweep(this, job);
    for (const key of keys) yield* this.remove(key);
    if (job.dedupeKey !== undefined && (yield* this.findLatestId(job.dedupeKey)) === job.id)
      yield* this.remove(this.keyIn('dedupe', job.dedupeKey));
  }

  *findLatestId(dedupeKey: string): RowReads<string | undefined> {
    return (yield* this.read(this.keyIn('dedupe', dedupeKey), JOB_ID_LENGTH_MAX))?.toString();
  }

  *#count(total: 'completed' | 'failed'): RowReads {
    const summary = yield* this.summary();
    const at = this.nowMs - (this.nowMs % MINUTE_MS);
    if (summary.minute !== null && summary.minute.at !== at) {
      const row = minutesRow(this.key);
      yield* fetchRows(this.workingSet, [row]);
      this.workingSet.putUnchained(row, encodeJson(decodeMinutes(summary, this.workingSet.get(row))));
    }
    const minute = summary.minute?.at === at ? summary.minute : { at, completed: 0, failed: 0 };
    summary.minute = { ...minute, [total]: minute[total] + 1 };
    summary[total] += 1;
  }
}

class UnchangedQueue extends Queue {
  protected override findOlderJob(id: string): RowReads<StoredJob | undefined> {
    return previewJob(this, id);
  }
}

export function openJobReader(workingSet: WorkingSet, key: string): JobReader {
  return new UnchangedQueue(workingSet, key);
}

/** The jobs of a queue, as they are before the transaction that is being planned. */
export function readQueue(view: PlanningView, key: string): JobReader {
  return view.openReader((workingSet) => openJobReader(workingSet, key));
}

export function keepsResult({ keepResultMs = 0 }: StoredJob): boolean {
  return keepResultMs > 0;
}

/** The short record that keeps the id of a job taken after the job has ended. */
export function shortenJob({
  id,
  state,
  attempt,
  maxAttempts,
  enqueuedAt,
  finishedAt,
}: StoredJob): StoredJob {
  return {
    id,
    state,
    attempt,
    maxAttempts,
    backoffMs: 0,
    backoffMaxMs: 0,
    keepIdMs: 0,
    enqueuedAt,
    finishedAt,
  };
}

/** The keys that are deleted together with the record of a job. */
export function* findPartKeys(queue: QueueKeys, job: StoredJob): RowReads<string[]> {
  const keys = yield* findFirstStepKeys(queue, job);
  if (job.hasValueKey === true) keys.push(valueKey(queue.key, job));
  if (job.hasResultKey === true) keys.push(queue.keyIn('results', job.id));
  if (job.hasFailures === true) keys.push(queue.keyIn('failures', job.id));
  keys.push(...listReplacementKeys(queue.key, job));
  return keys;
}

export function cutText(text: string, bytesMax: number): string {
  if (measureJson(text) <= bytesMax) return text;
  let bytesLeft = bytesMax;
  return Array.from(text)
    .filter((character) => (bytesLeft -= measureJson(character)) >= 0)
    .join('');
}

/**
 * Converts the records of state format 6, after the upgrade or an import. The leader proposes that
 * in steps. A command that needs a job earlier converts it itself. The values stay where they are,
 * and so does every key that holds no record.
 */

import { JOB_STATES } from '../../../api/queues.js';
import type { JobState } from '../../../api/types.js';
import { fetchRows, keepKey, scanHead, scanRows } from '../../kv/keys/reads.js';
import { dateOfDeadline, timeLeftMs } from '../../kv/layout/deadlines.js';
import type { RowReads } from '../../kv/row-reads.js';
import type { Row } from '../../kv/rows.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { encodeJson } from '../checks.js';
import { summaryRow } from '../indexes/index-rows.js';
import { conversionRow, queueOfRow, queueRows } from '../indexes/indexes.js';
import { loadSummary, readStoredJob } from '../indexes/job-indexes.js';
import { folderPrefix } from '../layout.js';
import { batchOf } from '../queue-batch.js';
import type { QueueKeys } from '../queue-keys.js';
import { SEQUENCE_MAX, encodeStoredJob, type StoredJob } from '../records.js';
import { JOB_RECORD_BYTES_MAX, decodeJob, keepKnownFields, type JobRecord } from './records.js';

/** The keys that one step takes from each folder. Part of the format. */
const STEP_KEYS = 250;
/** Above the number of jobs that one entry has placed. */
const SLOTS_MAX = 4096;

/** For each folder, the last row that a step has looked at. */
type Progress = Partial<Record<JobState, Row>>;

/** At the upgrade, every queue gets a summary, and is marked for conversion. */
export function* beginConversion(workingSet: WorkingSet): RowReads {
  const queues: string[] = [];
  yield* scanRows(queueRows(''), (row) => queues.push(queueOfRow(row)) > 0);
  for (const queue of queues) {
    workingSet.addFetched(summaryRow(queue), undefined);
    (yield* loadSummary(workingSet, queue)).hasKey = true;
    batchOf(workingSet).changes.push({ queue, kind: 'older', name: '', before: undefined, after: undefined });
  }
}

/** One step, of at least `keysMin` keys. It scans keys, so its command must run alone. */
export function* convertNextJobs(queue: QueueKeys, keysMin = 0): RowReads<number> {
  const { workingSet } = queue;
  const marker = conversionRow(queue.key);
  yield* fetchRows(workingSet, [marker]);
  const stored = workingSet.get(marker);
  if (stored === undefined) return 0;
  const progress = JSON.parse(stored.toString()) as Progress;
  let [count, hasMore] = [0, false];
  for (const state of JOB_STATES) {
    const { gte, lt } = workingSet.order.prefixRows(folderPrefix(queue.key, state));
    const { entries, more } = yield* scanHead(
      workingSet,
      { gte: `${progress[state] ?? gte}\0`, lt },
      Math.max(STEP_KEYS, keysMin + 1),
    );
    for (const [row, record] of entries) {
      keepKey(workingSet, row, record);
      progress[state] = row;
    }
    const keys = entries.map(([row]) => workingSet.order.keyOfRow(row));
    yield* queue.fetch(keys);
    const targets: string[] = [];
    for (const key of keys) {
      const job = yield* readOlderJob(queue, key);
      if (job !== undefined) targets.push(queue.keyIn('records', job.id));
    }
    yield* queue.fetch(targets);
    for (const key of keys) if (yield* convertKey(queue, state, key)) count += 1;
    hasMore ||= more;
  }
  workingSet.putUnchained(marker, hasMore ? encodeJson(progress) : undefined);
  (yield* loadSummary(workingSet, queue.key)).hasOlderKeys = hasMore;
  return count;
}

/** A waiting job can't be found by its id. */
const STATES_BY_ID = ['active', 'delayed', 'dead'] as const;

export function* convertJob(queue: QueueKeys, id: string): RowReads {
  yield* queue.fetch(STATES_BY_ID.map((state) => queue.keyIn(state, id)));
  for (const state of STATES_BY_ID) yield* convertKey(queue, state, queue.keyIn(state, id));
}

/** The job that `convertJob` would store. */
export function* previewJob(queue: QueueKeys, id: string): RowReads<StoredJob | undefined> {
  for (const state of STATES_BY_ID) {
    const job = yield* readOlderJob(queue, queue.keyIn(state, id));
    if (job?.id === id) return convertRecord(job, state);
  }
  return undefined;
}

function convertRecord(job: JobRecord, state: JobState): StoredJob {
  return { ...keepKnownFields(job), state, sequence: toSequence(job.position), hasValueKey: true };
}

function* readOlderJob(queue: QueueKeys, key: string): RowReads<ReturnType<typeof decodeJob>> {
  const value = yield* queue.read(key, JOB_RECORD_BYTES_MAX);
  return value && decodeJob(value);
}

/** Returns whether the key has become a job. A second record of a job is dropped. */
export function* convertKey(queue: QueueKeys, state: JobState, key: string): RowReads<boolean> {
  const job = yield* readOlderJob(queue, key);
  if (job === undefined || (state !== 'waiting' && key !== queue.keyIn(state, job.id))) return false;
  const deadlineMs = (yield* queue.find(key)).header?.deadlineMs ?? 0;
  yield* queue.remove(key);
  const target = yield* queue.find(queue.keyIn('records', job.id));
  const other = target.record && (yield* readStoredJob(queue.workingSet, job.id, target.record));
  // If the id already belongs to a job, drop this record. If the id is only kept after its job has
  // ended, this job replaces it, as in an import.
  if (other !== undefined && (other.hasValueKey === true || other.value !== undefined)) {
    if (other.hasValueKey !== true && other.hasReplacement !== true)
      yield* queue.remove(queue.keyIn('jobs', job.id));
    return false;
  }
  const ttlMs = timeLeftMs(deadlineMs, queue.workingSet);
  const expiresAt =
    dateOfDeadline(deadlineMs) ?? (state === 'delayed' ? queue.nowMs + (ttlMs ?? 0) : undefined);
  const record = convertRecord(job, state);
  yield* queue.put(target.key, encodeStoredJob(record), { ttlMs, expiresAt });
  return true;
}

/** In the order of the positions, and before every job that has joined since. */
function toSequence(position = ''): number {
  const [revision = 0, number = 0] = position.split('-').map(Number);
  return Math.min(0, revision * SLOTS_MAX + Math.min(number, SLOTS_MAX - 1) - SEQUENCE_MAX);
}

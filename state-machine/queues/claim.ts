/** `claim`: makes the first ready jobs active, and returns them. */

import { CLAIM_BYTES_MAX, JOBS_MAX } from '../../api/queues.js';
import { asBuffer } from '../kv/codec/cursor.js';
import { invariant } from '../kv/invariant.js';
import { scanCurrent } from '../kv/keys/reads.js';
import type { RowReads } from '../kv/row-reads.js';
import { supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import type { ClaimCommand, ClaimResult } from './command.js';
import { decodeListed, readyRows, summaryRow } from './indexes/index-rows.js';
import { updateJobIndexes } from './indexes/job-indexes.js';
import {
  addStarts,
  countJobs,
  decodeSummary,
  findCapacity,
  findUnpurged,
  type QueueSummary,
} from './indexes/summary.js';
import { valueKey } from './layout.js';
import { convertNextJobs } from './older-formats/conversion.js';
import { batchOf } from './queue-batch.js';
import { Queue, measureJson } from './queue.js';
import { encodeJob, type StoredJob } from './records.js';
import { EMPTY_JOURNAL } from './steps/journal.js';
import { stepKeys, countStepKeys } from './steps/step-records.js';
import { usesJournal } from './steps/steps.js';
import { findStepKeys } from './steps/stored-steps.js';

const NO_RECORD = Buffer.alloc(0);
const INCOMPLETE = 'the value or a step of this job was missing when its turn came';

/** A claim takes no further job once their journals have so many keys. Part of the format. */
const CLAIM_STEP_KEYS_MAX = 4096;

type ClaimedJob = ClaimResult['jobs'][number];

export function* applyClaim(workingSet: WorkingSet, command: ClaimCommand): RowReads<ClaimResult> {
  const queue = new Queue(workingSet, command.key);
  // Waiting jobs of state format 6 come before all others.
  if ((yield* queue.summary()).hasOlderKeys) yield* convertNextJobs(queue, command.limit);
  // A client that knows nothing of suspects would run them with its next jobs anyway.
  const isolates = command.worker !== undefined || command.busy === true;
  const jobs: ClaimedJob[] = [];
  let bytes = 0;
  for (const job of yield* findClaimable(queue, command)) {
    const runsAlone = isolates && job.suspect === true;
    if (runsAlone && (jobs.length > 0 || command.busy === true)) break;
    const valueBytes = yield* measureWhole(queue, job);
    bytes += valueBytes ?? 0;
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    // An import may have yet to bring the rest of it.
    if (valueBytes === undefined) yield* queue.fail(job, { error: INCOMPLETE, isFinal: true });
    else jobs.push(yield* readClaimed(queue, yield* start(queue, job, command)));
    if (runsAlone) break;
  }
  invariant(jobs.length <= command.limit, 'a claim returned more jobs than it asked for');
  addStarts(yield* queue.summary(), workingSet.logTimeMs, jobs.length);
  return { status: 'claimed', revision: workingSet.revision, more: (yield* countClaimable(queue)) > 0, jobs };
}

/**
 * Whether it can share a batch with other entries, such as the result of the last job. The scans
 * for jobs of state format 6 would miss the changes of that batch.
 */
export function mayClaimShare(workingSet: WorkingSet, { key }: ClaimCommand): boolean {
  if (!supports(workingSet.format, 'jobRecords')) return false;
  return !(batchOf(workingSet).summaries.get(key) ?? decodeSummary(workingSet.get(summaryRow(key))))
    .hasOlderKeys;
}

function* countClaimable(queue: Queue): RowReads<number> {
  const { workingSet, key } = queue;
  if (batchOf(workingSet).changes.length > 0) yield* updateJobIndexes(workingSet);
  const summary = yield* queue.summary();
  return findCapacity(
    { ...summary, counts: countJobs(summary, key, workingSet.pendingDeletes) },
    workingSet.logTimeMs,
  ).count;
}

/**
 * The first jobs that the limits of the queue allow, with their keys fetched. A claim looks behind
 * up to `JOBS_MAX` suspects, which keep their places.
 */
function* findClaimable(queue: Queue, { limit, busy, passSuspects }: ClaimCommand): RowReads<StoredJob[]> {
  const count = Math.min(limit, yield* countClaimable(queue));
  if (count === 0) return [];
  const passes = busy === true && passSuspects === true;
  let jobs: StoredJob[];
  for (let ahead = 0; ; ahead = Math.min(4 * ahead + count, JOBS_MAX)) {
    const ready = yield* findReadyJobs(queue, count + ahead);
    jobs = passes ? ready.filter(({ suspect }) => suspect !== true).slice(0, count) : ready;
    if (jobs.length === count || ready.length < count + ahead || ahead === JOBS_MAX) break;
  }
  const keys = jobs.flatMap((job) => (job.value === undefined ? valueKey(queue.key, job) : []));
  const keysMax = supports(queue.workingSet.format, 'boundedWork') ? CLAIM_STEP_KEYS_MAX : Infinity;
  let taken = 0;
  let named = 0;
  for (const job of jobs) {
    named += countStepKeys(job);
    if (taken > 0 && named > keysMax) break;
    keys.push(...(yield* findStepKeys(queue, job)));
    taken += 1;
  }
  yield* queue.fetch(keys);
  return jobs.slice(0, taken);
}

function* findReadyJobs(queue: Queue, count: number): RowReads<StoredJob[]> {
  const { pendingDeletes } = queue.workingSet;
  const summary = yield* queue.summary();
  // The jobs of a queue that was deleted and filled again come after those that await their purge.
  const after = findUnpurged(summary, queue.key, pendingDeletes)?.lastSequence;
  const jobs = yield* readJobs(queue, yield* scanReady(queue, summary, count, after));
  if (jobs.length > 0 || pendingDeletes.length === 0) return jobs;
  // Imported jobs may be anywhere among them. Reading a deleted job purges it.
  return (yield* readJobs(queue, yield* scanReady(queue, summary, JOBS_MAX))).slice(0, count);
}

/** Each level has a scan of its own, which can skip the deleted rows at its start. */
function* scanReady(
  { workingSet, key }: Queue,
  summary: QueueSummary,
  limit: number,
  after?: number,
): RowReads<string[]> {
  const ids: string[] = [];
  for (const [level, count] of summary.ready) {
    const rows = readyRows(key, summary, level, after);
    const wanted = Math.min(count, limit - ids.length);
    for (const [, record] of yield* scanCurrent(workingSet, rows, wanted, true, true))
      ids.push(decodeListed(record).id);
    if (ids.length === limit) break;
  }
  return ids;
}

function* readJobs(queue: Queue, ids: readonly string[]): RowReads<StoredJob[]> {
  yield* queue.fetch(ids.map((id) => queue.keyIn('records', id)));
  const jobs: StoredJob[] = [];
  for (const id of ids) {
    const job = yield* queue.findJob(id);
    if (job?.state === 'waiting') jobs.push(job);
  }
  return jobs;
}

/** Undefined if the value is missing, or a step, which would then run a second time. */
function* measureWhole(queue: Queue, job: StoredJob): RowReads<number | undefined> {
  for (const key of stepKeys(queue.key, job)) if (!(yield* queue.has(key))) return undefined;
  return yield* measureValue(queue, job);
}

function* measureValue(queue: Queue, job: StoredJob): RowReads<number | undefined> {
  return job.value?.length ?? (yield* queue.find(valueKey(queue.key, job))).header?.valueBytes;
}

function* start(queue: Queue, job: StoredJob, { ttlMs, worker }: ClaimCommand): RowReads<StoredJob> {
  invariant(job.state === 'waiting', 'a job was claimed although it was not waiting');
  const active: StoredJob = {
    ...job,
    state: 'active',
    attempt: Math.min(job.attempt + 1, Number.MAX_SAFE_INTEGER),
    claim: queue.workingSet.revision,
    // Only a job that is still suspended may be woken.
    suspension: job.suspension && { ...job.suspension, claim: 0, deadline: undefined },
    grantedMs: job.runTimeoutMs === undefined ? undefined : ttlMs,
    startedAt: queue.nowMs,
    worker: measureJson(worker) <= queue.findFieldRoom(job, job.worker) ? worker : undefined,
  };
  yield* queue.save(active, { ttlMs });
  return active;
}

function* readClaimed(queue: Queue, job: StoredJob): RowReads<ClaimedJob> {
  const value = job.value ?? (yield* queue.valueOf(yield* queue.find(valueKey(queue.key, job))));
  const journal = usesJournal(queue.workingSet.format, job) ? (job.journal ?? EMPTY_JOURNAL) : undefined;
  const record = encodeJob({ ...job, journal });
  batchOf(queue.workingSet).claimedIds.set(record, job.id);
  return { record, value: asBuffer(value) };
}

/**
 * What a session keeps of a claim: no records, and the ids in place of the values. No quota counts
 * a session, so it must not hold copies of jobs.
 */
export function condenseClaim(workingSet: WorkingSet, result: ClaimResult): ClaimResult {
  if (!supports(workingSet.format, 'condensedClaims')) return result;
  const jobs = result.jobs.map(({ record }) => ({
    record: NO_RECORD,
    value: Buffer.from(batchOf(workingSet).claimedIds.get(record) ?? ''),
  }));
  return { ...result, jobs };
}

/** Reads the jobs of a condensed claim again. Those whose claims have ended are left out. */
export function* restoreClaim(
  workingSet: WorkingSet,
  { key }: ClaimCommand,
  kept: ClaimResult,
): RowReads<ClaimResult> {
  if (kept.jobs[0]?.record.length !== 0) return kept;
  const queue = new Queue(workingSet, key);
  const ids = kept.jobs.map(({ value }) => value.toString());
  yield* queue.fetch(ids.map((id) => queue.keyIn('records', id)));
  const jobs: ClaimedJob[] = [];
  // The claim has checked the journals, which may have grown to any length since.
  const measure = supports(workingSet.format, 'boundedWork') ? measureValue : measureWhole;
  let bytes = 0;
  for (const id of ids) {
    const job = yield* queue.findClaimed({ id, claim: kept.revision });
    const valueBytes = job && (yield* measure(queue, job));
    if (job === undefined || valueBytes === undefined) continue;
    // Somebody may have replaced the values by longer ones.
    bytes += valueBytes;
    if (jobs.length > 0 && bytes > CLAIM_BYTES_MAX) break;
    jobs.push(yield* readClaimed(queue, job));
  }
  return { ...kept, jobs };
}

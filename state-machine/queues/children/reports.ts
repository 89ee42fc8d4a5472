/** The end of a child is reported to its parent as a message with the name of the call. */

import { CHILD_WAKE_MS, JOB_STEPS_BYTES_MAX } from '../../../api/queues.js';
import { findRoom } from '../../kv/keys/quotas.js';
import { deadlineAfter, timeLeftMs } from '../../kv/layout/deadlines.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import { batchOf, type ChildReport } from '../queue-batch.js';
import { FIELD_BYTES_MIN, Queue, cutText } from '../queue.js';
import { INLINE_STEPS_BYTES_MAX, type Parent, type StoredJob } from '../records.js';
import { INDEX_GROWTH_BYTES, fetchNames, hasPutsLeft } from '../steps/journal.js';
import { isVoid, type StepRecord } from '../steps/step-records.js';
import { findStep, measureStep, writeStep } from '../steps/steps.js';
import { encodeParent, isSameJob, putTask, toParent } from './links.js';

/** The parent, unless it has ended, or another job has its id. */
export function* findParent(queue: Queue, { id, since }: Parent): RowReads<StoredJob | undefined> {
  const job = yield* queue.findJob(id);
  return job?.journal !== undefined && toParent(queue.key, job)?.since === since ? job : undefined;
}

export function* findReport(queue: Queue, job: StoredJob, name: string): RowReads<StepRecord | undefined> {
  const message = yield* findStep(queue, job, name, true);
  return message?.end === undefined || isVoid(message, job) ? undefined : message;
}

export function* reportChildEnds(workingSet: WorkingSet): RowReads {
  const byParent = new Map<string, [ChildReport, ...ChildReport[]]>();
  for (const report of batchOf(workingSet).childEnds.splice(0)) {
    const name = encodeParent(report.parent);
    if (byParent.get(name)?.push(report) === undefined) byParent.set(name, [report]);
  }
  for (const reports of byParent.values())
    if (hasPutsLeft(workingSet)) yield* tellParent(workingSet, reports[0].parent, reports);
    else
      for (const { value, ...report } of reports)
        putTask(workingSet, {
          ...report,
          task: 'tell',
          value: value && Buffer.from(value).toString('base64'),
        });
}

/** Returns the job as it must be saved then, or undefined if the report does not count. */
function* addReport(queue: Queue, job: StoredJob, report: ChildReport): RowReads<StoredJob | undefined> {
  const { name } = report.parent;
  if (!isSameJob((yield* findStep(queue, job, name, false))?.child, report.child)) return undefined;
  const { end, value } = fitReport(queue, job, report);
  // Only the result of a child that was retried may follow a report.
  const earlier = yield* findReport(queue, job, name);
  if (earlier !== undefined && (earlier.end === 'completed' || end !== 'completed')) return undefined;
  const { nowMs } = queue;
  return yield* writeStep(queue, job, {
    name,
    kind: 'message',
    startedAt: nowMs,
    finishedAt: nowMs,
    end,
    value,
  });
}

function* tellParent(workingSet: WorkingSet, parent: Parent, reports: readonly ChildReport[]): RowReads {
  const queue = new Queue(workingSet, parent.key);
  const job = yield* findParent(queue, parent);
  if (job === undefined) return;
  yield* fetchNames(
    queue,
    job,
    reports.map((report) => report.parent.name),
  );
  let [updated, wakeMs] = [job, Infinity];
  for (const report of reports) {
    const next = yield* addReport(queue, updated, report);
    if (next !== undefined)
      [updated, wakeMs] = [next, Math.min(wakeMs, calculateWake(next, report.parent.name))];
  }
  if (updated === job) return;
  batchOf(workingSet).reportKeys.add(queue.keyIn('records', job.id)).add(queue.keyIn('steps', job.id));
  const { header } = yield* queue.find(queue.keyIn('records', job.id));
  const isSooner = wakeMs < (timeLeftMs(header?.deadlineMs ?? 0, queue.workingSet) ?? Infinity);
  if (wakeMs === 0) yield* queue.append(updated);
  else if (isSooner) yield* queue.appendAt(updated, deadlineAfter(wakeMs, queue.workingSet));
  else yield* queue.save(updated, { keepTtl: true });
}

/** Without room, a result is dropped and an error is cut. */
function fitReport(queue: Queue, job: StoredJob, report: ChildReport): Pick<ChildReport, 'end' | 'value'> {
  if (hasRoom(queue, job, report)) return report;
  if (report.end === 'completed') return { end: 'dropped', value: undefined };
  if (report.value === undefined || !supports(queue.workingSet.format, 'reportRoom')) return report;
  return {
    end: report.end,
    value: Buffer.from(cutText(Buffer.from(report.value).toString(), FIELD_BYTES_MIN)),
  };
}

/** A short report is written in any case, or the parent would wait for ever. */
function hasRoom(queue: Queue, job: StoredJob, { parent: { name }, value, isFull }: ChildReport): boolean {
  if (value === undefined || value.length <= FIELD_BYTES_MIN) return true;
  // With the tail, which the quotas have not seen if earlier reports have added to it.
  const bytes = measureStep({ name, value }) + (job.inlineSteps?.length ?? 0);
  if (isFull || (job.stepBytes ?? 0) + bytes > JOB_STEPS_BYTES_MAX) return false;
  if (bytes <= INLINE_STEPS_BYTES_MAX)
    return bytes <= findRoom(queue.workingSet, queue.keyIn('records', job.id)).bytes;
  const room = findRoom(queue.workingSet, queue.keyIn('steps', job.id));
  return room.keys >= 2 && room.bytes >= bytes + INDEX_GROWTH_BYTES;
}

function calculateWake(job: StoredJob, name: string): number {
  if (job.state !== 'delayed' || job.wakeOn === undefined) return Infinity;
  if (job.wakeOn.length > 0) return job.wakeOn.includes(name) ? 0 : Infinity;
  return calculateGathering(job);
}

/**
 * For how long a job that awaits many children gathers their reports. Each run reads the whole
 * journal, so a run for each of n children would cost n². The last report wakes it at once.
 */
export function calculateGathering({ journal, suspension }: StoredJob): number {
  if (journal === undefined || journal.messages >= (suspension?.wakeAt ?? 0)) return 0;
  return journal.records * CHILD_WAKE_MS;
}

/** Chooses between the queues of this folder and those of state format 6, which are frozen. */

import { endsKey } from '../../api/queues.js';
import { keyRow } from '../kv/key-order.js';
import { fetchKeys } from '../kv/keys/reads.js';
import type { PlainOp } from '../kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from '../kv/operations/plan.js';
import type { RowReads } from '../kv/row-reads.js';
import { STATE_FORMAT, supports } from '../kv/state-format.js';
import type { WorkingSet } from '../kv/working-set.js';
import { applyClaim } from './claim.js';
import type { CompleteOp, JobOp } from './command.js';
import { enqueueJob, keysOfNewJobs, planEnqueue } from './enqueue.js';
import { moveJobsFirst } from './expiry.js';
import { summaryRow } from './indexes/index-rows.js';
import { keyIn } from './layout.js';
import { applyClaim as applyOlderClaim } from './older-formats/claim.js';
import { removeExpiredKeys as removeOlderKeys } from './older-formats/expiry.js';
import { Queues } from './older-formats/queue.js';
import { batchOf, type JobOps } from './queue-batch.js';
import { Queue, openJobReader } from './queue.js';
import { applySettle, keysOfAction, planGrowth, planRemoval } from './settle.js';
import * as olderEnqueue from './older-formats/enqueue.js';
import * as olderSettle from './older-formats/settle.js';

interface ClaimedJobs<Job> {
  findClaimed(op: CompleteOp): RowReads<Job | undefined>;
  complete(job: Job, result: Uint8Array | undefined): RowReads<unknown>;
}

function* completeClaimed<Job>(queue: ClaimedJobs<Job>, op: CompleteOp): RowReads {
  const job = yield* queue.findClaimed(op);
  if (job !== undefined) yield* queue.complete(job, op.result);
}

const CURRENT = {
  applyClaim,
  applySettle,
  moveJobsFirst,
  keysOfAction,
  keysOfNewJobs,
  /** What every change of a job reads besides the keys of that job. */
  rowsOfQueue: (queue: string) => [summaryRow(queue), keyRow(endsKey(queue))],
  planEnqueue,
  findClaimed: (workingSet: WorkingSet, op: CompleteOp): RowReads<object | undefined> =>
    openJobReader(workingSet, op.key).findClaimed(op),
  begin(workingSet: WorkingSet): JobOps {
    const queues = new Map<string, Queue>();
    return {
      enqueue(op) {
        const queue = queues.get(op.key) ?? new Queue(workingSet, op.key);
        queues.set(op.key, queue);
        return enqueueJob(queue, op);
      },
      complete: (op) => completeClaimed(new Queue(workingSet, op.key), op),
    };
  },
};

const OLDER: typeof CURRENT = {
  applyClaim: applyOlderClaim,
  applySettle: olderSettle.applySettle,
  *moveJobsFirst(workingSet, keys) {
    return { count: yield* removeOlderKeys(workingSet, keys), others: [] };
  },
  keysOfAction: olderSettle.keysOfAction,
  keysOfNewJobs: olderEnqueue.keysOfNewJobs,
  rowsOfQueue: () => [],
  planEnqueue: olderEnqueue.planEnqueue,
  findClaimed: (workingSet, op) => new Queues(workingSet).get(op.key).findClaimed(op),
  begin(workingSet) {
    const queues = new Queues(workingSet);
    return {
      enqueue: (op) => olderEnqueue.enqueueJob(queues.get(op.key), op),
      complete: (op) => completeClaimed(queues.get(op.key), op),
    };
  },
};

export function chooseQueues(format = STATE_FORMAT): typeof CURRENT {
  return supports(format, 'jobRecords') ? CURRENT : OLDER;
}

/** State format 7 converts the job of such an operation first, even if it is then refused. */
export function* convertBeforePlanning(
  workingSet: WorkingSet,
  op: { readonly key: string; readonly id: string },
): RowReads {
  if (!supports(workingSet.format, 'jobRecords') || supports(workingSet.format, 'lateConversion')) return;
  yield* new Queue(workingSet, op.key).findJob(op.id);
}

/** @param txn tells one transaction from the others of its batch */
export function openJobOps(txn: { readonly workingSet: WorkingSet }): JobOps {
  const { jobOps } = batchOf(txn.workingSet);
  const ops = jobOps.get(txn) ?? chooseQueues(txn.workingSet.format).begin(txn.workingSet);
  jobOps.set(txn, ops);
  return ops;
}

export function fetchNewJobs(workingSet: WorkingSet, ops: readonly (PlainOp | JobOp)[]): RowReads {
  const first = supports(workingSet.format, 'uniqueJobIds')
    ? batchOf(workingSet).chosenIdsOf(workingSet.revision).idCount
    : undefined;
  return fetchKeys(
    workingSet,
    chooseQueues(workingSet.format)
      .keysOfNewJobs(ops, workingSet.revision, first)
      .map(workingSet.order.keyRow),
  );
}

/** The keys that a completion reads. Without a format, all that it may free in any format. */
export function keysOfCompletion({ key, id, claim }: CompleteOp, format?: number): string[] {
  if (format !== undefined) return chooseQueues(format).keysOfAction(key, { action: 'complete', id, claim });
  return [keyIn(key, 'records', id), keyIn(key, 'failures', id), ...olderSettle.keysOfCompletion(key, id)];
}

export function planCompletion(op: CompleteOp, known: KnownKeys | undefined): PlannedOp[] {
  const { key, id, result } = op;
  const freed =
    chooseQueues(known?.format) === OLDER
      ? olderSettle.planCompletion(op, known)
      : (planRemoval(key, id, known) ?? []);
  return result === undefined ? freed : [...freed, { ...planGrowth(key, 'results', id, 0), value: result }];
}

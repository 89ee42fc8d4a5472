/** Chooses between the queues of this folder and those of state format 6, which are frozen. */

import { endsKey } from '../../api/queues.js';
import { keyRow } from '../kv/key-order.js';
import { fetchKeys } from '../kv/keys/reads.js';
import type { PlainOp } from '../kv/operations/operation.js';
import type { KnownKeys, PlannedOp } from '../kv/operations/plan.js';
import type { Reading } from '../kv/reading.js';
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
  findClaimed(op: CompleteOp): Reading<Job | undefined>;
  complete(job: Job, result: Uint8Array | undefined): Reading<unknown>;
}

function* completeClaimed<Job>(queue: ClaimedJobs<Job>, op: CompleteOp): Reading {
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
  findClaimed: (set: WorkingSet, op: CompleteOp): Reading<object | undefined> =>
    openJobReader(set, op.key).findClaimed(op),
  begin(set: WorkingSet): JobOps {
    const queues = new Map<string, Queue>();
    return {
      enqueue(op) {
        const queue = queues.get(op.key) ?? new Queue(set, op.key);
        queues.set(op.key, queue);
        return enqueueJob(queue, op);
      },
      complete: (op) => completeClaimed(new Queue(set, op.key), op),
    };
  },
};

const OLDER: typeof CURRENT = {
  applyClaim: applyOlderClaim,
  applySettle: olderSettle.applySettle,
  *moveJobsFirst(set, keys) {
    return { count: yield* removeOlderKeys(set, keys), others: [] };
  },
  keysOfAction: olderSettle.keysOfAction,
  keysOfNewJobs: olderEnqueue.keysOfNewJobs,
  rowsOfQueue: () => [],
  planEnqueue: olderEnqueue.planEnqueue,
  findClaimed: (set, op) => new Queues(set).get(op.key).findClaimed(op),
  begin(set) {
    const queues = new Queues(set);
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
  set: WorkingSet,
  op: { readonly key: string; readonly id: string },
): Reading {
  if (!supports(set.format, 'jobRecords') || supports(set.format, 'lateConversion')) return;
  yield* new Queue(set, op.key).findJob(op.id);
}

/** @param txn tells one transaction from the others of its batch */
export function openJobOps(txn: { readonly set: WorkingSet }): JobOps {
  const { jobOps } = batchOf(txn.set);
  const ops = jobOps.get(txn) ?? chooseQueues(txn.set.format).begin(txn.set);
  jobOps.set(txn, ops);
  return ops;
}

export function fetchNewJobs(set: WorkingSet, ops: readonly (PlainOp | JobOp)[]): Reading {
  const first = supports(set.format, 'uniqueJobIds')
    ? batchOf(set).chosenIdsOf(set.revision).idCount
    : undefined;
  return fetchKeys(
    set,
    chooseQueues(set.format).keysOfNewJobs(ops, set.revision, first).map(set.order.keyRow),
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

/** Chooses between the queues of this folder and those of state format 6, which are frozen. */

import { endsKey } from '../../api/queues.js';
import type { EnqueuedJob } from '../../api/types.js';
import { keyRow } from '../key-order.js';
import { applyClaim as applyOlderClaim } from '../older-formats/queues/claim.js';
import * as olderEnqueue from '../older-formats/queues/enqueue.js';
import { removeExpiredKeys as removeOlderKeys } from '../older-formats/queues/expiry.js';
import { Queues } from '../older-formats/queues/queue.js';
import * as olderSettle from '../older-formats/queues/settle.js';
import type { KeyOp } from '../operations/operation.js';
import type { KnownKeys, PlannedOp } from '../operations/plan.js';
import { fetchKeys, type Reading } from '../reads.js';
import { STATE_FORMAT, supports } from '../state-format.js';
import type { WorkingSet } from '../working-set.js';
import { applyClaim } from './claim.js';
import type { CompleteOp, EnqueueOp } from './command.js';
import { enqueueJob, keysOfNewJobs, planEnqueue } from './enqueue.js';
import { removeExpiredKeys } from './expiry.js';
import { summaryRow } from './index-rows.js';
import { keyIn } from './layout.js';
import { Queue, openJobReader } from './queue.js';
import { applySettle, keysOfAction, planGrowth, planRemoval } from './settle.js';

/** The operations of one transaction. */
export interface JobOps {
  enqueue(op: EnqueueOp): Reading<EnqueuedJob>;
  /** Does nothing if an earlier operation has ended or deleted the job. */
  complete(op: CompleteOp): Reading;
}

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
  removeExpiredKeys,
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
  removeExpiredKeys: removeOlderKeys,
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
export function* convertBeforePlanning(set: WorkingSet, op: KeyOp): Reading {
  if (!supports(set.format, 'jobRecords') || supports(set.format, 'lateConversion')) return;
  if (op.op === 'complete' || op.op === 'step' || op.op === 'send')
    yield* new Queue(set, op.key).findJob(op.id);
}

export function fetchNewJobs(set: WorkingSet, ops: readonly KeyOp[]): Reading {
  const first = supports(set.format, 'uniqueJobIds')
    ? set.queues.chosenIdsOf(set.revision).idCount
    : undefined;
  return fetchKeys(
    set,
    chooseQueues(set.format).keysOfNewJobs(ops, set.revision, first).map(set.order.keyRow),
  );
}

/** Without a format: all that it may free in any of them, for `planCompletion`. */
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

/** `call`: enqueues a child, and stores the `receive` at which its parent waits for its end. */

import type { JobRef } from '../../../api/types/queues.js';
import type { RowReads } from '../../kv/row-reads.js';
import { supports } from '../../kv/state-format.js';
import type { WorkingSet } from '../../kv/working-set.js';
import type { CallOp, JobOpResult, StepOp } from '../command.js';
import { enqueueJob } from '../enqueue.js';
import { Queue } from '../queue.js';
import type { Link, StoredJob } from '../records.js';
import { findStep, storeStep, usesJournal } from '../steps/steps.js';
import { isReportDeferred, isSameLink, toLink } from './links.js';
import { findParent, findReport } from './reports.js';

const SAME_GROUP =
  'it is in the group of its parent, so each would wait for the other; give it another group';
const ANCESTOR_GROUP = SAME_GROUP.replace('its parent', 'its parent or an ancestor');
/** Bounds the reads of one call. */
const ANCESTORS_MAX = 16;

export function toReceive({ child, ...call }: CallOp, id = ''): StepOp & { readonly child: JobRef } {
  return { ...call, op: 'step', kind: 'receive', pending: true, child: { key: child.key, id } };
}

/** The child, unless it has ended, or another job has its id. */
export function* findChild(workingSet: WorkingSet, link: Link): RowReads<StoredJob | undefined> {
  const job = yield* new Queue(workingSet, link.child.key).findJob(link.child.id);
  return isSameLink(toLink(link.child.key, job), link) ? job : undefined;
}

/** A repeated call changes nothing, unless a retry of the parent has voided the child's failure. */
export function* callChild(queue: Queue, op: CallOp): RowReads<JobOpResult> {
  const { workingSet, key } = queue;
  const { id, name } = op;
  const job = yield* queue.findClaimed(op);
  const unchanged = { status: 'stored', id } as const;
  if (job === undefined || !usesJournal(workingSet.format, job) || (yield* findReport(queue, job, name)))
    return unchanged;
  const calls = job.calls ?? { since: op.claim, count: 0, voidBefore: 0, sent: job.journal?.messages ?? 0 };
  const parent = { key, id, since: calls.since, name };
  const { child } = (yield* findStep(queue, job, name, false)) ?? {};
  const children = new Queue(workingSet, op.child.key);
  if (child !== undefined) {
    const earlier = yield* findChild(workingSet, { parent, child });
    // A child that was just deleted is reported by its task.
    const hasFailed =
      earlier === undefined
        ? (yield* findStep(queue, job, name, true))?.end !== undefined
        : earlier.state === 'dead';
    if (!hasFailed || (yield* isReportDeferred(workingSet, { parent, child }))) return unchanged;
    if (
      earlier !== undefined &&
      child.key === children.key &&
      !(yield* isHeldUp(queue, job, child.key, earlier.group))
    ) {
      yield* children.retryDead(earlier);
      return unchanged;
    }
  }
  const added = yield* enqueueJob(children, { ...op.child, parent });
  const blocked = (yield* isHeldUp(queue, job, children.key, op.child.group))
    ? yield* children.findJob(added.id)
    : undefined;
  const error = supports(workingSet.format, 'ancestorGroups') ? ANCESTOR_GROUP : SAME_GROUP;
  if (blocked !== undefined) yield* children.fail(blocked, { error, isFinal: true });
  const count = Math.min(calls.count + Number(child === undefined), Number.MAX_SAFE_INTEGER);
  return yield* storeStep(queue, toReceive(op, added.id), { ...calls, count });
}

/** Whether the caller, or a job that waits for it, holds up this group of the queue `key`. */
function* isHeldUp(own: Queue, caller: StoredJob, key: string, group: string | undefined): RowReads<boolean> {
  if (group === undefined) return false;
  let queue = own;
  let job: StoredJob | undefined = caller;
  for (let depth = 0; job !== undefined && job.state !== 'dead' && depth < ANCESTORS_MAX; depth += 1) {
    if (queue.key === key && job.group === group) return true;
    if (job.parent === undefined || !supports(own.workingSet.format, 'ancestorGroups')) break;
    queue = new Queue(own.workingSet, job.parent.key);
    job = yield* findParent(queue, job.parent);
  }
  return false;
}

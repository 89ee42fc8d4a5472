/**
 * Operations on many jobs. Each lists a state's index, and runs a script for every job that is
 * still in that state, so it is atomic per job, but not as a whole.
 */

import type { JobState } from 'bullmq';
import { errors } from './errors.js';
import { reopen } from './jobs/changes.js';
import { findJob, isRemovable, type Job } from './jobs/job.js';
import { type Child, listParentKeys } from './jobs/parents.js';
import { detach, purgeJob, removeJob } from './jobs/remove.js';
import { isNextIteration } from './jobs/schedulers.js';
import { deleteJob, type IndexEntry, moveToWaiting } from './jobs/states.js';
import { type ChildState, encodeNumber, type JobRef, keys, qualify } from './layout.js';
import type { Draft } from './store/draft.js';
import type { Store } from './store/store.js';
import type { Outcome } from './worker/finish.js';

/** How many old jobs are removed when a job finishes, unless BullMQ passes a limit. */
const TRIM_LIMIT = 1000;
/** How many jobs are removed per batch when a retention count is exceeded. */
const TRIM_BATCH = 64;

export interface Selection {
  readonly queue: string;
  readonly state: JobState;
  /** Selects only jobs that are due, or have finished, by this time. */
  readonly until?: number | undefined;
  readonly limit?: number | undefined;
}

type Change = (draft: Draft, job: Job) => Promise<boolean>;

/** Returns the ids of the jobs for which the script has returned true. */
export async function changeEach(store: Store, selection: Selection, script: Change): Promise<string[]> {
  const { queue, state, until, limit } = selection;
  const prefix = keys.index(queue, state);
  const end = until === undefined ? undefined : encodeNumber(Math.max(0, until + 1));
  const changeSelected: Change = async (draft, job) =>
    (end === undefined || (job.place ?? '') < end) && script(draft, job);
  const changed: string[] = [];
  for await (const page of store.pages<IndexEntry>({ prefix, end: end && prefix + end, limit }))
    changed.push(...(await changeListed(store, selection, page, changeSelected)));
  return changed;
}

async function changeListed(
  store: Store,
  { queue, state }: Selection,
  entries: readonly IndexEntry[],
  script: Change,
): Promise<string[]> {
  const change = (ref: JobRef) =>
    store.run(
      async (draft) => {
        const job = await findJob(draft, ref);
        return job?.state === state && script(draft, job);
      },
      { reads: [keys.job(ref), keys.record(ref)] },
    );
  const ids = entries.map(([id]) => id);
  const results = await Promise.all(ids.map((id) => change({ queue, id })));
  return ids.filter((_, at) => results[at]);
}

/** `retryJobs` and `promoteJobs`. Jobs keep their priorities, as in Redis since BullMQ 6.9.11. */
export function requeue(store: Store, selection: Selection): Promise<string[]> {
  return changeEach(store, selection, async (draft, job) => {
    if (job.state !== 'delayed') await reopen(draft, job);
    moveToWaiting(draft, job);
    return true;
  });
}

/** Removes the jobs last changed by `until`, except locked jobs and a scheduler's next job. */
export function clean(store: Store, selection: Selection, until = Infinity): Promise<string[]> {
  return changeEach(store, selection, async (draft, job) => {
    const startedOn = job.state === 'prioritized' ? undefined : job.processedOn;
    if ((job.finishedOn ?? startedOn ?? job.timestamp) > until || !(await isRemovable(draft, job)))
      return false;
    if (job.finishedOn === undefined && (await isNextIteration(draft, job))) return false;
    await purgeJob(draft, job);
    return true;
  });
}

/** Applies the `age` and the `count` of `removeOnComplete` or `removeOnFail`. */
export async function trim(store: Store, queue: string, { state, keep, finishedOn }: Outcome): Promise<void> {
  const { age, count = -1, limit = TRIM_LIMIT } = keep;
  const remove = async (draft: Draft, job: Job) => {
    await detach(draft, job);
    deleteJob(draft, job);
    return true;
  };
  if (count === 0) return;
  if (age !== undefined)
    await changeEach(store, { queue, state, limit, until: finishedOn - age * 1000 }, remove);
  for (let hasExcess = count > 0; hasExcess;) {
    const excess = await store.listExcess<IndexEntry>(keys.index(queue, state), count, TRIM_BATCH);
    const removed = await changeListed(store, { queue, state }, excess, remove);
    hasExcess = excess.length === TRIM_BATCH && removed.length > 0;
  }
}

export async function obliterate(store: Store, queue: string, force: boolean): Promise<void> {
  const { paused } = await store.engine.stats(queue);
  if (paused !== true) throw new Error('Cannot obliterate non-paused queue');
  if (!force && (await store.count({ prefix: keys.index(queue, 'active') })) > 0)
    throw new Error('Cannot obliterate queue with active jobs');
  // Detaches jobs from their parents in other queues, which would otherwise wait forever.
  for await (const jobs of store.pages<Job>({ prefix: keys.jobs(queue) }))
    await removeAll(
      store,
      jobs.filter(({ parent }) => parent !== undefined && parent.queueKey !== queue),
      purgeJob,
    );
  await store.kv.deletePrefix(keys.root(queue));
  store.ids.forget(queue);
}

async function removeAll(store: Store, jobs: readonly Job[], remove: typeof removeJob): Promise<void> {
  const removeOne = async (draft: Draft, ref: JobRef) => {
    const job = await findJob(draft, ref);
    if (job !== undefined) await remove(draft, job);
  };
  await Promise.all(
    jobs.map((job) =>
      store.run((draft) => removeOne(draft, job), { reads: [keys.job(job), ...listParentKeys(job)] }),
    ),
  );
}

async function removeUnlocked(draft: Draft, job: Job): Promise<void> {
  if (await isRemovable(draft, job)) await removeJob(draft, job);
}

/** Lists parents before their children, so that removing them in order never releases a parent. */
async function listDescendants(
  store: Store,
  root: JobRef,
  state?: ChildState,
  accepts: (job: Job) => boolean = () => true,
): Promise<Job[]> {
  const found = new Map<string, Job>();
  const parents = [root];
  for (const parent of parents) {
    const children = await store.list<Child>({ prefix: keys.children(parent, state) });
    for (const job of await Promise.all(children.map((child) => store.get<Job>(keys.job(child))))) {
      if (job === undefined || found.has(qualify(job)) || !accepts(job)) continue;
      found.set(qualify(job), job);
      if (job.children !== undefined) parents.push(job);
    }
  }
  return [...found.values()];
}

/** Returns false if the job is locked, or with `withChildren` if any descendant is locked. */
export async function removeTree(store: Store, ref: JobRef, withChildren: boolean): Promise<boolean> {
  const first = await removeRoot(store, ref, withChildren ? undefined : []);
  if (first !== 'has-children') return first === 'removed';
  const descendants = await listDescendants(store, ref);
  if ((await removeRoot(store, ref, descendants)) !== 'removed') return false;
  await removeAll(store, descendants, removeUnlocked);
  return true;
}

/** @param descendants undefined if not listed yet; a job without children doesn't need the list */
function removeRoot(
  store: Store,
  ref: JobRef,
  descendants: readonly Job[] | undefined,
): Promise<'removed' | 'locked' | 'has-children'> {
  return store.run(
    async (draft) => {
      const job = await findJob(draft, ref);
      if (job === undefined) return 'removed';
      if (await isNextIteration(draft, job)) throw errors.scheduledJob(job.id);
      if (job.children !== undefined && descendants === undefined) return 'has-children';
      for (const one of [job, ...(descendants ?? [])]) if (!(await isRemovable(draft, one))) return 'locked';
      await removeJob(draft, job);
      return 'removed';
    },
    { reads: [keys.job(ref)] },
  );
}

export async function removeUnprocessedChildren(store: Store, ref: JobRef): Promise<void> {
  const isPending = ({ state }: Job) => state !== 'active' && state !== 'failed';
  await removeAll(store, await listDescendants(store, ref, 'unprocessed', isPending), removeUnlocked);
}

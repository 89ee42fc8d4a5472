/**
 * Adds jobs, bulks and flows. A call that is too large for one transaction uses several, in order.
 */

import type { JobJson, ParentKeyOpts } from 'bullmq';
import { toInteger } from './arguments.js';
import { errors, translateError } from './errors.js';
import { addJob } from './jobs/add.js';
import { checkJob, findJob, type Job, type NewJob } from './jobs/job.js';
import {
  findParent,
  hasReported,
  isReady,
  listParentKeys,
  markComplete,
  markIncomplete,
  release,
} from './jobs/parents.js';
import { keys, qualify } from './layout.js';
import { ABSENT } from './store/batch.js';
import type { Draft } from './store/draft.js';
import type { Store } from './store/store.js';

const CHUNK_JOBS_MAX = 100;
const CHUNK_CHARACTERS_MAX = 1_000_000;
/** A call with at most this many jobs shares its transaction with other calls. */
const SMALL_CHUNK_JOBS = 25;

export interface Entry {
  readonly queue: string;
  readonly job: JobJson;
  readonly jobId: string | undefined;
  readonly parentKeyOpts?: ParentKeyOpts | undefined;
}

interface Addition {
  readonly job: NewJob;
  readonly hasOwnId: boolean;
  readonly isParent: boolean;
  /** The id to return to the caller, set by the script. */
  result?: string;
  /** Set if the root of the job's tree names a parent that doesn't exist. */
  error?: Error | undefined;
  /**
   * True if the job or an ancestor has an error, was deduplicated, or already ran and was removed.
   */
  isSkipped?: boolean;
  /** The job's parent, if the same call adds it. */
  parent?: Addition | undefined;
  /** The ancestors for which this job is the last descendant to be added, nearest first. */
  readonly completes: Addition[];
  hasChildren?: boolean;
  /** True for a parent whose children an earlier call added only in part. */
  isResumed?: boolean;
}

interface Listeners {
  readonly onAdded?: ((index: number, id: string) => void) | undefined;
  /** If set, a root whose parent is missing fails only its own tree, not the whole call. */
  readonly onOrphaned?: (index: number, error: Error) => void;
}

export async function addJobs(
  store: Store,
  entries: readonly Entry[],
  { onAdded, onOrphaned }: Listeners,
): Promise<string[]> {
  const additions = await Promise.all(entries.map((entry) => prepare(store, entry)));
  linkFamilies(additions);
  const chunks = [...split(additions)];
  const series = {};
  const ids: string[] = [];
  // Queues all chunks at once, so that no later call runs between them.
  const runs = chunks.map(async (chunk) => {
    const reads = chunk.flatMap(({ job }) => listKeys(job, store.engine.prefix));
    const guesses = chunk.flatMap(({ job, hasOwnId }) =>
      hasOwnId ? [] : [[keys.job(job), ABSENT] as const],
    );
    const isLarge = chunks.length > 1 || chunk.length > SMALL_CHUNK_JOBS;
    await store.run((draft) => addChunk(store, draft, chunk, onOrphaned !== undefined), {
      reads,
      guesses,
      isLarge,
      series,
    });
    for (const { job, result = job.id, error } of chunk) {
      if (error === undefined) onAdded?.(ids.length, result);
      else onOrphaned?.(ids.length, error);
      ids.push(result);
    }
  });
  await Promise.all(runs);
  return ids;
}

async function prepare(store: Store, { queue, job: json, jobId, parentKeyOpts }: Entry): Promise<Addition> {
  const { name, data, opts, parent, parentKey, repeatJobKey, deduplicationId } = json;
  const timestamp = toInteger(json.timestamp, Date.now());
  // A job with a custom id also waits for a number, or it would overtake the jobs added before it.
  const number = await store.ids.take(queue).catch((error: unknown) => Promise.reject(translateError(error)));
  const id = jobId || number;
  const job = { name, data, queue, id, opts, timestamp, parent, parentKey, repeatJobKey, deduplicationId };
  checkJob(job);
  return {
    job,
    hasOwnId: Boolean(jobId),
    isParent: parentKeyOpts?.addToWaitingChildren === true,
    completes: [],
  };
}

/** Parents come before their children. */
function linkFamilies(additions: readonly Addition[]): void {
  const parents = new Map<string, Addition>();
  for (const addition of additions) {
    const { job, isParent } = addition;
    addition.parent = parents.get(job.parentKey ?? '');
    if (addition.parent !== undefined) addition.parent.hasChildren = true;
    if (isParent) parents.set(qualify(job), addition);
  }
  const seen = new Set<Addition>();
  for (const addition of [...additions].reverse())
    for (let { parent } = addition; parent !== undefined && !seen.has(parent); { parent } = parent) {
      seen.add(parent);
      addition.completes.push(parent);
    }
}

function* split(additions: readonly Addition[]): Generator<Addition[]> {
  let chunk: Addition[] = [];
  let characters = 0;
  for (const addition of additions) {
    characters += addition.job.data.length;
    if (chunk.push(addition) < CHUNK_JOBS_MAX && characters < CHUNK_CHARACTERS_MAX) continue;
    yield chunk;
    [chunk, characters] = [[], 0];
  }
  if (chunk.length > 0) yield chunk;
}

function listKeys(job: NewJob, prefix: string): string[] {
  const { queue, deduplicationId: id } = job;
  return [
    keys.job(job),
    ...listParentKeys(job),
    ...(id === undefined ? [] : [keys.deduplication(queue, id, prefix)]),
  ];
}

async function addChunk(
  store: Store,
  draft: Draft,
  chunk: readonly Addition[],
  skipsOrphans: boolean,
): Promise<void> {
  const parents = new Set<Job>();
  for (const addition of chunk) {
    addition.error = addition.parent?.error;
    addition.isSkipped = addition.parent?.isSkipped === true || (await hasEnded(draft, addition));
    if (addition.isSkipped) continue;
    let { job } = addition;
    while (!addition.hasOwnId && (await findJob(draft, job)) !== undefined)
      job = { ...job, id: await store.ids.take(job.queue) };
    const parent = await findParent(draft, job);
    if (job.parentKey !== undefined && parent === undefined) {
      addition.error = errors.missingParent(job.parentKey, 'addJob');
      if (!skipsOrphans || addition.parent !== undefined) throw addition.error;
      addition.isSkipped = true;
      continue;
    }
    addition.result = await addJob(draft, job, addition.isParent);
    addition.isSkipped = addition.result !== job.id;
    if (parent !== undefined) parents.add(parent);
    const added = addition.hasChildren && !addition.isSkipped ? await findJob(draft, job) : undefined;
    if (added === undefined) continue;
    addition.isResumed = added.isIncomplete === true;
    markIncomplete(draft, added);
  }
  for (const { job, isSkipped } of chunk.flatMap(({ completes }) => completes)) {
    const parent = isSkipped ? undefined : await findJob(draft, job);
    if (parent !== undefined) markComplete(draft, parent);
  }
  for (const parent of parents) if (isReady(parent)) release(draft, parent);
}

/**
 * Whether the job was added by an interrupted call for this flow, and has since run and been
 * removed.
 */
async function hasEnded(draft: Draft, { job, parent }: Addition): Promise<boolean> {
  return (
    parent?.isResumed === true &&
    (await findJob(draft, job)) === undefined &&
    hasReported(draft, parent.job, job)
  );
}

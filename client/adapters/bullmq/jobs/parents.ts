/** A parent job has a key for each child, and counts its unprocessed and failed children. */

import type { ParentKeys } from 'bullmq';
import { type ChildState, type JobRef, keys, qualify, qualifyInKey } from '../layout.js';
import type { Draft } from '../store/draft.js';
import { findJob, type Job, saveJob } from './job.js';
import { loadText, storeText } from './long-texts.js';
import { choosePosition, emit, moveToDelayed, reposition } from './states.js';

export interface Child extends JobRef {
  /** The child's result as JSON, or the reason for its failure. */
  readonly value?: string | undefined;
}

type MaybeChild = JobRef & { readonly parent?: ParentKeys | undefined };

export function toParentRef({ parent }: MaybeChild): JobRef | undefined {
  return parent && { queue: parent.queueKey, id: parent.id ?? '' };
}

/** The keys that a script is likely to read when it changes this job's state. */
export function listParentKeys(job: MaybeChild): string[] {
  const parent = toParentRef(job);
  return parent === undefined ? [] : [keys.job(parent), keys.child(parent, 'unprocessed', job)];
}

export async function findParent(draft: Draft, job: Job): Promise<Job | undefined> {
  const ref = toParentRef(job);
  return ref && findJob(draft, ref);
}

const isCounted = (state: ChildState) => state === 'unprocessed' || state === 'failed';

export async function link(
  draft: Draft,
  parent: Job,
  state: ChildState,
  { queue, id }: JobRef,
  value?: string,
): Promise<void> {
  const key = keys.child(parent, state, { queue, id });
  parent.children ??= { unprocessed: 0, failed: 0 };
  if (isCounted(state) && (await draft.get(key)) === undefined) parent.children[state] += 1;
  draft.set(key, {
    queue,
    id,
    value: storeText(draft, parent, qualifyInKey({ queue, id }), value),
  } satisfies Child);
  saveJob(draft, parent);
}

/** Returns whether the parent had the child in that state. */
export async function unlink(draft: Draft, parent: Job, state: ChildState, child: JobRef): Promise<boolean> {
  const key = keys.child(parent, state, child);
  if (parent.children === undefined || (await draft.get(key)) === undefined) return false;
  if (isCounted(state)) parent.children[state] -= 1;
  draft.delete(key);
  saveJob(draft, parent);
  return true;
}

export function isReady({ state, children, isIncomplete }: Job): boolean {
  return state === 'waiting-children' && (children?.unprocessed ?? 0) === 0 && isIncomplete !== true;
}

export function release(draft: Draft, parent: Job): void {
  const { delay = 0 } = parent;
  if (delay > 0) moveToDelayed(draft, parent, draft.now, delay);
  else {
    reposition(draft, parent, choosePosition(parent, true));
    emit(draft, parent, 'waiting', { prev: 'waiting-children' });
  }
}

/** Releases the parent despite unfinished children, but not before all children have been added. */
function wake(draft: Draft, parent: Job): void {
  if (parent.state !== 'waiting-children') return;
  if (parent.isIncomplete) parent.isWoken = true;
  else release(draft, parent);
}

/** The first children of a large flow may finish before the last ones are added. */
export function markIncomplete(draft: Draft, parent: Job): void {
  parent.isIncomplete = true;
  saveJob(draft, parent);
}

export function markComplete(draft: Draft, parent: Job): void {
  const { isWoken } = parent;
  parent.isIncomplete = parent.isWoken = undefined;
  saveJob(draft, parent);
  if (isWoken || isReady(parent)) wake(draft, parent);
}

/** Whether the parent knows how this child has ended. */
export async function hasReported(draft: Draft, parent: JobRef, child: JobRef): Promise<boolean> {
  const states = ['processed', 'ignored', 'failed'] as const;
  return (await Promise.all(states.map((state) => draft.get(keys.child(parent, state, child))))).some(
    Boolean,
  );
}

/** The parent keeps a copy of the child's result or error, since the child may be removed. */
export async function linkFinished(
  draft: Draft,
  parent: Job,
  state: 'processed' | 'ignored',
  child: Job,
): Promise<void> {
  const field = state === 'processed' ? 'returnvalue' : 'failedReason';
  await link(draft, parent, state, child, await loadText(draft, child, field, child[field]));
}

export async function reportCompletion(draft: Draft, child: Job): Promise<void> {
  const parent = await findParent(draft, child);
  if (parent === undefined || !(await unlink(draft, parent, 'unprocessed', child))) return;
  await linkFinished(draft, parent, 'processed', child);
  if (isReady(parent)) release(draft, parent);
}

/** Without an option for this case, the parent waits until the child is retried or removed. */
export async function reportFailure(draft: Draft, child: Job): Promise<void> {
  const { fpof: failsParent, cpof: continuesParent, idof: isIgnored, rdof: isDropped } = child.parent ?? {};
  if (!(failsParent || continuesParent || isIgnored || isDropped)) return;
  const parent = await findParent(draft, child);
  if (parent === undefined || !(await unlink(draft, parent, 'unprocessed', child))) return;
  if (failsParent) {
    await link(draft, parent, 'failed', child);
    if (parent.state !== 'failed') parent.deferredFailure = `child ${qualify(child)} failed`;
    if (parent.state === 'delayed') {
      parent.delay = 0;
      release(draft, parent);
    } else wake(draft, parent);
    return;
  }
  if (continuesParent || isIgnored) await linkFinished(draft, parent, 'ignored', child);
  if (continuesParent || isReady(parent)) wake(draft, parent);
}

/** A finished child runs again, so its parent depends on it again. */
export async function reportRetry(draft: Draft, child: Job): Promise<void> {
  const parent = await findParent(draft, child);
  if (parent === undefined) return;
  const states: ChildState[] = child.state === 'failed' ? ['failed', 'ignored'] : ['processed'];
  for (const state of states)
    if (await unlink(draft, parent, state, child)) await link(draft, parent, 'unprocessed', child);
}

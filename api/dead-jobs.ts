/** The order in which dead jobs are retried. A node lists them by their ids. */

import type { JobInfo } from './types/queues.js';

export interface DeadJob extends Pick<JobInfo, 'id' | 'enqueuedAt'> {
  readonly group?: string | undefined;
  readonly startedAt?: number | undefined;
  readonly failedAt?: number | undefined;
  readonly revision?: string | undefined;
}

/** An id that the cluster has chosen has the revision of the enqueue, and a number within that. */
const CHOSEN_ID = /^@(\d+)-(\d+)$/;

/** Only what the order needs, so that a long list of jobs holds no values. */
export function toDeadJob({ id, group, enqueuedAt, startedAt, failedAt, revision }: DeadJob): DeadJob {
  return { id, group, enqueuedAt, startedAt, failedAt, revision };
}

/**
 * Returns the ids in the order in which the jobs were enqueued. A dead job has lost its place, so
 * those of one millisecond are ordered by their deaths. Ids that the cluster has chosen tell the
 * order better, except within a group, whose jobs die in their order.
 */
export function sortByEnqueue(jobs: readonly DeadJob[]): string[] {
  const byDeath = sortByRanks(jobs, rankByDeath);
  const chosen = sortByRanks(jobs.filter(hasChosenId), rankById).reverse();
  const groups = new Map<string | undefined, DeadJob[]>();
  for (const job of [...byDeath].reverse()) {
    if (job.group !== undefined && !groups.has(job.group)) groups.set(job.group, []);
    groups.get(job.group)?.push(job);
  }
  // The jobs with chosen ids swap places among themselves, and then those of each group do.
  return byDeath
    .map((job) => (hasChosenId(job) ? (chosen.pop() ?? job) : job))
    .map((job) => (groups.get(job.group)?.pop() ?? job).id);
}

function sortByRanks(jobs: readonly DeadJob[], listRanks: (job: DeadJob) => number[]): DeadJob[] {
  return jobs
    .map((job) => ({ job, ranks: listRanks(job) }))
    .sort((a, b) => a.ranks.reduce((order, rank, at) => order || rank - (b.ranks[at] ?? 0), 0))
    .map(({ job }) => job);
}

function hasChosenId({ id }: DeadJob): boolean {
  return CHOSEN_ID.test(id);
}

function rankById({ id, enqueuedAt }: DeadJob): number[] {
  return [enqueuedAt, ...(CHOSEN_ID.exec(id) ?? []).slice(1).map(Number)];
}

function rankByDeath({ enqueuedAt, startedAt = 0, failedAt = 0, revision = '0' }: DeadJob): number[] {
  return [enqueuedAt, failedAt, Number(revision), startedAt];
}

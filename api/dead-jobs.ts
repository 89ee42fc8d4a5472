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
 * those of one millisecond are ordered by their deaths. The jobs of a group die in their order.
 */
export function sortByEnqueue(jobs: readonly DeadJob[]): string[] {
  return jobs
    .map((job) => ({ id: job.id, ranks: listRanks(job) }))
    .sort((a, b) => a.ranks.reduce((order, rank, at) => order || rank - (b.ranks[at] ?? 0), 0))
    .map(({ id }) => id);
}

/** Nodes before release 0.9.0 list no `revision`. */
function listRanks({
  id,
  group,
  enqueuedAt,
  startedAt = 0,
  failedAt = 0,
  revision = '0',
}: DeadJob): number[] {
  const chosen = group === undefined ? CHOSEN_ID.exec(id) : null;
  if (chosen !== null) return [enqueuedAt, 0, Number(chosen[1]), Number(chosen[2])];
  return [enqueuedAt, failedAt, Number(revision), startedAt];
}

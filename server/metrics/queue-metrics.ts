/** The jobs and workers of queues. They are read at each scrape. */

import type { Registry } from 'prom-client';
import { sortTroubledFirst } from '../../api/queue-trouble.js';
import { JOB_STATES } from '../../api/queues.js';
import type { QueueStats } from '../../api/types.js';
import { ServiceError } from '../../api/service-error.js';
import type { QueuePage } from '../../store/queries.js';
import type { Service } from '../service/service.js';
import { addLabelledCounter, addLabelledGauge } from './collected.js';

/** Applications name their queues, so the series need a bound. */
export const QUEUE_SERIES_MAX = 100;
/** Among this many, troubled queues get their series first, so that they raise alerts. */
export const QUEUES_CHECKED_MAX = 1000;

const JOBS = 'kv_queue_jobs';

interface QueueMetric {
  readonly name: string;
  readonly help: string;
  /** Undefined if the cluster does not know it; the queue then has no series. */
  readonly pick: (stats: QueueStats) => number | undefined;
}

const GAUGES: readonly QueueMetric[] = [
  {
    name: 'kv_queue_oldest_job_age_seconds',
    help: "How long a queue's first job has been waiting; 0 if no job is waiting",
    pick: ({ oldestAgeMs }) => (oldestAgeMs ?? 0) / 1000,
  },
  {
    name: 'kv_queue_workers',
    help: 'Workers that have recently asked for jobs',
    pick: ({ workers }) => workers,
  },
  {
    name: 'kv_queue_paused',
    help: '1 if the queue is paused',
    pick: ({ paused }) => Number(paused === true),
  },
];

const COUNTERS: readonly QueueMetric[] = [
  {
    name: 'kv_queue_completed_jobs_total',
    help: 'Jobs completed since the queue was created; the count continues after a leader change',
    pick: ({ completed }) => completed,
  },
  {
    name: 'kv_queue_failed_attempts_total',
    help: 'Failed attempts since the queue was created, whether or not the jobs were retried',
    pick: ({ failed }) => failed,
  },
];

/** Their labels are keys. */
export const METRICS_WITH_KEYS = [JOBS, ...[...GAUGES, ...COUNTERS].map(({ name }) => name)];

/** Resolves with the first queues; undefined if this node can't tell. */
export type QueueSource = (limit: number) => Promise<QueuePage | undefined>;

/** One node reports, so that sums over a cluster are right. A scrape never fails because of it. */
export async function queuesOfLeader(service: Service, limit: number): Promise<QueuePage | undefined> {
  if (!service.isLeader() || service.stateFormat() === undefined) return undefined;
  try {
    return await service.serving().queuePage({ prefix: '', limit }, 'stale');
  } catch (error) {
    if (error instanceof ServiceError) return undefined;
    throw error;
  }
}

async function selectQueues(source: QueueSource): Promise<QueuePage> {
  const { queues = [] } = (await source(QUEUES_CHECKED_MAX)) ?? {};
  return {
    queues: sortTroubledFirst(queues).slice(0, QUEUE_SERIES_MAX),
    more: queues.length > QUEUE_SERIES_MAX,
  };
}

export function queueMetrics(registry: Registry, source: QueueSource): void {
  let reading: Promise<QueuePage> | undefined;
  /** The metrics of one scrape share a read. */
  const read = (): Promise<QueuePage> =>
    (reading ??= selectQueues(source).finally(() => (reading = undefined)));
  const gauge = addLabelledGauge.bind(undefined, registry);
  const jobsHelp = `Jobs by state, for up to ${QUEUE_SERIES_MAX} queues; only the leader reports them`;
  gauge(JOBS, jobsHelp, ['queue', 'state'], async () =>
    (await read()).queues.flatMap((stats) =>
      JOB_STATES.map((state) => [{ queue: stats.key, state }, stats[state]] as const),
    ),
  );
  const readSeries = (pick: QueueMetric['pick']) => async () =>
    (await read()).queues.flatMap((stats) => {
      const value = pick(stats);
      return value === undefined ? [] : [[{ queue: stats.key }, value] as const];
    });
  for (const { name, help, pick } of GAUGES) gauge(name, help, ['queue'], readSeries(pick));
  for (const { name, help, pick } of COUNTERS)
    addLabelledCounter(registry, name, help, ['queue'], readSeries(pick));
  const truncatedHelp = '1 if there are more queues than these metrics report';
  gauge('kv_queue_series_truncated', truncatedHelp, [], async () => [[{}, Number((await read()).more)]]);
}

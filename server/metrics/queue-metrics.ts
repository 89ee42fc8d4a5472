/** The depth of queues, and the age of their oldest jobs. They are counted at each scrape. */

import { Gauge, type Registry } from 'prom-client';
import { JOB_STATES } from '../../api/queues.js';
import { supports } from '../../kv/state-format.js';
import type { QueuePage } from '../service/queues/types.js';
import { ServiceError } from '../service/service-error.js';
import type { Service } from '../service/service.js';

/** Applications name their queues, so the series need a bound. */
export const QUEUE_SERIES_MAX = 100;

const JOBS = 'kv_queue_jobs';
const OLDEST_JOB_AGE = 'kv_queue_oldest_job_age_seconds';

/** Their labels are keys. */
export const METRICS_WITH_KEYS = [JOBS, OLDEST_JOB_AGE];

/** Resolves with the first queues; undefined if this node can't tell. */
export type QueueSource = (limit: number) => Promise<QueuePage | undefined>;

/** One node reports, so that sums over a cluster are right. A scrape never fails because of it. */
export async function queuesOfLeader(service: Service, limit: number): Promise<QueuePage | undefined> {
  if (!service.isLeader() || !supports(service.stateFormat(), 'queues')) return undefined;
  try {
    return await service.serving().queuePage({ prefix: '', limit }, 'stale');
  } catch (error) {
    if (error instanceof ServiceError) return undefined;
    throw error;
  }
}

export function queueMetrics(registry: Registry, source: QueueSource): void {
  const registers = [registry];
  let reading: Promise<QueuePage | undefined> | undefined;
  /** The gauges of one scrape share a read. */
  const read = (): Promise<QueuePage | undefined> =>
    (reading ??= source(QUEUE_SERIES_MAX).finally(() => (reading = undefined)));
  new Gauge({
    name: JOBS,
    help: `Jobs by state, for the first ${QUEUE_SERIES_MAX} queues; only the leader reports them`,
    labelNames: ['queue', 'state'],
    registers,
    async collect() {
      const page = await read();
      this.reset();
      for (const stats of page?.queues ?? [])
        for (const state of JOB_STATES) this.set({ queue: stats.key, state }, stats[state]);
    },
  });
  new Gauge({
    name: OLDEST_JOB_AGE,
    help: 'For how long the first job of a queue has been waiting; 0 if none waits',
    labelNames: ['queue'],
    registers,
    async collect() {
      const page = await read();
      this.reset();
      for (const { key, oldestAgeMs } of page?.queues ?? [])
        this.set({ queue: key }, (oldestAgeMs ?? 0) / 1000);
    },
  });
  new Gauge({
    name: 'kv_queue_series_truncated',
    help: '1 if there are further queues, which have no series',
    registers,
    async collect() {
      this.set(Number((await read())?.more === true));
    },
  });
}

/** BullMQ on one backend, with what can be observed of it. */

import { once } from 'node:events';
import {
  type BackendFactory,
  type ConnectionOptions,
  FlowProducer,
  type Job,
  Queue,
  QueueEvents,
  QueueEventsProducer,
  Worker,
} from 'bullmq';

export const HOUR_MS = 3_600_000;
export const QUEUES = ['a', 'b'];
export const DEDUPLICATION_IDS = ['x', 'y'];

const ORDERED_STATES = ['waiting', 'prioritized', 'active', 'delayed', 'completed', 'failed'] as const;
const EVENTS = [
  'added',
  'waiting',
  'delayed',
  'active',
  'progress',
  'completed',
  'failed',
  'retries-exhausted',
  'waiting-children',
  'removed',
  'duplicated',
  'deduplicated',
  'cleaned',
  'drained',
  'paused',
  'resumed',
] as const;

export class System {
  readonly queues;
  readonly workers;
  readonly flows;
  readonly #listeners;
  readonly #publishers;
  readonly #events: unknown[][] = QUEUES.map(() => []);

  constructor(prefix: string, connection: ConnectionOptions, backend: BackendFactory) {
    const options = { prefix, connection };
    this.queues = QUEUES.map((name) => new Queue(name, options, backend));
    this.workers = QUEUES.map(
      (name) => new Worker(name, null, { ...options, lockDuration: HOUR_MS }, backend),
    );
    this.flows = new FlowProducer(options, backend);
    this.#publishers = QUEUES.map((name) => new QueueEventsProducer(name, options, backend));
    this.#listeners = QUEUES.map(
      (name) => new QueueEvents(name, { ...options, lastEventId: '0-0' }, backend),
    );
    for (const [at, listener] of this.#listeners.entries())
      for (const event of EVENTS)
        listener.on(event, (fields: unknown) =>
          this.#events[at]!.push([event, event !== 'drained' && fields]),
        );
  }

  /** The state of each queue, and its events since the last call. */
  observe(): Promise<unknown[]> {
    return Promise.all(
      this.queues.map(async (queue, at) => {
        await Promise.all([
          once(this.#listeners[at]!, 'mark'),
          this.#publishers[at]!.publishEvent({ eventName: 'mark' }),
        ]);
        const jobs = (await queue.getJobs()).sort((a, b) => a.id!.localeCompare(b.id!));
        return {
          events: this.#events[at]!.splice(0),
          counts: await queue.getJobCounts(),
          order: await queue.getRanges([...ORDERED_STATES], 0, -1, true),
          holders: await Promise.all(DEDUPLICATION_IDS.map((id) => queue.getDeduplicationJobId(id))),
          schedulers: await queue.getJobSchedulers(),
          jobs: await Promise.all(jobs.map(describeJob)),
        };
      }),
    );
  }

  async close(): Promise<void> {
    const all = [...this.queues, ...this.workers, ...this.#listeners, ...this.#publishers, this.flows];
    await Promise.all(all.map((one) => one.close()));
  }
}

async function describeJob(job: Job) {
  const { opts, stacktrace, ...fields } = job.asJSON();
  return {
    ...fields,
    delay: job.delay,
    priority: job.priority,
    deferredFailure: job.deferredFailure,
    state: await job.getState(),
  };
}

/** The methods of BullMQ's `IQueueBackend` that add jobs, or change many or the queue itself. */

import {
  type FinishedStatus,
  type IQueueBackend,
  type JobJson,
  type JobsOptions,
  type ParentKeyOpts,
  QueueKeys,
  type RepeatableOptions,
} from 'bullmq';
import { toInteger, toNumber } from './arguments.js';
import { clean, obliterate, removeTree, removeUnprocessedChildren, requeue } from './bulk.js';
import { Getters, toState } from './getters.js';
import { advanceScheduler, removeScheduler, upsertScheduler } from './jobs/schedulers.js';
import { keys } from './layout.js';
import { addJobs, type Entry } from './producer.js';
import type { Draft } from './store/draft.js';
import { type QueueEvent, toEventOps } from './store/engine.js';
import type { Store } from './store/store.js';
import { closeWindow, type Meta, reserveWindow, resetWindow } from './worker/rate-limit.js';

export interface BullmqBackendOptions {
  /**
   * Makes upserting a job scheduler add a job for its next run even if that run's job was already
   * promoted, as on Redis. Default: false.
   */
  repeatPromotedJobs?: boolean | undefined;
}

export class QueueCommands extends Getters {
  protected readonly backendOptions: BullmqBackendOptions;

  constructor(store: Store, queue: string, backendOptions: BullmqBackendOptions) {
    super(store, queue);
    this.backendOptions = backendOptions;
  }

  // Adding jobs

  async addJob(job: JobJson, jobId: string, parentKeyOpts?: ParentKeyOpts): Promise<string> {
    const [id = jobId] = await this.addJobs([{ job, jobId, parentKeyOpts }]);
    return id;
  }

  addJobs(entries: Omit<Entry, 'queue'>[], onAdded?: (index: number, id: string) => void): Promise<string[]> {
    return addJobs(
      this.store,
      entries.map((entry) => ({ ...entry, queue: this.queue })),
      { onAdded },
    );
  }

  /**
   * As on Redis, a flow whose parent is missing doesn't stop the other flows. Any other error is
   * thrown, since BullMQ ignores most errors in the results.
   */
  async addFlow(nodes: Parameters<IQueueBackend['addFlow']>[0]): Promise<[Error | null, string][]> {
    const entries = nodes.map(({ prefix, queueName, jobData, ...rest }) => ({
      ...rest,
      queue: new QueueKeys(prefix).getQueueQualifiedName(queueName),
      job: jobData,
    }));
    const orphans = new Map<number, Error>();
    const ids = await addJobs(this.store, entries, { onOrphaned: (at, error) => orphans.set(at, error) });
    const first = orphans.get(0);
    if (first !== undefined && orphans.size === ids.length) throw first;
    return ids.map((id, at) => [orphans.get(at) ?? null, id]);
  }

  addJobScheduler(
    id: string,
    next: number,
    data: string,
    opts: JobsOptions,
    repeat: RepeatableOptions,
    jobOptions: JobsOptions,
  ) {
    const template = { ...repeat, queue: this.queue, id, next, data, opts };
    return this.store.run((draft) =>
      upsertScheduler(draft, template, jobOptions, this.backendOptions.repeatPromotedJobs ?? false),
    );
  }

  updateJobSchedulerNextMillis(
    id: string,
    next: number,
    _data: string,
    options: JobsOptions,
    producerId?: string,
  ) {
    return this.store.run(
      (draft) => advanceScheduler(draft, { queue: this.queue, id, next }, options, producerId),
      { isUrgent: true },
    );
  }

  async removeJobScheduler(id: string): Promise<number> {
    return (await this.store.run((draft) => removeScheduler(draft, this.queue, id))) ? 0 : 1;
  }

  // Changing many jobs. The cursor 0 tells BullMQ that nothing is left.

  async remove(id: string, withChildren: boolean): Promise<number> {
    return Number(await removeTree(this.store, this.ref(id), withChildren));
  }

  removeUnprocessedChildren(id: string): Promise<void> {
    return removeUnprocessedChildren(this.store, this.ref(id));
  }

  async retryFinishedJobs(state: FinishedStatus = 'failed', _count?: number, until?: number) {
    await requeue(this.store, { queue: this.queue, state, until: toNumber(until, Date.now()) });
    return 0;
  }

  async promoteJobs(): Promise<number> {
    await requeue(this.store, { queue: this.queue, state: 'delayed' });
    return 0;
  }

  async drain(withDelayed: boolean): Promise<void> {
    for (const state of ['waiting', 'delayed', 'prioritized'] as const)
      if (withDelayed || state !== 'delayed') await clean(this.store, { queue: this.queue, state });
  }

  async cleanJobsByState(type: string, until: number, limit = 0): Promise<string[]> {
    const selection = { queue: this.queue, state: toState(type), limit: toInteger(limit) || undefined };
    const isFinished = type === 'completed' || type === 'failed';
    const ids = await clean(this.store, isFinished ? { ...selection, until } : selection, until);
    await this.publishEvent({ event: 'cleaned', count: ids.length });
    return ids;
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    await obliterate(this.store, this.queue, force);
    return 0;
  }

  /** Jobs are never orphaned, since a job and its index change in one transaction. */
  removeOrphanedJobs(): Promise<number> {
    return Promise.resolve(0);
  }

  /** Does nothing: only earlier BullMQ releases wrote the priority key, and only to Redis. */
  removeDeprecatedPriorityKey(): Promise<number> {
    return Promise.resolve(0);
  }

  // Settings

  async pause(paused: boolean): Promise<void> {
    await this.store.engine.configure(this.queue, { paused });
    await this.publishEvent({ event: paused ? 'paused' : 'resumed' });
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const { concurrency, ...rest } = values;
    if (concurrency !== undefined)
      await this.store.engine.configure(this.queue, { concurrency: Number(concurrency) });
    await this.#changeMeta(Object.entries(rest).map(([name, value]) => [name, String(value)]));
    return Object.keys(values).length;
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    const before = await this.getQueueMeta();
    if (fields.includes('concurrency')) await this.store.engine.configure(this.queue, { concurrency: null });
    await this.#changeMeta(fields.map((name) => [name, undefined]));
    return fields.filter((name) => name in before).length;
  }

  #changeMeta(changes: readonly (readonly [name: string, value: string | undefined])[]): Promise<void> {
    const key = keys.meta(this.queue);
    const script = async (draft: Draft) => {
      const meta = await draft.get<Meta>(key);
      if (meta === undefined) await reserveWindow(draft, this.queue);
      if (changes.some(([name, value]) => meta?.[name] !== value))
        draft.set(key, { ...meta, ...Object.fromEntries(changes) });
    };
    return this.store.run(script, { reads: [key, keys.limiter(this.queue)], keeps: [key] });
  }

  setRateLimit(forMs: number): Promise<void> {
    return this.store.run((draft) => closeWindow(draft, this.queue, toNumber(forMs)));
  }

  async removeRateLimitKey(): Promise<number> {
    return Number(await this.store.run((draft) => resetWindow(draft, this.queue)));
  }

  // Events

  async publishEvent(event: QueueEvent): Promise<string> {
    const { revision } = await this.store.engine.transact([], toEventOps(this.queue, [event]));
    return `${revision}-0`;
  }
}

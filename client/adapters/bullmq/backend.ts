/**
 * BullMQ's `IQueueBackend`, for one `Queue`, `Worker`, `QueueEvents` or `FlowProducer`. The methods
 * that need only a store are in its base classes.
 */

import {
  ConnectionClosedError,
  type FinishedStatus,
  type IQueueBackend,
  type JobProgress,
  type KeepJobs,
  type KeysMap,
  type MinimalJob,
  type MoveToDelayedOpts,
  type MoveToWaitingChildrenOpts,
  QUEUE_EVENT_SUFFIX,
  QueueKeys,
  type RetryJobOpts,
  type RetryOptions,
  type StreamReadRaw,
} from 'bullmq';
import { toInteger, toNumber } from './arguments.js';
import { errors } from './errors.js';
import { EventReader } from './event-reader.js';
import {
  addLog,
  changePriority,
  checkState,
  promote,
  reopen,
  toJsonText,
  trimLogs,
  updateProgress,
} from './jobs/changes.js';
import { freeId } from './jobs/deduplication.js';
import { findJob, type Job, requireJob, saveData } from './jobs/job.js';
import { removeDependency } from './jobs/remove.js';
import { choosePosition, moveToDelayed, moveToWaiting } from './jobs/states.js';
import { type JobRef, keys, qualify, splitQueue } from './layout.js';
import { Presence } from './presence.js';
import { type BullmqBackendOptions, QueueCommands } from './queue-commands.js';
import type { Draft } from './store/draft.js';
import type { Store } from './store/store.js';
import { Consumer, type Fetched } from './worker/consumer.js';
import {
  ANY_TOKEN,
  awaitChildren,
  checkLock,
  countAttempt,
  fitFailure,
  type Outcome,
  pickFailure,
  toRetention,
} from './worker/finish.js';
import { measureWait } from './worker/rate-limit.js';
import type { Options } from './worker/start.js';

type Role = 'producer' | 'worker' | 'listener';
type AnyJob = Pick<MinimalJob, 'id' | 'opts' | 'parent'>;
type Removal = boolean | number | KeepJobs | undefined;

export class Backend extends QueueCommands implements IQueueBackend {
  readonly minimumBlockTimeout = 0.001;
  readonly qualifiedName: string;
  readonly keys: KeysMap;
  closing: Promise<void> | undefined;
  readonly #options: Options;
  /** The factory's store. A worker has a separate `store` for the calls of its handlers. */
  readonly #shared: Store;
  /** Each job's latest pending change in `store`. */
  readonly #changes = new Map<string, Promise<unknown>>();
  readonly #consumer: Consumer;
  readonly #events: EventReader;
  readonly #presence: Presence | undefined;
  readonly #ready: Promise<unknown>;

  constructor(
    store: Store,
    name: string,
    options: Options,
    role: Role,
    backendOptions: BullmqBackendOptions,
  ) {
    const names = new QueueKeys(options.prefix);
    // After an outage, BullMQ retries finishing a job, but not the calls that its handler made.
    super(
      role === 'worker' ? store.withoutTimeLimit() : store,
      names.getQueueQualifiedName(name),
      backendOptions,
    );
    this.qualifiedName = this.queue;
    this.keys = names.getKeys(name);
    this.#options = options;
    this.#shared = store;
    this.#consumer = new Consumer(store, this.queue, options, (error) => {
      if (this.listenerCount('error') > 0) this.emit('error', error);
    });
    this.#events = new EventReader(store, this.queue);
    const started = role === 'listener' ? this.#events.start() : undefined;
    const suffix = role === 'listener' ? QUEUE_EVENT_SUFFIX : options.name && `:w:${options.name}`;
    if (role !== 'producer') this.#presence = new Presence(store, this.queue, this.clientName(suffix));
    // Ignores failures, so that an outage at startup isn't permanent. Each call reports its own
    // failure.
    this.#ready = Promise.allSettled([started, this.#presence?.announced]);
  }

  // The connection, which belongs to the client

  async waitUntilReady(): Promise<void> {
    await this.#ready;
  }

  close(): Promise<void> {
    return (this.closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#consumer.waiter.close();
    this.#consumer.locks.endSeries();
    this.#events.close();
    await Promise.all([
      this.#presence?.close(),
      this.#consumer.ahead.release(),
      this.#shared.idle(),
      this.#closeOwnStore(),
    ]);
    this.emit('close');
  }

  /** Calls that are still pending get the client's time limit, and so do later ones. */
  async #closeOwnStore(): Promise<void> {
    const own = this.store;
    if (own === this.#shared) return;
    this.store = this.#shared;
    const cancel = () => void own.kv.close(new Error('its BullMQ connection was closed'));
    own.clock.after(own.internals.namespace.settings.timeoutMs, cancel, true);
    await own.idle();
  }

  disconnect(): Promise<void> {
    return this.close();
  }

  /** Does nothing, since BullMQ only passes the name that the constructor already announced. */
  setName(): Promise<void> {
    return Promise.resolve();
  }

  disconnectBlocking(): Promise<void> {
    this.#consumer.waiter.interrupt();
    return Promise.resolve();
  }

  reconnectBlocking(): Promise<void> {
    this.#consumer.waiter.isInterrupted = false;
    return Promise.resolve();
  }

  // Names

  forQueue(name: string, prefix = splitQueue(this.queue).prefix): Backend {
    return new Backend(this.#shared, name, { prefix }, 'producer', this.backendOptions);
  }

  toKey(id: string): string {
    return qualify(this.ref(id));
  }

  parseNodeKey(key: string) {
    const at = key.lastIndexOf(':');
    return { ...splitQueue(key.slice(0, at)), id: key.slice(at + 1) };
  }

  clientName(suffix = ''): string {
    const { prefix, queueName } = splitQueue(this.queue);
    return `${prefix}:${Buffer.from(queueName).toString('base64')}${suffix}`;
  }

  // Running jobs

  async waitForJob(seconds: number): Promise<null> {
    await this.#consumer.waiter.wait(seconds * 1000);
    return null;
  }

  async moveToActive(token: string): Promise<Fetched> {
    await this.#consumer.waiter.unlessInterrupted(this.#ready);
    return this.#consumer.fetch(token);
  }

  moveToCompleted(job: AnyJob, value: unknown, removal: Removal, token: string, fetchNext: boolean) {
    const keep = toRetention(removal ?? this.#options.removeOnComplete);
    return this.#finish(job, token, fetchNext, {
      state: 'completed',
      keep,
      fields: { returnvalue: toJsonText(value) },
    });
  }

  moveToFailed(
    job: AnyJob,
    reason: unknown,
    removal: Removal,
    token: string,
    fetchNext: boolean,
    update?: object,
  ) {
    const keep = toRetention(removal ?? this.#options.removeOnFail);
    const fields = { ...pickFailure(update), failedReason: typeof reason === 'string' ? reason : '' };
    return this.#finish(job, token, fetchNext, { state: 'failed', keep, fields });
  }

  async #finish(job: AnyJob, token: string, fetchNext: boolean, outcome: Omit<Outcome, 'finishedOn'>) {
    const finishedOn = Date.now();
    const id = String(job.id);
    const result = await this.#consumer.locks.end(id, async () => {
      await this.#changes.get(id);
      return this.#consumer.finish(job, token, { ...outcome, finishedOn }, fetchNext);
    });
    return { finishedOn, result };
  }

  async moveToDelayed(
    id: string,
    from: number,
    delay: number,
    token = ANY_TOKEN,
    options: MoveToDelayedOpts = {},
  ) {
    await this.#changeLocked(id, token, 'moveToDelayed', (draft, job) => {
      if (!draft.lacksRoom) Object.assign(job, fitFailure(draft, pickFailure(options.fieldsToUpdate)));
      if (!options.skipAttempt) countAttempt(job);
      moveToDelayed(draft, job, from, delay);
    });
    const next = options.fetchNext ? await this.#consumer.fetchNext(token) : undefined;
    return next?.[0] ? next : [];
  }

  async retryJob(id: string, lifo: boolean, token = ANY_TOKEN, options: RetryJobOpts = {}): Promise<void> {
    await this.#consumer.locks.end(id, async () => {
      await this.#consumer.promoteDueJobs();
      await this.#changeLocked(id, token, 'retryJob', (draft, job) => {
        if (!draft.lacksRoom) Object.assign(job, fitFailure(draft, pickFailure(options.fieldsToUpdate)));
        countAttempt(job);
        moveToWaiting(draft, job, choosePosition(job, lifo));
      });
    });
  }

  moveJobFromActiveToWait(id: string, token = ANY_TOKEN): Promise<number> {
    return this.#changeLocked(id, token, 'moveJobFromActiveToWait', (draft, job) => {
      moveToWaiting(draft, job, { isFirst: true });
      return measureWait(draft, this.queue, 0);
    });
  }

  async moveToWaitingChildren(id: string, token: string, { child }: MoveToWaitingChildrenOpts = {}) {
    const waits = await this.#change(id, 'moveToWaitingChildren', (draft, job) =>
      awaitChildren(draft, job, token, child),
    );
    if (waits) this.#consumer.locks.delete(id);
    return waits;
  }

  async extendLock(id: string, token: string, ttlMs: number): Promise<number> {
    return Number(await this.#consumer.locks.extend(id, token, ttlMs));
  }

  async extendLocks(ids: string[], tokens: string[], ttlMs: number): Promise<string[]> {
    const held = await Promise.all(
      ids.map((id, at) => this.#consumer.locks.extend(id, tokens[at] ?? '', ttlMs)),
    );
    return ids.filter((_, at) => !held[at]);
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    try {
      return await this.#consumer.stalls.run();
    } catch (error) {
      // BullMQ closes without waiting for the stall check, and the client may be closed next.
      if (this.closing !== undefined) return [];
      throw error;
    }
  }

  // Changing one job

  #change<T>(id: string, command: string, script: (draft: Draft, job: Job) => T | Promise<T>): Promise<T> {
    const ref = this.ref(id);
    const reads = [keys.job(ref), keys.record(ref)];
    const result = this.store.run(async (draft) => script(draft, await requireJob(draft, ref, command)), {
      reads,
      isUrgent: true,
    });
    if (this.store !== this.#shared) this.#track(ref, result);
    return result;
  }

  /**
   * Tracks a pending change. Finishing the job uses the other store, and must wait for the change.
   */
  #track(ref: JobRef, change: Promise<unknown>): void {
    const untrack = () => this.#changes.get(ref.id) === ended && this.#changes.delete(ref.id);
    const ended: Promise<unknown> = change.then(untrack, untrack);
    this.#changes.set(ref.id, ended);
    this.#shared.forget(keys.job(ref));
  }

  #changeLocked<T>(
    id: string,
    token: string,
    command: string,
    script: (draft: Draft, job: Job) => T | Promise<T>,
  ): Promise<T> {
    return this.#consumer.locks.end(id, () =>
      this.#change(id, command, async (draft, job) => {
        await checkLock(draft, job, token, command);
        return script(draft, job);
      }),
    );
  }

  retryFinishedJob({ id = '' }: AnyJob, state: FinishedStatus, options?: RetryOptions): Promise<void> {
    return this.#change(id, 'reprocessJob', async (draft, job) => {
      checkState(job, state, 'reprocessJob');
      await reopen(draft, job, options);
      moveToWaiting(draft, job, choosePosition(job, job.opts.lifo));
    });
  }

  promote(id: string): Promise<void> {
    return this.#change(id, 'promote', (draft, job) => {
      checkState(job, 'delayed', 'promote');
      promote(draft, job);
    });
  }

  changeDelay(id: string, delay: number): Promise<void> {
    return this.#change(id, 'changeDelay', (draft, job) => {
      checkState(job, 'delayed', 'changeDelay');
      moveToDelayed(draft, job, draft.now, delay);
    });
  }

  changePriority(id: string, priority = 0, lifo = false): Promise<void> {
    return this.#change(id, 'changePriority', (draft, job) => {
      changePriority(draft, job, toNumber(priority), lifo);
    });
  }

  updateData({ id = '' }: AnyJob, data: unknown): Promise<void> {
    const text = toJsonText(data);
    return this.#change(id, 'updateData', (draft, job) => saveData(draft, job, text));
  }

  updateProgress(id: string, progress: JobProgress): Promise<void> {
    return this.#change(id, 'updateProgress', (draft, job) => updateProgress(draft, job, progress));
  }

  addLog(id: string, line: unknown, keep = 0): Promise<number> {
    return this.#change(id, 'addLog', (draft, job) =>
      addLog(draft, job, String(line), toInteger(keep) || Infinity),
    );
  }

  clearLogs(id: string, keep = 0): Promise<void> {
    return this.store.run(async (draft) => {
      const job = await findJob(draft, this.ref(id));
      if (job !== undefined) trimLogs(draft, job, toInteger(keep));
    });
  }

  removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    return this.store.run((draft) => removeDependency(draft, this.ref(id), parentKey));
  }

  async removeDeduplicationKey(id: string, jobId?: string): Promise<number> {
    return Number(await this.store.run((draft) => freeId(draft, this.queue, id, jobId)));
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id);
  }

  // Events

  async readEvents(lastId: string): Promise<StreamReadRaw> {
    if (this.closing !== undefined) throw new ConnectionClosedError();
    return [['events', await this.#events.read(lastId)]];
  }

  trimEvents(): Promise<number> {
    return Promise.reject(errors.unsupported('trimEvents', 'events expire after watch.historyTime'));
  }
}

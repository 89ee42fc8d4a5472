/** The methods of BullMQ's `IQueueBackend` that only read. */

import { EventEmitter } from 'node:events';
import {
  type DependenciesOpts,
  ErrorCode,
  type IQueueBackend,
  type JobJson,
  type JobState,
  type JobType,
} from 'bullmq';
import { toInteger } from './arguments.js';
import { errors, translateError } from './errors.js';
import { findHolder } from './jobs/deduplication.js';
import { type Job, toJson } from './jobs/job.js';
import { loadText } from './jobs/long-texts.js';
import type { Child } from './jobs/parents.js';
import { type Scheduler, toHash } from './jobs/schedulers.js';
import type { IndexEntry } from './jobs/states.js';
import {
  CHILD_STATES,
  type ChildState,
  encodeNumber,
  type JobRef,
  keys,
  qualify,
  qualifyInKey,
} from './layout.js';
import { sliceRange, type Store } from './store/store.js';
import { type Metrics, toPointsKey } from './worker/metrics.js';
import { findLimit, measureWait, type Meta } from './worker/rate-limit.js';

/** What Redis answers for the time to live of a missing key. */
const NO_WINDOW = -2;
const CHILDREN_PER_PAGE = 20;
const CURSORS = {
  processed: 'nextProcessedCursor',
  ignored: 'nextIgnoredCursor',
  failed: 'nextFailedCursor',
  unprocessed: 'nextUnprocessedCursor',
} as const;

type Dependencies = Awaited<ReturnType<IQueueBackend['getDependencies']>>;

export const toState = (type: string) => (type === 'wait' ? 'waiting' : type) as JobState;

const parseResult = ({ value = 'null' }: Child): unknown => JSON.parse(value);
const readText = ({ value = '' }: Child): string => value;

function byKey<T>(children: readonly Child[], read: (child: Child) => T): Record<string, T> {
  return Object.fromEntries(children.map((child) => [qualify(child), read(child)]));
}

export class Getters extends EventEmitter {
  protected store: Store;
  protected readonly queue: string;

  constructor(store: Store, queue: string) {
    super();
    this.store = store;
    this.queue = queue;
  }

  protected ref(id: string | number): JobRef {
    // JavaScript callers may pass numeric ids, which Redis treats as strings.
    return { queue: this.queue, id: String(id) };
  }

  #findJob(id: string): Promise<Job | undefined> {
    return this.store.get<Job>(keys.job(this.ref(id)));
  }

  async #readJson(ref: JobRef): Promise<JobJson | undefined> {
    const job = await this.store.get<Job>(keys.job(ref));
    if (job === undefined || (job.data !== undefined && !job.hasParts)) return job && toJson(this.store, job);
    // A script reads the document, its data and its parts at one revision.
    return this.store.run(
      async (draft) => {
        const current = await draft.get<Job>(keys.job(ref));
        return current && toJson(draft, current);
      },
      { reads: [keys.job(ref), keys.data(ref)] },
    );
  }

  getJobData(id: string): Promise<JobJson | undefined> {
    return this.#readJson(this.ref(id));
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    return (await this.#findJob(id))?.state ?? 'unknown';
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await this.getState(id)) === toState(state);
  }

  async isFinished(id: string, withValue = false): Promise<number | [number, string]> {
    const job = await this.#findJob(id);
    const answer = (status: number, value = ''): number | [number, string] =>
      withValue ? [status, value] : status;
    if (job === undefined)
      return answer(ErrorCode.JobNotExist, errors.missingJob(qualify(this.ref(id)), 'isFinished').message);
    if (job.state !== 'completed' && job.state !== 'failed') return answer(0);
    const [status, field] =
      job.state === 'completed' ? ([1, 'returnvalue'] as const) : ([2, 'failedReason'] as const);
    return answer(status, await loadText(this.store, job, field, job[field]));
  }

  async getJobLogs(id: string, start: number, end: number, asc: boolean) {
    const prefix = keys.logs(this.ref(id));
    const [logs, count] = await Promise.all([
      this.store.slice<string>(prefix, start, end, !asc),
      this.store.count({ prefix }),
    ]);
    return { logs, count };
  }

  async getDeduplicationJobId(id: string): Promise<string | null> {
    return (
      (await findHolder(this.store, keys.deduplication(this.queue, id, this.store.engine.prefix)))?.jobId ??
      null
    );
  }

  getCounts(types: JobType[], dueBefore?: number): Promise<number[]> {
    return this.store.countEach(
      types.map((type) => {
        const prefix = type === 'repeat' ? keys.scheduler(this.queue) : keys.index(this.queue, toState(type));
        return type === 'delayed' && dueBefore !== undefined
          ? { prefix, end: prefix + encodeNumber(dueBefore) }
          : { prefix };
      }),
    );
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    const toPrefix = (priority: number) =>
      keys.index(this.queue, priority > 0 ? 'prioritized' : 'waiting') + encodeNumber(priority);
    return this.store.countEach(priorities.map((priority) => ({ prefix: toPrefix(priority) })));
  }

  getRanges(types: JobType[], start = 0, end = -1, asc = false): Promise<[string][]> {
    const read = async (state: JobState) => {
      const entries = await this.store.slice<IndexEntry>(keys.index(this.queue, state), start, end, !asc);
      const ids = entries.map(([id]) => id);
      // BullMQ reverses the result for states that Redis stores as lists.
      return (asc && (state === 'waiting' || state === 'active') ? ids.reverse() : ids) as [string];
    };
    return Promise.all(types.map(toState).map(read));
  }

  async #listChildren(id: string, state: ChildState, start = 0, end = -1): Promise<Child[]> {
    const parent = this.ref(id);
    const load = async (child: Child) => ({
      ...child,
      value: await loadText(this.store, parent, qualifyInKey(child), child.value),
    });
    return Promise.all((await this.store.slice<Child>(keys.children(parent, state), start, end)).map(load));
  }

  getDependencyCounts(id: string, states: string[]): Promise<number[]> {
    return this.store.countEach(
      states.map((state) => ({ prefix: keys.children(this.ref(id), state as ChildState) })),
    );
  }

  async getDependencies(id: string, pages: DependenciesOpts): Promise<Dependencies> {
    const paged = CHILD_STATES.filter((state) => pages[state] !== undefined);
    const result: Dependencies = {};
    for (const state of paged.length > 0 ? paged : CHILD_STATES) {
      const cursor = toInteger(pages[state]?.cursor);
      const count = toInteger(pages[state]?.count, paged.length > 0 ? CHILDREN_PER_PAGE : Infinity);
      const children = await this.#listChildren(id, state, cursor, cursor + count);
      if (paged.length > 0) result[CURSORS[state]] = children.splice(count).length > 0 ? cursor + count : 0;
      if (state === 'failed' || state === 'unprocessed') result[state] = children.map(qualify);
      else result[state] = byKey(children, state === 'processed' ? parseResult : readText);
    }
    return result;
  }

  async getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    return byKey(await this.#listChildren(id, 'processed'), readText);
  }

  async getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return byKey(await this.#listChildren(id, 'ignored'), readText);
  }

  async paginate(
    key: string,
    { start, end, fetchJobs }: { start: number; end: number; fetchJobs?: boolean },
  ) {
    const [, id, kind] = /^(.+):(processed|dependencies)$/s.exec(key.slice(this.queue.length + 1)) ?? [];
    if (id === undefined) throw errors.unsupported(`pages of ${key}`, "use the queue's getters");
    const state = kind === 'processed' ? kind : 'unprocessed';
    const children = await this.#listChildren(id, state, start, end);
    const jobs = fetchJobs ? await Promise.all(children.map((child) => this.#readJson(child))) : [];
    return {
      cursor: '0',
      items: children.map((child) => ({
        id: qualify(child),
        ...(state === 'processed' && { v: parseResult(child) }),
      })),
      total: await this.store.count({ prefix: keys.children(this.ref(id), state) }),
      jobs: jobs.filter((job) => job !== undefined),
    };
  }

  #findScheduler(id: string): Promise<Scheduler | undefined> {
    return this.store
      .get<Scheduler>(keys.scheduler(this.queue, id))
      .catch((error: unknown) => Promise.reject(translateError(error)));
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const scheduler = await this.#findScheduler(id);
    return scheduler === undefined
      ? [null, null]
      : [Object.entries(toHash(scheduler)).flat(), String(scheduler.next)];
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.#findScheduler(id)) !== undefined;
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    const scheduler = await this.#findScheduler(id);
    return scheduler === undefined ? {} : toHash(scheduler);
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const all = await this.store.list<Scheduler>({ prefix: keys.scheduler(this.queue) });
    all.sort((a, b) => a.next - b.next);
    return sliceRange(asc ? all : all.reverse(), start, end).flatMap(({ id, next }) => [id, String(next)]);
  }

  getJobSchedulersCount(): Promise<number> {
    return this.store.count({ prefix: keys.scheduler(this.queue) });
  }

  /** The pause and the concurrency are settings of the engine, so the console changes them too. */
  async getQueueMeta(): Promise<Meta> {
    const [meta, { paused, concurrency }] = await Promise.all([
      this.store.get<Meta>(keys.meta(this.queue)),
      this.store.engine.stats(this.queue),
    ]);
    return {
      ...meta,
      ...(paused === true && { paused: '1' }),
      ...(concurrency !== undefined && { concurrency: String(concurrency) }),
    };
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMeta())[field] ?? null;
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta();
    return fields.map((field) => meta[field] ?? null);
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return field in (await this.getQueueMeta());
  }

  async isMaxed(): Promise<boolean> {
    // The engine also counts a job that is claimed ahead.
    const { concurrency } = await this.store.engine.stats(this.queue);
    if (concurrency === undefined) return false;
    return (await this.store.count({ prefix: keys.index(this.queue, 'active') })) >= concurrency;
  }

  async getRateLimitTtl(maxJobs = 0): Promise<number> {
    const max = maxJobs || (await findLimit(this.store, this.queue))?.max;
    const waitMs = await measureWait(this.store, this.queue, max ?? 0);
    return max === undefined && waitMs === 0 ? NO_WINDOW : waitMs;
  }

  async getMetrics(state: string, start = 0, end = -1): Promise<[string[], string[], number]> {
    const key = keys.metrics(this.queue, state);
    const [metrics, points = []] = await Promise.all([
      this.store.get<Metrics>(key),
      this.store.get<number[]>(toPointsKey(key)),
    ]);
    const { count = 0, pointAt = 0, pointCount = 0 } = metrics ?? {};
    return [
      [count, pointAt, pointCount].map(String),
      sliceRange(points, start, end).map(String),
      points.length,
    ];
  }

  async getClientList(): Promise<string[]> {
    return [(await this.store.list<string>({ prefix: keys.clients(this.queue) })).join('\n')];
  }
}

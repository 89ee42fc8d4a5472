import type { JobJson, MinimalJob } from 'bullmq';
import { JOBS_MAX } from '../../../../api/queues.js';
import { changeEach, trim } from '../bulk.js';
import { hasCode, isConnectionError, translateError } from '../errors.js';
import { promote } from '../jobs/changes.js';
import { requireJob } from '../jobs/job.js';
import { listParentKeys } from '../jobs/parents.js';
import { keys } from '../layout.js';
import { coalesce } from '../store/coalesce.js';
import type { Draft } from '../store/draft.js';
import type { Store } from '../store/store.js';
import { ClaimAhead, HOLD_MS } from './claim-ahead.js';
import { checkChildren, checkLock, finish, type Outcome } from './finish.js';
import { JobWaiter } from './job-waiter.js';
import { LockKeeper } from './lock-keeper.js';
import { countFinished } from './metrics.js';
import { findLimit, measureWait } from './rate-limit.js';
import { StallCheck } from './stall-check.js';
import { type Claimed, failIfCancelled, listStartHints, type Options, start } from './start.js';

/** The pause after a failed fetch, since BullMQ would retry immediately. */
const REFUSAL_PAUSE_MS = 1000;
/**
 * Claiming ahead needs at least this lock duration, since part of it passes before the job starts.
 */
const AHEAD_LOCK_MS_MIN = 40 * HOLD_MS;

/** The result of a fetch, in the form that BullMQ's worker expects. */
export type Fetched = [job: JobJson | null, id: string, rateLimitMs: number, nextDueAt: number];

interface FinishScript {
  readonly script: (draft: Draft) => Promise<void>;
  readonly reads: readonly string[];
}

interface Next {
  readonly claimed: Claimed | undefined;
  /** The job was claimed ahead. */
  readonly wasAhead: boolean;
  /** When the claim was sent. */
  readonly sentAtMs: number;
}

interface StartOptions {
  /** Whether the request that starts this job may also claim the next job. */
  readonly goesAhead: boolean;
  readonly before?: FinishScript;
}

const NO_JOB: Next = { claimed: undefined, wasAhead: false, sentAtMs: 0 };

type AnyJob = Pick<MinimalJob, 'id' | 'opts' | 'parent'>;

/** Whether finishing the job can't enqueue a parent or a deduplicated job that should run next. */
const isPlain = ({ parent, opts }: Pick<JobJson, 'opts'> & { parent?: unknown }): boolean =>
  !parent && !opts.deduplication;

/** Takes and finishes the jobs of one worker. */
export class Consumer {
  readonly waiter: JobWaiter;
  readonly ahead: ClaimAhead;
  readonly stalls: StallCheck;
  readonly locks: LockKeeper;
  readonly #store: Store;
  readonly #queue: string;
  readonly #options: Options;
  readonly #onError: (error: unknown) => void;
  readonly #claimTogether;
  readonly #lookTogether;
  readonly #countTogether;
  readonly #trimTogether;
  readonly #reportTogether;
  /** Whether a job has finished since the last `drained` event. */
  #hasFinished = false;

  constructor(store: Store, queue: string, options: Options, onError: (error: unknown) => void) {
    const { clock, engine } = store;
    this.locks = new LockKeeper(store, queue, options);
    const { ttlMs } = this.locks;
    this.waiter = new JobWaiter(store, queue, options.name);
    this.ahead = new ClaimAhead(store, queue, ttlMs);
    this.stalls = new StallCheck(store, queue, options);
    this.#store = store;
    this.#queue = queue;
    this.#options = options;
    this.#onError = onError;
    this.#claimTogether = coalesce(clock, ({ length }) =>
      engine.claim(queue, Math.min(length, JOBS_MAX), ttlMs),
    );
    this.#lookTogether = coalesce(clock, () => this.#look());
    this.#countTogether = coalesce(clock, () => engine.stats(queue));
    this.#trimTogether = coalesce(clock, async (outcomes: readonly Outcome[]) => {
      const distinct = new Map(outcomes.map((one) => [JSON.stringify([one.state, one.keep]), one]));
      for (const outcome of distinct.values()) await trim(store, queue, outcome);
    });
    this.#reportTogether = coalesce(clock, () => this.#reportDrained());
  }

  /** Whether the next job can be claimed without first reading the queue's state. */
  get #hasBacklog(): boolean {
    return (this.waiter.hasReadyJobs || this.ahead.isHeld) && Date.now() < this.waiter.nextDueAt;
  }

  async fetch(token: string): Promise<Fetched> {
    const isInSeries = this.locks.beforeFetch();
    try {
      if (!isInSeries) await this.ahead.release();
      const fetched = await this.#fetch(token, this.locks.count + 1 < (this.#options.concurrency ?? 1));
      const [job, id] = fetched;
      if (job === null) this.locks.endSeries();
      // With a `nextDueAt`, BullMQ starts this job before it fills its other slots.
      return job === null ? fetched : [job, id, 0, Date.now()];
    } catch (error) {
      await new Promise<void>((resolve) => this.#store.clock.after(REFUSAL_PAUSE_MS, resolve));
      throw translateError(error);
    } finally {
      this.locks.afterFetch();
    }
  }

  /** Fetches the next job after a run has ended. Never rejects. */
  async fetchNext(token: string): Promise<Fetched | undefined> {
    if (this.waiter.isInterrupted) return undefined;
    await this.ahead.release();
    return this.#aside(this.#fetch(token, false));
  }

  async #fetch(token: string, hasFurtherSlot: boolean): Promise<Fetched> {
    const startNext = async () => this.#start(await this.#claim(), token, { goesAhead: hasFurtherSlot });
    const first = this.#hasBacklog ? await startNext() : undefined;
    if (first !== undefined) return first;
    const [seen] = (await this.waiter.unlessInterrupted(this.#lookTogether(token))) ?? [];
    const { rateLimitMs = 0, hasJobs = false } = seen ?? {};
    if (rateLimitMs > 0) return [null, '', rateLimitMs, 0];
    const second = hasJobs || this.ahead.isHeld ? await startNext() : undefined;
    const { nextDueAt } = this.waiter;
    return second ?? [null, '', 0, nextDueAt === Infinity ? 0 : nextDueAt];
  }

  /** Promotes the jobs that are due. Otherwise it only reads, so an idle worker commits nothing. */
  async #look(): Promise<{ rateLimitMs: number; hasJobs: boolean }> {
    const [store, queue] = [this.#store, this.#queue];
    await store.idle();
    const [stats, limit] = await Promise.all([
      store.engine.stats(queue),
      findLimit(store, queue, this.#options.limiter),
      this.waiter.refresh(),
    ]);
    const isDue = this.waiter.nextDueAt <= Date.now();
    if (isDue) await this.promoteDueJobs();
    const { paused = false, waiting, active, concurrency = Infinity } = stats;
    const rateLimitMs = await measureWait(store, queue, limit?.max);
    return { rateLimitMs, hasJobs: !paused && active < concurrency && (isDue || waiting > 0) };
  }

  async promoteDueJobs(): Promise<void> {
    const until = Date.now();
    if (until < this.waiter.nextDueAt) return;
    const due = { queue: this.#queue, state: 'delayed', until, limit: JOBS_MAX } as const;
    try {
      await changeEach(this.#store, due, async (draft, job) => {
        if (!(await failIfCancelled(draft, job))) promote(draft, job);
        return true;
      });
      await this.waiter.refresh();
    } catch (error) {
      if (!hasCode(error, 'disk-full')) throw error;
      // The engine promotes them a little later, and needs no room for that.
      this.waiter.nextDueAt = Date.now() + REFUSAL_PAUSE_MS;
    }
  }

  async #claim(): Promise<Next> {
    const held = await this.ahead.take();
    const sentAtMs = held?.sentAtMs ?? this.#store.clock.nowMs();
    const [{ jobs, more }, position] = held ? [held, 0] : await this.#claimTogether(undefined);
    this.waiter.hasReadyJobs = more;
    const job = jobs[position];
    return { claimed: job && { ...job, queue: this.#queue }, wasAhead: held !== undefined, sentAtMs };
  }

  /** Starts the claimed job, if any. The `before` script runs first, in the same transaction. */
  async #start(
    { claimed, wasAhead, sentAtMs }: Next,
    token: string,
    { before, ...options }: StartOptions,
  ): Promise<Fetched | undefined> {
    if (claimed === undefined) {
      if (before !== undefined) await this.#store.run(before.script, { reads: before.reads, isUrgent: true });
      return undefined;
    }
    const { queue, id, claim } = claimed;
    const goesAhead = options.goesAhead && this.locks.ttlMs >= AHEAD_LOCK_MS_MIN;
    let sendsClaim = false;
    const script = async (draft: Draft) => {
      sendsClaim = false;
      await before?.script(draft);
      const isForbidden = (wasAhead || goesAhead) && (await this.ahead.isForbidden(draft));
      if (wasAhead && isForbidden)
        return void draft.settlements.push([queue, { action: 'release', id, claim }]);
      const started = await start(draft, claimed, token, this.#options);
      const isSteady = started !== undefined && !started.isRateLimited && !started.hasStalled;
      sendsClaim = goesAhead && !isForbidden && isSteady && isPlain(started.job);
      return started;
    };
    const onSent = () => {
      if (sendsClaim && this.waiter.hasReadyJobs) this.ahead.send();
    };
    try {
      const { guesses, ...hints } = listStartHints(claimed, this.#options);
      const settings = wasAhead || goesAhead ? [keys.root(queue)] : [];
      const reads = [...(before?.reads ?? []), ...hints.reads, ...settings];
      const keeps = [...hints.keeps, ...settings];
      const started = await this.#store.run(script, { guesses, reads, keeps, onSent, isUrgent: true });
      if (started === undefined || started.isRateLimited) this.waiter.hasReadyJobs = false;
      if (started === undefined) return undefined;
      // The engine knows a long id only by its hash.
      const own = { ...claimed, id: started.job.id };
      if (!(await this.locks.add(own, token, sentAtMs))) return undefined;
      await this.stalls.admit(own, started.hasStalled);
      return [started.job, own.id, 0, 0];
    } catch (error) {
      void this.#aside(this.#store.engine.settle(queue, { action: 'release', id, claim }));
      // Also releases the job that was claimed ahead, which would otherwise overtake this job.
      void this.ahead.release();
      throw error;
    } finally {
      this.ahead.noteStart();
    }
  }

  /** Resolves with the next job, if one is asked for. */
  async finish(job: AnyJob, token: string, outcome: Outcome, fetchNext: boolean): Promise<Fetched | []> {
    const goesAhead = this.ahead.isQuick && this.#options.concurrency === 1;
    // A plain job ends in the same commit in which the next one starts.
    const startsNext = fetchNext && isPlain(job) && this.#hasBacklog;
    if (!startsNext) await this.ahead.release();
    const taken = (startsNext ? await this.#aside(this.#claim()) : undefined) ?? NO_JOB;
    const isLast = isPlain(job) && !taken.claimed && (await this.#aside(this.#hasOneJob())) === true;
    const before = this.#prepareFinish(job, token, outcome, isLast);
    let next = await this.#start(taken, token, { goesAhead, before });
    this.#hasFinished = !isLast;
    const { count = -1, age } = outcome.keep;
    const trimmed = count > 0 || age !== undefined ? this.#aside(this.#trimTogether(outcome)) : undefined;
    // Returns without waiting for the trim, since the next job's lock isn't renewed until BullMQ
    // has the job.
    if (next !== undefined) return next;
    await trimmed;
    if (isLast) return [];
    if (fetchNext) next = await this.fetchNext(token);
    if (next?.some(Boolean)) return next;
    await this.#aside(this.#reportTogether(undefined));
    return [];
  }

  /** Whether finishing this job drains the queue, so that the same commit can emit `drained`. */
  async #hasOneJob(): Promise<boolean> {
    if (this.waiter.hasReadyJobs || this.#options.limiter !== undefined) return false;
    const [{ waiting, delayed, active }] = await this.#countTogether(undefined);
    return waiting + delayed + active === 1;
  }

  async #reportDrained(): Promise<void> {
    if (!this.#hasFinished) return;
    const { waiting, active } = await this.#store.engine.stats(this.#queue);
    if (waiting + active > 0) return;
    await this.#store.run((draft) => draft.emit(this.#queue, 'drained'));
    this.#hasFinished = false;
  }

  #prepareFinish(
    { id = '', parent }: Pick<MinimalJob, 'id' | 'parent'>,
    token: string,
    outcome: Outcome,
    isLast: boolean,
  ): FinishScript {
    const ref = { queue: this.#queue, id, parent };
    const pointsMax = this.#options.metrics?.maxDataPoints;
    const script = async (draft: Draft) => {
      const job = await requireJob(draft, ref, 'moveToFinished');
      if (outcome.state === 'completed') checkChildren(job);
      await checkLock(draft, job, token, 'moveToFinished');
      await finish(draft, job, outcome);
      if (isLast) draft.emit(ref.queue, 'drained');
      if (pointsMax && !draft.lacksRoom)
        await countFinished(draft, keys.metrics(ref.queue, outcome.state), outcome.finishedOn, pointsMax);
    };
    return { script, reads: [keys.job(ref), keys.record(ref), ...listParentKeys(ref)] };
  }

  /**
   * Reports a failure of `work` as a worker error, so that it doesn't fail the job that just
   * finished.
   */
  async #aside<T>(work: Promise<T>): Promise<T | undefined> {
    try {
      return await work;
    } catch (error) {
      if (!isConnectionError(error)) this.#onError(error);
      return undefined;
    }
  }
}

import { CLAIM_TTL_MS, JOBS_MAX } from '../../../../api/queues.js';
import { changeEach } from '../bulk.js';
import { isLocked } from '../jobs/job.js';
import type { Store } from '../store/store.js';
import { type Claimed, failIfCancelled, type Options, stall } from './start.js';

/** A job that has stalled waits no longer than this for its worker's check. */
const REPORT_WAIT_MS_MAX = 1000;
/** The engine ends claims in rounds, so those of one dead worker may end this far apart. */
const EXPIRY_ROUND_MS = 100;

/** The check that BullMQ's worker makes every `stalledInterval`, and reports as `stalled`. */
export class StallCheck {
  readonly #store: Store;
  readonly #queue: string;
  readonly #options: Options;
  /** Jobs that have stalled. A check has found them, or this worker has claimed them first. */
  readonly #unreported: string[] = [];
  readonly #reportListeners = new Set<() => void>();
  #isRunning = false;

  constructor(store: Store, queue: string, options: Options) {
    this.#store = store;
    this.#queue = queue;
    this.#options = options;
  }

  /**
   * Resolves when this job may run. On Redis, `stalled` comes before that. So the job waits for its
   * report if that is near, and well within its lock, which nobody renews meanwhile.
   */
  async admit({ id, attempt }: Claimed, hasStalled: boolean): Promise<void> {
    const { skipStalledCheck, stalledInterval = Infinity, lockDuration = CLAIM_TTL_MS } = this.#options;
    if (skipStalledCheck) return;
    if (hasStalled) this.#unreported.push(id);
    // The check that is under way may have noticed the end of the job's earlier claim first.
    const awaitsReport = hasStalled || (attempt > 1 && this.#isRunning);
    const waitMs = Math.min(REPORT_WAIT_MS_MAX, lockDuration / 4);
    if (!awaitsReport || stalledInterval > waitMs) return;
    await new Promise<void>((resolve) => {
      this.#reportListeners.add(resolve);
      this.#store.clock.after(waitMs, resolve);
    });
  }

  /** Resolves with the ids of the jobs that have stalled since the last run. */
  async run(): Promise<string[]> {
    const { clock } = this.#store;
    this.#isRunning = true;
    try {
      await this.#failCancelled();
      await this.#moveStalled();
      if (this.#unreported.length === 0) return [];
      await new Promise<void>((resolve) => clock.after(EXPIRY_ROUND_MS, resolve));
      await this.#moveStalled();
      return this.#unreported.splice(0);
    } finally {
      this.#isRunning = false;
      for (const listener of this.#reportListeners) clock.soon(listener);
      this.#reportListeners.clear();
    }
  }

  async #moveStalled(): Promise<void> {
    const ids = await changeEach(this.#store, { queue: this.#queue, state: 'active' }, async (draft, job) => {
      if ((await isLocked(draft, job)) || (await failIfCancelled(draft, job))) return false;
      await stall(draft, job, this.#options);
      return true;
    });
    for (const id of ids) this.#unreported.push(id);
  }

  /** Cancelled jobs gather at the front of an index, since the others leave it. */
  async #failCancelled(): Promise<void> {
    const [store, queue] = [this.#store, this.#queue];
    for (const state of ['waiting', 'prioritized'] as const)
      while ((await changeEach(store, { queue, state, limit: 1 }, failIfCancelled)).length > 0)
        await changeEach(store, { queue, state, limit: JOBS_MAX }, failIfCancelled);
  }
}

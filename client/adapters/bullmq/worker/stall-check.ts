import { CLAIM_TTL_MS, JOBS_MAX } from '../../../../api/queues.js';
import { changeEach } from '../bulk.js';
import { isLocked } from '../jobs/job.js';
import type { Store } from '../store/store.js';
import { type Claimed, failIfCancelled, type Options, stall } from './start.js';

/**
 * The longest that a stalled job waits for its worker's check to report it before it runs again.
 */
const REPORT_WAIT_MS_MAX = 1000;
/** The engine ends claims in rounds, so those of one dead worker may end this far apart. */
const EXPIRY_ROUND_MS = 100;

/** The check that BullMQ's worker makes every `stalledInterval`, and reports as `stalled`. */
export class StallCheck {
  readonly #store: Store;
  readonly #queue: string;
  readonly #options: Options;
  /**
   * Stalled jobs that await their report: found by a check, or claimed by this worker before one.
   */
  readonly #unreported: string[] = [];
  readonly #reportListeners = new Set<() => void>();
  #isRunning = false;

  constructor(store: Store, queue: string, options: Options) {
    this.#store = store;
    this.#queue = queue;
    this.#options = options;
  }

  /**
   * Resolves when the job may run. On Redis, the `stalled` event precedes the new run, so the job
   * waits for the next check if that is due soon. The wait must be much shorter than the lock,
   * which isn't renewed meanwhile.
   */
  async admit({ id, attempt }: Claimed, hasStalled: boolean): Promise<void> {
    const { skipStalledCheck, stalledInterval = Infinity, lockDuration = CLAIM_TTL_MS } = this.#options;
    if (skipStalledCheck) return;
    if (hasStalled) this.#unreported.push(id);
    // A running check may already have found the job's earlier claim expired, and will report it.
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

  /**
   * Checks only the front of each index, where cancelled jobs collect because no worker takes them.
   */
  async #failCancelled(): Promise<void> {
    const [store, queue] = [this.#store, this.#queue];
    for (const state of ['waiting', 'prioritized'] as const)
      while ((await changeEach(store, { queue, state, limit: 1 }, failIfCancelled)).length > 0)
        await changeEach(store, { queue, state, limit: JOBS_MAX }, failIfCancelled);
  }
}

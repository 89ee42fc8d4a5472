import { CLAIM_TTL_MS, JOBS_MAX } from '../../../../api/queues.js';
import { changeEach } from '../bulk.js';
import { isLocked } from '../jobs/job.js';
import type { Store } from '../store/store.js';
import { failIfCancelled, type Options, stall } from './start.js';

/** A job that has stalled waits no longer than this for its worker's check. */
const REPORT_WAIT_MS_MAX = 1000;

/** The check that BullMQ's worker makes every `stalledInterval`, and reports as `stalled`. */
export class StallCheck {
  readonly #store: Store;
  readonly #queue: string;
  readonly #options: Options;
  /**
   * Jobs that turned out to have stalled when this worker claimed them. The next check reports
   * them.
   */
  readonly #claimed: { readonly id: string; onReported?: () => void }[] = [];

  constructor(store: Store, queue: string, options: Options) {
    this.#store = store;
    this.#queue = queue;
    this.#options = options;
  }

  /**
   * Resolves when this job may run. On Redis, `stalled` comes before that. So the job waits for the
   * next check if that is near, and well within its lock, which nobody renews meanwhile.
   */
  async report(id: string): Promise<void> {
    const { skipStalledCheck, stalledInterval = Infinity, lockDuration = CLAIM_TTL_MS } = this.#options;
    if (skipStalledCheck) return;
    const waitMs = Math.min(REPORT_WAIT_MS_MAX, lockDuration / 4);
    if (stalledInterval > waitMs) return void this.#claimed.push({ id });
    await new Promise<void>((onReported) => {
      this.#claimed.push({ id, onReported });
      this.#store.clock.after(waitMs, onReported);
    });
  }

  /** Resolves with the ids of the jobs that have stalled since the last run. */
  async run(): Promise<string[]> {
    const [store, queue] = [this.#store, this.#queue];
    const stalled = await changeEach(store, { queue, state: 'active' }, async (draft, job) => {
      if ((await isLocked(draft, job)) || (await failIfCancelled(draft, job))) return false;
      await stall(draft, job, this.#options);
      return true;
    });
    await this.#failCancelled();
    const claimed = this.#claimed.splice(0);
    for (const { onReported } of claimed) if (onReported !== undefined) store.clock.soon(onReported);
    return [...claimed.map(({ id }) => id), ...stalled];
  }

  /** Cancelled jobs gather at the front of an index, since the others leave it. */
  async #failCancelled(): Promise<void> {
    const [store, queue] = [this.#store, this.#queue];
    for (const state of ['waiting', 'prioritized'] as const)
      while ((await changeEach(store, { queue, state, limit: 1 }, failIfCancelled)).length > 0)
        await changeEach(store, { queue, state, limit: JOBS_MAX }, failIfCancelled);
  }
}

/**
 * `WorkOptions.prefetch`: how many jobs a worker claims beyond its free slots. Without it, a worker
 * with one slot waits for a commit after each job. With it, up to that many quick jobs share one
 * request and one commit. Measured with `npm run bench -- queues`: with `prefetch: 64`, such a
 * worker runs empty jobs at 11 times the rate, and the nodes take an eighth of the CPU time.
 */

import type { ClaimedJob } from '../../../../../api/types/queues.js';
import type { QueueContext } from '../../context.js';
import { readStats } from '../../listings.js';

/** A claim prefetches at most this multiple of the number of jobs in the previous claim. */
const GROWTH_MAX = 2;
/** How long prefetch pauses after a job that `isAtRisk`. */
const PAUSE_MS = 1000;
/** How often the worker reads the queue's rate limit. An answer is valid for twice as long. */
const RATE_CHECK_MS = 1000;

/** Whether a crash of the worker would make the job dead, or a suspect. */
const isAtRisk = ({ attempt, maxAttempts, wasLost }: ClaimedJob): boolean =>
  attempt >= maxAttempts || wasLost === true;

export class Prefetch {
  readonly #queue: QueueContext<unknown, unknown>;
  readonly #max: number;
  readonly #holdMs: number;
  /** How many jobs the last claim had (0 if no more were ready), and when they arrived. */
  #lastCount = 0;
  #lastMs = -Infinity;
  #pausedUntilMs = -Infinity;
  #checkedMs = -Infinity;
  /** Until then, the queue counts as having no rate limit. */
  #unlimitedUntilMs = -Infinity;

  /** @param holdMs how long a job may wait for a slot, before it is given back */
  constructor(queue: QueueContext<unknown, unknown>, max: number, holdMs: number) {
    this.#queue = queue;
    this.#max = max;
    this.#holdMs = holdMs;
  }

  /** As many jobs as would start in half of `holdMs`, at the pace of the last ones. */
  countAhead(): number {
    const nowMs = this.#queue.namespace.clock.nowMs();
    const growth = Math.min(GROWTH_MAX, this.#holdMs / 2 / (nowMs - this.#lastMs));
    const count = Math.min(this.#max, Math.floor(this.#lastCount * growth));
    if (count === 0 || nowMs < this.#pausedUntilMs) return 0;
    if (nowMs >= this.#checkedMs + RATE_CHECK_MS) void this.#checkRate(nowMs);
    return nowMs < this.#unlimitedUntilMs ? count : 0;
  }

  /** Returns false if the jobs beyond the free slots must be given back before any job starts. */
  onClaimed(jobs: readonly ClaimedJob[], more: boolean): boolean {
    this.#lastCount = more ? jobs.length : 0;
    this.#lastMs = this.#queue.namespace.clock.nowMs();
    if (!jobs.some(isAtRisk)) return true;
    this.#pausedUntilMs = this.#lastMs + PAUSE_MS;
    return false;
  }

  /** The next claim takes no job ahead. */
  reset(): void {
    this.#lastCount = 0;
  }

  /** Each claim counts against the rate of its queue, even if its job is given back. */
  async #checkRate(nowMs: number): Promise<void> {
    const { namespace, key } = this.#queue;
    const options = { consistency: 'linearizable', timeoutMs: RATE_CHECK_MS } as const;
    this.#checkedMs = nowMs;
    // If the cluster is in trouble, the claim reports that.
    const stats = await readStats(namespace, key, options).catch(() => undefined);
    if (stats !== undefined)
      this.#unlimitedUntilMs = stats.rate === undefined ? nowMs + 2 * RATE_CHECK_MS : -Infinity;
  }
}

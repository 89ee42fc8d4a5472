import { CLAIM_TTL_MS } from '../../../../api/queues.js';
import type { Clock } from '../../../clock.js';
import type { Claimed, Options } from './start.js';

/**
 * BullMQ's worker fetches a job for each free slot, one after the other. Between two fetches it
 * runs only one of the jobs that it has, and it renews no lock before a job runs. With many slots
 * or slow commits, those locks would run out. So they are renewed here while such a series lasts.
 */
export class FetchSeries {
  readonly #clock: Clock;
  readonly #options: Options;
  readonly #renew: (job: Claimed) => void;
  /** Undefined between two series. */
  #jobs: Claimed[] | undefined;
  #renewedAtMs = 0;
  #pending = 0;

  constructor(clock: Clock, options: Options, renew: (job: Claimed) => void) {
    this.#clock = clock;
    this.#options = options;
    this.#renew = renew;
  }

  /** Returns the number of slots that this series has filled, at most. */
  beforeFetch(): number {
    const { concurrency = 1, lockDuration = CLAIM_TTL_MS, skipLockRenewal = false } = this.#options;
    const nowMs = this.#clock.nowMs();
    this.#pending += 1;
    const jobs = (this.#jobs ??= []);
    // The worker has room for a further job, so the oldest ones have had their turn.
    jobs.splice(0, jobs.length + 1 - concurrency);
    if (jobs.length === 0 || nowMs - this.#renewedAtMs >= lockDuration / 4) {
      this.#renewedAtMs = nowMs;
      if (!skipLockRenewal) for (const job of jobs) this.#renew(job);
    }
    return jobs.length;
  }

  add(job: Claimed): void {
    this.#jobs?.push(job);
  }

  /** The series goes on if the next fetch follows in this turn of the event loop. */
  afterFetch(): void {
    this.#clock.soon(() => {
      this.#pending -= 1;
      if (this.#pending === 0) this.#jobs = undefined;
    });
  }
}

/**
 * BullMQ renews a job's lock only while its handler runs. Before that, the job may wait while the
 * worker fills its other slots. Afterwards, finishing it may wait for a rate limit or for other
 * calls. If the lock expired then, the job would run twice, so this class renews it in both
 * periods.
 */

import { CLAIM_TTL_MS } from '../../../../api/queues.js';
import { isConnectionError } from '../errors.js';
import type { Job } from '../jobs/job.js';
import { keys } from '../layout.js';
import type { Store } from '../store/store.js';
import type { Claimed, Options } from './start.js';

/** A worker that fetches jobs manually may abandon them, so at most this many locks are tracked. */
const LOCKS_MAX = 10_000;

interface Lock {
  readonly id: string;
  readonly token: string;
  readonly claim: string;
}

export class LockKeeper {
  readonly ttlMs: number;
  readonly #store: Store;
  readonly #queue: string;
  readonly #options: Options;
  /** This worker's locks, so that a renewal needs no read, which a rate limit could delay. */
  readonly #locks = new Map<string, Lock>();
  readonly #ending = new Set<Lock>();
  /** The jobs from consecutive fetches, whose handlers BullMQ may not have started yet. */
  #series: Lock[] = [];
  #pendingFetches = 0;
  #isScheduled = false;

  constructor(store: Store, queue: string, options: Options) {
    this.ttlMs = Math.ceil(options.lockDuration ?? CLAIM_TTL_MS);
    this.#store = store;
    this.#queue = queue;
    this.#options = options;
  }

  get count(): number {
    return this.#locks.size;
  }

  /** Resolves with false if the start has taken so long that the lock is lost. */
  async add({ id, claim }: Claimed, token: string, claimedAtMs: number): Promise<boolean> {
    const lock = { id, token, claim };
    const isOld = this.#store.clock.nowMs() - claimedAtMs >= this.ttlMs / 4;
    // If the renewal fails, assume that the lock holds: the cluster's time stops during an outage.
    if (isOld && !this.#options.skipLockRenewal && !(await this.#renew(lock, this.ttlMs).catch(() => true)))
      return false;
    this.#locks.set(id, lock);
    const [oldest] = this.#locks.size > LOCKS_MAX ? this.#locks.keys() : [];
    if (oldest !== undefined) this.#locks.delete(oldest);
    if (this.#options.concurrency === 1) return true;
    this.#series.push(lock);
    this.#endSeriesSoon();
    return true;
  }

  /** Returns whether the fetch continues a series. */
  beforeFetch(): boolean {
    this.#pendingFetches += 1;
    // The worker has a free slot, so the oldest jobs of the series must have started.
    this.#series.splice(0, this.#series.length + 1 - (this.#options.concurrency ?? 1));
    this.#schedule();
    return this.#series.length > 0;
  }

  afterFetch(): void {
    this.#pendingFetches -= 1;
    this.#endSeriesSoon();
  }

  endSeries(): void {
    this.#series = [];
  }

  /** Ends the series unless another fetch starts in this turn of the event loop. */
  #endSeriesSoon(): void {
    this.#store.clock.soon(() => {
      if (this.#pendingFetches === 0) this.endSeries();
    });
  }

  /** Keeps the lock of the job until `work` has ended its run. */
  async end<T>(id: string, work: () => Promise<T>): Promise<T> {
    const lock = this.#locks.get(id);
    if (lock === undefined) return work();
    this.#ending.add(lock);
    this.#schedule();
    try {
      const result = await work();
      this.#forget(lock);
      return result;
    } catch (error) {
      if (!isConnectionError(error)) this.#forget(lock);
      throw error;
    } finally {
      this.#ending.delete(lock);
    }
  }

  /** Forgets the lock of a job whose handler has made it wait for its children. */
  delete(id: string): void {
    this.#locks.delete(id);
  }

  /** Resolves with whether the lock still held. */
  async extend(id: string, token: string, ttlMs: number): Promise<boolean> {
    const known = this.#locks.get(id);
    if (known?.token === token) return this.#renew(known, Math.ceil(ttlMs));
    const { lock } = (await this.#store.getAtOnce<Job>(keys.job({ queue: this.#queue, id }))) ?? {};
    return lock?.token === token && this.#renew({ id, ...lock }, Math.ceil(ttlMs));
  }

  #schedule(): void {
    if (this.#isScheduled || this.#options.skipLockRenewal) return;
    this.#isScheduled = true;
    const renewAll = () => {
      this.#isScheduled = false;
      const locks = [...this.#series, ...this.#ending].filter((lock) => this.#locks.get(lock.id) === lock);
      // A failure is ignored here, since the pending call fails the same way and reports it.
      for (const lock of locks) this.#renew(lock, this.ttlMs).catch(() => undefined);
      if (locks.length > 0 || this.#pendingFetches > 0) this.#schedule();
    };
    this.#store.clock.after(this.ttlMs / 4, renewAll, true);
  }

  async #renew(lock: Lock, ttlMs: number): Promise<boolean> {
    const { id, claim } = lock;
    this.#store.forget(keys.record({ queue: this.#queue, id }));
    const isHeld = await this.#store.engine.settle(this.#queue, { action: 'extend', id, claim, ttlMs });
    if (!isHeld) this.#forget(lock);
    return isHeld;
  }

  #forget(lock: Lock): void {
    if (this.#locks.get(lock.id) === lock) this.#locks.delete(lock.id);
  }
}

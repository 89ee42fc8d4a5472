/**
 * Keeps a lock or a lease alive, and tracks how long it is certain to exist. That time starts when
 * the request is sent, which is before the server starts counting, and is shortened to allow for
 * clock drift.
 */

import type { Clock } from '../clock.js';
import { createError, invalidArgument, KVError, type KVErrorCode } from '../errors.js';
import type { LeaseOptions } from '../options.js';
import { checkDuration } from '../settings.js';
import type { KnownCluster } from '../nodes/known-cluster.js';
import { onAbort, sleep } from '../transport/signals.js';

const TTL_MS_DEFAULT = 10_000;
/** With a shorter TTL, a slow round trip or a busy event loop would lose the lock or lease. */
export const TTL_MS_MIN = 100;

/**
 * The fraction of the time to live that is relied on: clock rates of two machines differ by less
 * than 10 %, as for lease reads.
 */
export const SAFE_FRACTION = 0.9;
/** Renewing starts after this fraction of the time to live, leaving time for two more attempts. */
export const RENEWAL_FRACTION = 1 / 3;
const RETRY_MS = 50;

export interface RenewalLimits {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export interface Renewable {
  /** For messages, such as `the lease 7`. */
  readonly name: string;
  readonly ttlMs: number;
  /** When the request that acquired it was sent. */
  readonly sentMs: number;
  /** The cluster that has granted it. */
  readonly cluster: KnownCluster;
  /** Aborted when the client is closed. */
  readonly closed: readonly AbortSignal[];
  /** Called when closing the client loses the lock or lease, after its holder has been told. */
  readonly onClose?: () => void;
  /**
   * Renews it. Resolves with false if that may have failed, and with a reason if it is lost. Never
   * rejects.
   */
  renew(limits: () => RenewalLimits): Promise<boolean | string>;
}

/**
 * Most locks are released before their first renewal. Until then a renewer has only a timer and no
 * signal, since creating and aborting a signal would take much of a lock's CPU time.
 */
export class Renewer {
  readonly #clock: Clock;
  readonly #target: Renewable;
  readonly #lost = new AbortController();
  /** Called when renewals stop, for any reason. */
  readonly #onStop: (() => void)[] = [];
  #isStopped = false;
  #onRenewed: (() => void) | undefined;
  #renewals: Promise<void> | undefined;
  /** When the last successful request was sent. */
  #renewedMs: number;

  constructor(clock: Clock, target: Renewable) {
    this.#clock = clock;
    this.#target = target;
    this.#renewedMs = target.sentMs;
    const onClose = (): void => {
      this.lose('the client is closed');
      target.onClose?.();
    };
    if (target.closed.some(({ aborted }) => aborted)) onClose();
    const onReplaced = () => this.lose('the cluster was restored or replaced', 'wrong-cluster');
    if (target.cluster.isReplaced()) onReplaced();
    if (!this.isHeld()) return;
    this.#onStop.push(onAbort(target.cluster.replaced, onReplaced));
    for (const closed of target.closed) this.#onStop.push(onAbort(closed, onClose));
    const start = () => void (this.#renewals = this.#keepAlive());
    this.#onStop.push(clock.after(Math.max(0, this.#untilRenewalMs()), start, true));
  }

  /** Aborted when it is lost, but not by `stop`. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** Checks the clock itself, since a busy event loop delays timers. */
  isHeld(): boolean {
    if (this.#remainingMs() <= 0) this.lose('it could not be renewed in time');
    return !this.#isStopped;
  }

  /** If a renewal is due, resolves once one has succeeded, or renewals have stopped. */
  async catchUp(): Promise<void> {
    if (this.isHeld() && this.#untilRenewalMs() <= 0)
      await new Promise<void>((resolve) => (this.#onRenewed = resolve));
  }

  /** Calls `task` on a loss or on `stop`. Use this only while the lock or lease is held. */
  onStop(task: () => void): void {
    this.#onStop.push(task);
  }

  /** Stops renewing; resolves once no renewal is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#onRenewed?.();
    for (const callback of this.#onStop.splice(0)) callback();
    await this.#renewals;
  }

  #untilRenewalMs(): number {
    return this.#renewedMs + this.#target.ttlMs * RENEWAL_FRACTION - this.#clock.nowMs();
  }

  #remainingMs(): number {
    return this.#renewedMs + this.#target.ttlMs * SAFE_FRACTION - this.#clock.nowMs();
  }

  /** Neither a delay nor the timeout of a renewal exceeds the remaining time. */
  async #keepAlive(): Promise<void> {
    const stopped = new AbortController();
    const { signal } = stopped;
    this.#onStop.push(() => stopped.abort());
    while (this.isHeld()) {
      const isRenewed = await this.#renew(signal);
      const pauseMs = isRenewed ? this.#untilRenewalMs() : Math.min(RETRY_MS, this.#remainingMs());
      await sleep(this.#clock, pauseMs, signal, true);
    }
  }

  async #renew(signal: AbortSignal): Promise<boolean> {
    const sentMs = this.#clock.nowMs();
    const renewed = await this.#target.renew(() => ({ timeoutMs: Math.max(1, this.#remainingMs()), signal }));
    if (typeof renewed === 'string') this.lose(renewed);
    if (renewed !== true) return false;
    this.#renewedMs = sentMs;
    this.#onRenewed?.();
    return true;
  }

  lose(reason: string, code: KVErrorCode = 'timeout'): void {
    if (this.#isStopped) return;
    void this.stop();
    const message = `${this.#target.name} is lost: ${reason}`;
    this.#lost.abort(createError({ code, message, retryable: true }));
  }
}

/** The time to live in the options of a lock or lease. */
export function ttlMsOf({ ttlMs: given }: Pick<LeaseOptions, 'ttlMs'>): number {
  const ttlMs = checkDuration('ttlMs', given, TTL_MS_DEFAULT);
  if (ttlMs >= TTL_MS_MIN && Number.isInteger(ttlMs)) return ttlMs;
  throw invalidArgument('ttlMs', `ttlMs must be a whole number of at least ${TTL_MS_MIN} milliseconds`);
}

/** Awaits a release and ignores a `KVError`, since the client retries in the background. */
export async function ignoreKVError(release: Promise<unknown>): Promise<void> {
  await release.catch((error: unknown) => {
    if (!(error instanceof KVError)) throw error;
  });
}

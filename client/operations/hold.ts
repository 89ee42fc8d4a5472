/**
 * Keeps a lock or a lease alive, and tracks how long it is certain to exist. That time starts when
 * the request is sent, which is before the server starts counting, and is shortened to allow for
 * clock drift.
 */

import { createError, invalidArgument, KVError } from '../errors.js';
import type { CallOptions } from '../options.js';
import { duration } from '../settings.js';
import { onAbort, sleep } from '../transport/signals.js';

const TTL_MS_DEFAULT = 10_000;
/** With less, a slow round trip or a busy event loop would lose it. */
const TTL_MS_MIN = 100;

/**
 * The fraction of the time to live that is relied on: clock rates of two machines differ by less
 * than 10 %, as for lease reads.
 */
const USED_SHARE = 0.9;
/**
 * Renewals begin after this fraction of the time to live, which leaves time for two more attempts.
 */
const RENEWAL_SHARE = 1 / 3;
const RETRY_MS = 50;

const now = () => performance.now();

export interface Held {
  /** For messages, such as `the lease 7`. */
  readonly name: string;
  readonly ttlMs: number;
  /** When the request that acquired it was sent. */
  readonly sentMs: number;
  /** Aborted when the client is closed. */
  readonly closed: readonly AbortSignal[];
  /**
   * Renews it. Resolves with false if that may have failed, and with a reason if it is lost. Never
   * rejects.
   */
  renew(limits: () => CallOptions): Promise<boolean | string>;
}

export class Hold {
  readonly #held: Held;
  readonly #lost = new AbortController();
  /** Aborted when renewals stop, for any reason. */
  readonly #over = new AbortController();
  readonly #renewals: Promise<void>;
  /** When the last successful request was sent. */
  #sinceMs: number;

  constructor(held: Held) {
    this.#held = held;
    this.#sinceMs = held.sentMs;
    const ignored = held.closed.map((closed) => onAbort(closed, () => this.#lose('the client is closed')));
    onAbort(this.#over.signal, () => {
      for (const ignore of ignored) ignore();
    });
    this.#renewals = this.#keepAlive();
  }

  /** Aborted when it is lost, but not by `stop`. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** Checks the clock itself, since a busy event loop delays timers. */
  isHeld(): boolean {
    if (this.#leftMs() <= 0) this.#lose('it could not be kept alive in time');
    return !this.#over.signal.aborted;
  }

  /** Stops renewing; resolves once no renewal is in flight. */
  end(): Promise<void> {
    this.#over.abort();
    return this.#renewals;
  }

  #leftMs(): number {
    return this.#sinceMs + this.#held.ttlMs * USED_SHARE - now();
  }

  /** Neither a delay nor the timeout of a renewal exceeds the remaining time. */
  async #keepAlive(): Promise<void> {
    const { ttlMs } = this.#held;
    const { signal } = this.#over;
    while (this.isHeld()) {
      await sleep(this.#sinceMs + ttlMs * RENEWAL_SHARE - now(), signal, true);
      while (this.isHeld() && !(await this.#renew()))
        await sleep(Math.min(RETRY_MS, this.#leftMs()), signal, true);
    }
  }

  async #renew(): Promise<boolean> {
    const sentMs = now();
    const { signal } = this.#over;
    const renewed = await this.#held.renew(() => ({ timeoutMs: Math.max(1, this.#leftMs()), signal }));
    if (typeof renewed === 'string') this.#lose(renewed);
    if (renewed === true) this.#sinceMs = sentMs;
    return renewed === true;
  }

  #lose(why: string): void {
    if (this.#over.signal.aborted) return;
    this.#over.abort();
    const message = `${this.#held.name} is lost: ${why}`;
    this.#lost.abort(createError({ code: 'timeout', message, retryable: true }));
  }
}

/** The time to live in the options of a lock or lease. */
export function ttlMsOf({ ttlMs: given }: { readonly ttlMs?: number | undefined }): number {
  const ttlMs = duration('ttlMs', given, TTL_MS_DEFAULT);
  if (ttlMs >= TTL_MS_MIN && Number.isInteger(ttlMs)) return ttlMs;
  throw invalidArgument('ttlMs', `ttlMs must be a whole number of at least ${TTL_MS_MIN} milliseconds`);
}

/** Awaits a release and ignores a `KVError`, since the lock or lease expires anyway. */
export async function released(release: Promise<unknown>): Promise<void> {
  await release.catch((error: unknown) => {
    if (!(error instanceof KVError)) throw error;
  });
}

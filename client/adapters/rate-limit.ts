/** A store for `express-rate-limit`: one counter for each client, which expires with its window. */

import type { KVClient } from '../client.js';
import { codecs } from '../codec.js';
import { invalidArgument, KVError } from '../errors.js';
import { checkKnownOptions } from '../settings.js';
import { checkClient, checkPrefix } from './check-client.js';
import { toExpiryDate } from './to-expiry-date.js';

const PREFIX_DEFAULT = 'rate-limits/';
/** Precedes the client's key, which may be empty. */
const HITS = 'hits/';
/**
 * A window that is too long by more than this is shortened. Either the application's clock is
 * ahead, or the counter was started with an earlier, longer `windowMs`.
 */
const SKEW_MS_MAX = 1000;

export interface RateLimitStoreOptions {
  /** The prefix of all keys. Use a different prefix for each limiter. Default: `rate-limits/`. */
  prefix?: string | undefined;
}

/** The requests of a client in its current window. */
export interface RateLimitHits {
  readonly totalHits: number;
  /** The end of the window. */
  readonly resetTime: Date | undefined;
}

/** The methods that `express-rate-limit` calls. */
export interface RateLimitStore {
  readonly prefix: string;
  /**
   * Receives the limiter's options. `passOnStoreError` enables `failFast` for the store's calls.
   */
  init(options: { readonly windowMs: number; readonly passOnStoreError?: boolean }): void;
  /** Counts a request. The first one starts the window. */
  increment(key: string): Promise<RateLimitHits>;
  /** Subtracts a request from the count. */
  decrement(key: string): Promise<void>;
  /** Resolves with undefined if the client has no current window. */
  get(key: string): Promise<RateLimitHits | undefined>;
  /** Resets a client's window. */
  resetKey(key: string): Promise<void>;
  /** Resets every client's window. */
  resetAll(): Promise<void>;
}

/**
 * Creates a store for `express-rate-limit`: `rateLimit({ store: rateLimitStore(kv) })`.
 *
 * @throws {InvalidArgumentError} names the invalid argument.
 */
export function rateLimitStore<V>(kv: KVClient<V>, options: RateLimitStoreOptions = {}): RateLimitStore {
  checkClient(kv);
  checkKnownOptions(options, ['prefix'], '');
  const { prefix = PREFIX_DEFAULT } = options;
  const codec = codecs.json<number>();
  let counters = kv.namespace(checkPrefix(prefix), { codec });
  let windowMs: number | undefined;
  return {
    prefix,
    init(limiter) {
      windowMs = Math.ceil(limiter.windowMs);
      if (limiter.passOnStoreError === true) counters = kv.namespace(prefix, { codec, failFast: true });
    },
    async increment(key) {
      if (windowMs === undefined)
        throw invalidArgument('windowMs', 'the store has no windowMs: pass it to rateLimit, or call init');
      const expiresAt = toExpiryDate(Date.now() + windowMs);
      const entry = await counters.incrementEntry(HITS + key, 1, { expiresAt });
      const { value, ttlMs = 0 } = entry;
      // A wrong clock of the application must neither lift the limit nor lock a client out.
      if (value === 1 && ttlMs === 0)
        return toHits(await counters.incrementEntry(HITS + key, 1, { ttlMs: windowMs }));
      if (ttlMs <= windowMs + SKEW_MS_MAX) return toHits(entry);
      await counters.expire(HITS + key, `${windowMs}ms`);
      return toHits({ value, ttlMs: windowMs });
    },
    async decrement(key) {
      try {
        await counters.increment(HITS + key, -1, { min: 0 });
      } catch (error) {
        // The window has ended since the request was counted.
        if (!(error instanceof KVError && error.code === 'out-of-bounds')) throw error;
      }
    },
    async get(key) {
      const entry = await counters.getEntry(HITS + key);
      return entry && toHits(entry);
    },
    async resetKey(key) {
      await counters.delete(HITS + key);
    },
    async resetAll() {
      await counters.deletePrefix(HITS);
    },
  };
}

function toHits({ value, ttlMs }: { readonly value: number; readonly ttlMs?: number }): RateLimitHits {
  return { totalHits: value, resetTime: ttlMs === undefined ? undefined : new Date(Date.now() + ttlMs) };
}

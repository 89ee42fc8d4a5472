/** A store for `express-rate-limit`: one counter for each client, which expires with its window. */

import type { KVClient } from '../client.js';
import { codecs } from '../codec.js';
import { invalidArgument, KVError } from '../errors.js';
import { checkKnownOptions } from '../settings.js';
import { checkClient, openNamespace } from './check-client.js';
import { toTtl } from './to-ttl.js';

const PREFIX_DEFAULT = 'rate-limits/';
const HITS = 'hits/';

export interface RateLimitStoreOptions {
  /**
   * The prefix of all keys. Limiters share their counters if they have the same prefix, window and
   * limit. Default: `rate-limits/`.
   */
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
  init(options: {
    readonly windowMs: number;
    readonly limit?: unknown;
    readonly passOnStoreError?: boolean;
  }): void;
  /** Counts a request. The first one starts the window. */
  increment(key: string): Promise<RateLimitHits>;
  /** Subtracts a request from the count. */
  decrement(key: string): Promise<void>;
  /** Resolves with undefined if the client has no current window. */
  get(key: string): Promise<RateLimitHits | undefined>;
  /** Resets a client's window. Without a limiter, it does so for all limiters with the prefix. */
  resetKey(key: string): Promise<void>;
  /** Like `resetKey` for every client. */
  resetAll(): Promise<void>;
}

/** Creates a store for `express-rate-limit`: `rateLimit({ store: rateLimitStore(kv) })`. */
export function rateLimitStore<V>(kv: KVClient<V>, options: RateLimitStoreOptions = {}): RateLimitStore {
  checkClient(kv);
  checkKnownOptions(options, ['prefix'], '');
  const { prefix = PREFIX_DEFAULT } = options;
  const codec = codecs.json<number>();
  let counters = openNamespace(kv, prefix, { codec });
  let windowMs = 0;
  /** Precedes the client's key. It is empty until the limiter has called `init`. */
  let scope = '';
  const toKey = (key: string): string => {
    if (scope !== '') return scope + key;
    throw invalidArgument(
      'windowMs',
      "the store has no windowMs: pass it to rateLimit, or call its init with the limiter's windowMs and limit",
    );
  };
  return {
    // The limiter compares prefixes to detect that a request is counted twice.
    get prefix() {
      return prefix + scope;
    },
    init(limiter) {
      windowMs = Math.ceil(limiter.windowMs);
      // A limit from the environment is a string.
      const limit = Number(limiter.limit);
      scope = `${HITS}${windowMs}/${Number.isNaN(limit) ? 'dynamic' : limit}/`;
      if (limiter.passOnStoreError === true) counters = openNamespace(kv, prefix, { codec, failFast: true });
    },
    async increment(key) {
      return toHits(await counters.incrementEntry(toKey(key), 1, { ttlMs: toTtl(windowMs) }));
    },
    async decrement(key) {
      try {
        await counters.increment(toKey(key), -1, { min: 0 });
      } catch (error) {
        // The window has ended since the request was counted.
        if (!(error instanceof KVError && error.code === 'out-of-bounds')) throw error;
      }
    },
    async get(key) {
      const entry = await counters.getEntry(toKey(key));
      return entry && toHits(entry);
    },
    async resetKey(key) {
      const scopes = scope === '' ? await listScopes(counters) : [scope];
      await Promise.all(scopes.map((one) => counters.delete(one + key)));
    },
    async resetAll() {
      await counters.deletePrefix(scope || HITS);
    },
  };
}

/** The folders `hits/<windowMs>/<limit>/` that have counters. */
async function listScopes(counters: KVClient<number>, prefix = HITS): Promise<string[]> {
  const scopes: string[] = [];
  for await (const { folders } of counters.listPages({ prefix, delimiter: '/', keysOnly: true }))
    for (const { prefix: folder } of folders)
      scopes.push(...(prefix === HITS ? await listScopes(counters, folder) : [folder]));
  return scopes;
}

function toHits({ value, ttlMs }: { readonly value: number; readonly ttlMs?: number }): RateLimitHits {
  return { totalHits: value, resetTime: ttlMs === undefined ? undefined : new Date(Date.now() + ttlMs) };
}

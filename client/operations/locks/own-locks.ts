/** What a client knows of its own locks, by their keys with the prefix of the namespace. */

import type { ClientContext } from '../../calls/context.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import { waitWithin } from '../hold.js';

export class OwnLocks {
  /** For each key, its locks, permits or leaderships that are held. */
  readonly #holds = new Map<string, Set<object>>();
  /** The pending releases that the client's ordering of calls by key doesn't cover. */
  readonly #releases = new Map<string, Set<Promise<unknown>>>();

  /** Returns a function to call when the lock is no longer held. */
  addHold(key: string): () => void {
    return addTo(this.#holds, key, {});
  }

  countHolds(key: string): number {
    return this.#holds.get(key)?.size ?? 0;
  }

  addRelease(key: string, release: Promise<unknown>): void {
    const remove = addTo(this.#releases, key, release);
    release.then(remove, remove);
  }

  /** Resolves when the pending releases have ended. Undefined if there is none. */
  findReleases(key: string): Promise<PromiseSettledResult<unknown>[]> | undefined {
    const pending = this.#releases.get(key);
    return pending && Promise.allSettled(pending);
  }
}

/**
 * Waits for the client's pending releases of the key, within the limits of the call that follows
 * them. Resolves with the time limit that is left for that call. Undefined if there is no release.
 */
export function followReleases(
  namespace: Namespace<unknown>,
  key: string,
  { signal, timeoutMs }: CallOptions,
): Promise<CallOptions['timeoutMs']> | undefined {
  const releases = findOwnLocks(namespace.context).findReleases(namespace.prefix + key);
  if (releases === undefined) return undefined;
  const limitMs = namespace.limitsFor({ timeoutMs }, key).timeoutMs;
  const what = `this client's earlier release of ${JSON.stringify(key)}`;
  return waitWithin(namespace, releases, limitMs, { signal, key }, what).then(async (leftMs) => {
    // The client's default timeout restarts when an earlier call is answered, as in a burst.
    const isAnswered = (await releases).every(({ status }) => status === 'fulfilled');
    return timeoutMs === undefined && isAnswered ? undefined : leftMs;
  });
}

/** Returns a function that removes the item. */
function addTo<T>(sets: Map<string, Set<T>>, key: string, item: T): () => void {
  const set = sets.get(key) ?? new Set();
  sets.set(key, set.add(item));
  return () => {
    if (set.delete(item) && set.size === 0) sets.delete(key);
  };
}

const byClient = new WeakMap<ClientContext, OwnLocks>();

export function findOwnLocks(context: ClientContext): OwnLocks {
  const locks = byClient.get(context) ?? new OwnLocks();
  byClient.set(context, locks);
  return locks;
}

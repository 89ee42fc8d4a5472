/** What a client knows of its own locks, by their keys with the prefix of the namespace. */

import type { ClientContext } from '../../calls/context.js';
import { invalidArgument } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { CallOptions } from '../../options.js';
import { waitWithin } from '../hold.js';

type HoldKind = 'lock' | 'permit' | 'leadership' | 'registration';

export class OwnLocks {
  registrations = 0;
  /** For each key, its locks, permits, leaderships or registrations that are held. */
  readonly #holds = new Map<string, Set<{ readonly kind: HoldKind }>>();
  /** The pending releases that the client's ordering of calls by key doesn't cover. */
  readonly #releases = new Map<string, Set<Promise<unknown>>>();

  /** Returns a function to call when the lock is no longer held. */
  addHold(key: string, kind: HoldKind): () => void {
    return addTo(this.#holds, key, { kind });
  }

  countHolds(key: string): number {
    return this.#holds.get(key)?.size ?? 0;
  }

  /** A permit is listed under the name of its semaphore, which is not its key. */
  findKind(key: string): HoldKind | undefined {
    const holds = this.#holds.size === 0 ? undefined : this.#holds.get(key);
    return holds && [...holds].find(({ kind }) => kind !== 'permit')?.kind;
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

/** Refuses a write that would end one of the client's holds, and leave a key that never expires. */
export function refuseOwnKey({ context, prefix }: Namespace<unknown>, key: string): void {
  const kind = byClient.get(context)?.findKind(prefix + key);
  if (kind === undefined) return;
  const remedy = kind === 'registration' ? 'call registration.update()' : 'use another key for the data';
  throw invalidArgument('key', `${JSON.stringify(key)} is the key of this client's ${kind}; ${remedy}`);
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

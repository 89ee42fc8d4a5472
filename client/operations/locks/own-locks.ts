/** What a client knows of its own locks, by their keys with the prefix of the namespace. */

import type { ClientContext } from '../../calls/call.js';

export class OwnLocks {
  /** The pending releases that have no place in the order of their key. */
  readonly #releases = new Map<string, Set<Promise<unknown>>>();

  addRelease(key: string, release: Promise<unknown>): void {
    const pending = this.#releases.get(key) ?? new Set();
    this.#releases.set(key, pending.add(release));
    const remove = (): void => {
      pending.delete(release);
      if (pending.size === 0) this.#releases.delete(key);
    };
    release.then(remove, remove);
  }

  /** Resolves when the pending releases have ended. Undefined if there is none. */
  findReleases(key: string): Promise<unknown> | undefined {
    const pending = this.#releases.get(key);
    return pending && Promise.allSettled(pending);
  }
}

const byClient = new WeakMap<ClientContext, OwnLocks>();

export function findOwnLocks(context: ClientContext): OwnLocks {
  const locks = byClient.get(context) ?? new OwnLocks();
  byClient.set(context, locks);
  return locks;
}

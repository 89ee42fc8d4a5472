/** What an adapter needs of a client beyond its public methods. */

import type { Namespace } from './namespace.js';
import { readEntry } from './operations/keys.js';
import { type Poller, subscribe, type Subscriber } from './operations/queues/poller.js';
import type { KVEntry } from './types.js';

/** A global symbol, since the client of an embedded node comes from another copy of the SDK. */
export const INTERNALS = Symbol.for('quorumkv.internals');

/** An option of `namespace` that only adapters pass. */
export const FOR_ADAPTER = Symbol.for('quorumkv.forAdapter');

export interface Internals {
  readonly namespace: Namespace<unknown>;
  readonly subscribe: (subscriber: Subscriber) => Poller;
  /** A linearizable `getEntry` that keeps the key out of URLs. */
  readonly getSecretEntry: (key: string) => Promise<KVEntry<unknown> | undefined>;
}

export function exposeInternals(client: object, namespace: Namespace<unknown>): void {
  const value: Internals = {
    namespace,
    subscribe: (subscriber) => subscribe(namespace.context, subscriber),
    getSecretEntry: (key) => readEntry(namespace, key, {}, 'secret'),
  };
  Object.defineProperty(client, INTERNALS, { value });
}

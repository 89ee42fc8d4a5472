/** What an adapter needs of a client beyond its public methods. */

import type { Namespace } from './namespace.js';
import { type Poller, subscribe, type Subscriber } from './operations/queues/poller.js';

/** A global symbol, since the client of an embedded node comes from another copy of the SDK. */
export const INTERNALS = Symbol.for('quorumkv.internals');

export interface Internals {
  readonly namespace: Namespace<unknown>;
  readonly subscribe: (subscriber: Subscriber) => Poller;
}

export function exposeInternals(client: object, namespace: Namespace<unknown>): void {
  const value: Internals = { namespace, subscribe: (subscriber) => subscribe(namespace.context, subscriber) };
  Object.defineProperty(client, INTERNALS, { value });
}

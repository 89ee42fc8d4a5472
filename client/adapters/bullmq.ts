/** `quorumkv/bullmq`. `docs/internals/bullmq.md` explains how it works. */

import { type BackendFactory, type IQueueBackend, Queue } from 'bullmq';
import { type AnyClient, checkClient } from './check-client.js';
import { Backend } from './bullmq/backend.js';
import { errors } from './bullmq/errors.js';
import type { BullmqBackendOptions } from './bullmq/queue-commands.js';
import { Store } from './bullmq/store/store.js';
import type { KVClient } from '../client.js';
import { checkFlag, checkKnownOptions } from '../settings.js';

export type { BullmqBackendOptions };

/** BullMQ 5 has no backends, and a later major release may change what they must do. */
function checkRelease(): void {
  // BullMQ exports no version, but each queue stores it.
  const meta = Reflect.get(Queue.prototype, 'metaValues', { libName: '' }) as
    | { version?: string }
    | undefined;
  const version = meta?.version?.slice(1) ?? 'of an unknown version';
  if (!version.startsWith('6.')) throw errors.unsupported(`BullMQ ${version}`, 'install BullMQ 6');
}

/**
 * Lets BullMQ 6 keep its queues in quorumkv. Pass the result to its `setDefaultBackendFactory`.
 * Closing a queue or a worker leaves the client open. Throws with any other major version of
 * BullMQ.
 */
export function bullmqBackend(
  kv: AnyClient,
  backendOptions: BullmqBackendOptions = {},
): BackendFactory<IQueueBackend, unknown> {
  checkClient(kv);
  checkKnownOptions(backendOptions, ['repeatPromotedJobs'], '');
  checkFlag('repeatPromotedJobs', backendOptions.repeatPromotedJobs, false);
  checkRelease();
  const store = new Store(kv as KVClient<unknown>);
  return (name, options, { blocking = false, withBlockingConnection = false } = {}) => {
    const role = withBlockingConnection ? 'worker' : blocking ? 'listener' : 'producer';
    return new Backend(store, name, options, role, backendOptions);
  };
}

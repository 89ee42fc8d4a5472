/** Inside a transaction, data goes through `tx`: other calls are neither checked nor undone. */

import { invalidArgument } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import type { ReadOptions } from '../../options.js';

/** What to do instead of a method, if `tx` can do its work. */
const REMEDIES: Readonly<Record<string, string>> = {
  get: 'use tx.get',
  getEntry: 'use tx.getEntry',
  getMany: 'use tx.getMany',
  has: 'use tx.has',
  list: 'use tx.list',
  count: 'use tx.count',
  set: 'use tx.set',
  increment: 'use tx.increment',
  update: 'use tx.get and tx.set',
  expire: 'use tx.get and tx.set',
  delete: 'use tx.delete',
  getAndDelete: 'use tx.get and tx.delete',
  deletePrefix: 'use tx.list and tx.delete',
  publish: 'use tx.publish',
  transact: 'pass tx to the code that needs it',
  transaction: 'read and write through tx',
  commit: 'add its writes to tx',
  'lease.set': 'use tx.set with { lease: lease.id }',
  'queue.enqueue': 'use tx.enqueue',
  'queue.cancel': 'use tx.cancel',
  'queue.send': 'use tx.send',
  'job.transact': 'pass tx to the code that needs it',
};

/**
 * Throws if an open callback of this client's `transact` makes the call.
 *
 * @param read the options of a read, which passes if it doesn't ask for the current keys
 */
export function refuseInCallback(namespace: Namespace<unknown>, method: string, read?: ReadOptions): void {
  if (!namespace.context.callbacks.isInside || namespace.settings.isAdapter) return;
  if (read !== undefined && (read.revision !== undefined || namespace.consistencyFor(read) === 'stale'))
    return;
  const remedy = method in REMEDIES ? `${REMEDIES[method]}, or ` : '';
  throw invalidArgument(
    'tx',
    `${method} was called inside the callback of transact, but is not part of the transaction; ${remedy}move the call outside`,
  );
}

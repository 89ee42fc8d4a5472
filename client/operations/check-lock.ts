import { invalidArgument } from '../errors.js';
import { isRecord } from '../json.js';
import type { Lock } from '../lock-types.js';
import type { Atomic, Leadership } from '../types.js';
import { LOCK_RULE } from './checks.js';

/**
 * Makes a transaction commit only while a lock, a permit or a leadership is held, and returns the
 * transaction. If the lock is released or lost, the result of `commit` has the lock's key in
 * `failed`. The lock may belong to any namespace.
 *
 * @throws {InvalidArgumentError} the lock was acquired through a different client.
 */
export function checkLock<V>(atomic: Atomic<V>, lock: Lock | Leadership): Atomic<V> {
  if (!isRecord(atomic) || typeof atomic.check !== 'function')
    throw invalidArgument('atomic', 'atomic must be a transaction returned by atomic()');
  if (!isRecord(lock)) throw invalidArgument('lock', LOCK_RULE);
  return atomic.check(lock);
}

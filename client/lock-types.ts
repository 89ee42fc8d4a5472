/// <reference lib="esnext.disposable" preserve="true" />

/** The public types of locks and semaphores. */

import type { CallOptions, LockOptions } from './options.js';

/** A lock that several clients hold at once. */
export interface Semaphore {
  readonly name: string;
  readonly permits: number;
  /**
   * Acquires one permit, waiting in line if none is free. A permit is a lock whose key is
   * `<name>/permit-<number>`.
   *
   * @throws {ConflictError} others held every permit until `waitMs` elapsed.
   */
  acquire(options?: LockOptions): Promise<Lock>;
}

/** A lock that is held until it is released or lost. */
export interface Lock extends AsyncDisposable {
  /** The key of the lock. */
  readonly key: string;
  /**
   * The fencing token: larger for every later holder. Pass it to the resource that the lock
   * protects, which must refuse smaller tokens: a holder whose process was suspended may act before
   * it notices that the lock is lost. For writes to this store, use `Atomic.check`.
   */
  readonly token: number;
  /**
   * Aborted when the lock ends. The reason is a `KVError`, whose code is `released` after
   * `release`. Any other code means that the lock is lost: it could not be renewed in time, or
   * another client has changed the key.
   */
  readonly signal: AbortSignal;
  /** Whether the lock is certainly still held, according to the local monotonic clock. */
  isHeld(): boolean;
  /**
   * Waits for the writes that this client began while it held the lock, aborts `signal`, and
   * releases the lock. Resolves with false if it was already lost. If this call times out, is
   * aborted or meets an outage, the client finishes the release in the background.
   */
  release(options?: CallOptions): Promise<boolean>;
  /** Calls `release`, but ignores failures, since the client retries in the background. */
  [Symbol.asyncDispose](): Promise<void>;
}

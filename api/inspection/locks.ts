/** The answer to `GET /locks`. */

export const LOCKS_LIMIT_MAX = 100;
/** The waiters that are listed for one lock. */
export const LOCK_WAITERS_MAX = 20;

/** A client that holds a lock, or waits for it. */
export interface LockContender {
  /** The key that it has written; absent for a waiter of the SDK, which writes none. */
  readonly key?: string;
  /** What it calls itself: the `holder` of the SDK, or the value of an etcd election. */
  readonly name?: string;
  readonly lease?: string;
  /** The time until its key expires, unless it is renewed. */
  readonly ttlLeftMs?: number;
  /** The revision that created its key. For the SDK, this is the fencing token. */
  readonly createRevision?: string;
  /** For a holder: the time of that revision in RFC 3339, while the history has it. */
  readonly created?: string;
}

export interface LockSummary {
  readonly name: string;
  /** `sdk`: a key of `KVClient.lock`; `etcd`: a lock or an election by etcd's recipe. */
  readonly kind: 'sdk' | 'etcd';
  readonly holder: LockContender;
  /** The first `LOCK_WAITERS_MAX`, in the order in which they will get the lock. */
  readonly waiters: readonly LockContender[];
  readonly waiterCount: number;
}

export interface LocksResponse {
  /** In the order of their names. */
  readonly locks: readonly LockSummary[];
  /** For the next page; null on the last one. */
  readonly cursor: string | null;
  /** False if there were too many keys to search, so that locks may be missing. */
  readonly complete: boolean;
}

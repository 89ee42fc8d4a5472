/**
 * Callbacks through which the queue layer keeps its own rows consistent with the keys.
 * `state-machine/queues/hooks.ts` is the only implementation. Each working set gets its own
 * instance.
 */

import type { LeaseId } from './codec/integers.js';
import type { Expiry } from './layout/deadlines.js';
import type { RowReads } from './row-reads.js';

/** What a command writes. */
export interface NewValue extends Expiry {
  readonly value: Uint8Array;
  /** Absent or 0 for no lease. */
  readonly lease?: LeaseId | undefined;
  /** The expiry applies only if the key has no deadline, and `lease` only if it has no lease. */
  readonly keepTtl?: boolean | undefined;
}

export interface Hooks {
  /** Called before a client's `set` or `expire`. Returns the value and options to write instead. */
  beforeWrite(key: string, write: NewValue): NewValue;
  /** Called after every change of a key. `before` or `after` is undefined if the key is missing. */
  afterChange(key: string, before: Buffer | undefined, after: Buffer | undefined): void;
  /** Returns false if keep rules must never record this key's changes. */
  mayKeepChanges(key: string): boolean;
  /**
   * Returns false if the key stays visible after its deadline, until the `expire` hook handles it.
   */
  endsAtDeadline(key: string): boolean;
  /**
   * Lets the queue layer handle some of the expired keys first, in its own order. Returns how many
   * it handled, and the remaining keys.
   */
  beforeExpiry(
    keys: readonly string[],
  ): RowReads<{ readonly count: number; readonly others: readonly string[] }>;
  /** Returns true if the hook has handled the expired key. Otherwise the caller deletes the key. */
  expire(key: string): RowReads<boolean>;
  /** Called after the state was upgraded from the format `before`. */
  afterUpgrade(before: number): RowReads;
  /** Called after each command and each continuation. Usually returns undefined: nothing to do. */
  afterCommand(): RowReads | undefined;
  afterEntry(): RowReads | undefined;
  afterBatch(): void;
}

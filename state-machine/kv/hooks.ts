/**
 * The places at which the layer above keeps its own rows in step with the keys. The list is fixed,
 * and `state-machine/queues/hooks.ts` is its only implementation. Each working set has hooks of its
 * own.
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
  /** Returns what a `set` or an `expire` of a client really writes to the key. */
  beforeWrite(key: string, write: NewValue): NewValue;
  /** Follows every change of a key. A record is undefined where the key is missing. */
  afterChange(key: string, before: Buffer | undefined, after: Buffer | undefined): void;
  /** False for a key whose changes no rule keeps. */
  mayKeepChanges(key: string): boolean;
  /** False for a key that stays visible past its deadline, until `expire` takes care of it. */
  endsAtDeadline(key: string): boolean;
  /** May take care of expired keys in an order of its own. Returns their number, and the others. */
  beforeExpiry(
    keys: readonly string[],
  ): RowReads<{ readonly count: number; readonly others: readonly string[] }>;
  /** Returns true if it has taken care of the expired key, which is otherwise deleted. */
  expire(key: string): RowReads<boolean>;
  /** The state has now a newer format than `before`. */
  afterUpgrade(before: number): RowReads;
  /** Also called after each continuation. Undefined if there is nothing to do, as is usual. */
  afterCommand(): RowReads | undefined;
  afterEntry(): RowReads | undefined;
  afterBatch(): void;
}

/**
 * Decides when committed entries are applied. A leader applies them at once, since clients wait for
 * the results, and so does a follower on which requests wait. Otherwise a follower first
 * acknowledges the append that it is writing, since the leader waits for that. If no watch waits
 * either, all that is committed by the next tick is applied then, in one batch. That leaves the
 * CPU to the leader: with one put at a time, a cluster on one machine does 10 % more of them.
 */

import { bytesOfEntries } from '../../raft/entry.js';
import type { Append, CommittedEntries } from '../../raft/ready.js';
import type { Clock } from '../common/ports.js';

/** Larger batches are applied without waiting for a tick, so that a follower keeps up. */
const DEFERRED_BYTES_MAX = 64 * 1024;

/** Who waits on this node for an entry to be applied. */
export interface Waiting {
  readonly requests: () => boolean;
  readonly watches: () => boolean;
}

export class ApplyOrder {
  readonly #clock: Clock;
  readonly #apply: (committed: CommittedEntries) => void;
  readonly #waiting: Waiting;
  /** An append is being written, and other nodes wait for it. */
  #isAppending = false;
  /**
   * Committed entries that wait for that append. Bounded: the core hands out no more until they are
   * applied.
   */
  #deferred: CommittedEntries | undefined;

  constructor(clock: Clock, apply: (committed: CommittedEntries) => void, waiting: Waiting) {
    this.#clock = clock;
    this.#apply = apply;
    this.#waiting = waiting;
  }

  /** Whether entries wait for the next tick. */
  get isDeferring(): boolean {
    return this.#deferred !== undefined;
  }

  appendBegan({ messages }: Append): void {
    this.#isAppending = messages.length > 0;
  }

  /** The acknowledgement is queued, and leaves at the end of this turn. */
  appendEnded(): void {
    this.#isAppending = false;
    if (this.#waiting.watches() || isLarge(this.#deferred)) this.#applySoon();
  }

  take(committed: CommittedEntries): void {
    if (this.#isAppending && !this.#waiting.requests()) this.#deferred = committed;
    else this.#apply(committed);
  }

  /** A request has started to wait. */
  waiterAdded(): void {
    this.#applySoon();
  }

  /** Applies the entries even if the disk is still writing. */
  tick(): void {
    const committed = this.#deferred;
    this.#deferred = undefined;
    if (committed !== undefined) this.#apply(committed);
  }

  #applySoon(): void {
    if (this.#deferred !== undefined) this.#clock.soon(() => this.tick());
  }
}

/** Entries that must be read from disk count as large, since there may be many. */
function isLarge(committed: CommittedEntries | undefined): boolean {
  if (committed === undefined) return false;
  return committed.entries === undefined || bytesOfEntries(committed.entries) > DEFERRED_BYTES_MAX;
}

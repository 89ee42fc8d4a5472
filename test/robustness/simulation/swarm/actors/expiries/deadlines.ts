/** When the keys of the actor `expiries` fall due, as far as their writer can tell. */

import type { ActorContext } from '../../actor.js';

/** Without faults, a node's time differs from the true time by less than this. */
const SKEW_MS = 30;

export class Deadlines {
  readonly #context: ActorContext;
  /** By value. A TTL starts between the call of its write and its commit. */
  readonly #bounds = new Map<string, { readonly ttlMs: number; readonly earliestMs: number }>();
  readonly #latestMs = new Map<string, number>();

  constructor(context: ActorContext) {
    this.#context = context;
    context.swarm.ledger.follow((_, changes) => {
      for (const { value = '', atMs } of changes) {
        const bounds = this.#bounds.get(value);
        if (bounds !== undefined) this.#latestMs.set(value, atMs + bounds.ttlMs);
      }
    });
  }

  /** A new value, for a write with this TTL that is about to be sent. */
  nextValue(ttlMs: number): string {
    const value = this.#context.nextValue();
    this.#bounds.set(value, { ttlMs, earliestMs: this.#context.nowMs + ttlMs });
    return value;
  }

  mayBeDue(value: string): boolean {
    const earliestMs = this.#bounds.get(value)?.earliestMs;
    return earliestMs !== undefined && (this.#hadFault || earliestMs <= this.#context.nowMs + SKEW_MS);
  }

  wasDue(value: string, atMs: number): boolean {
    return !this.#hadFault && (this.#latestMs.get(value) ?? Infinity) < atMs - SKEW_MS;
  }

  get #hadFault(): boolean {
    return this.#context.swarm.outages.hadFault(this.#context.nowMs);
  }
}

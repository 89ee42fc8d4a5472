/**
 * Reserves one place in a key's order for a method that makes several requests, such as `update`.
 */

import { createError, type KVError } from '../../errors.js';
import { onAbort } from '../../transport/signals.js';
import { admit } from '../call.js';
import type { CallLimits, ClientContext } from '../context.js';
import { stopError } from '../stop-error.js';
import { TimeLimit } from '../time-limit.js';
import type { RegisteredCall } from '../call-registry.js';
import { type PlaceOwner, CallOrder, Place } from './call-order.js';
import type { PendingWrite } from './pending-writes.js';

const EVERY_KEY = [{ access: 'write', key: '', isPrefix: true }] as const;

export class KeyOrderSlot implements RegisteredCall, PlaceOwner {
  index = 0;
  number = 0;
  deadlineMs: number;
  isExtensible: boolean;
  readonly #context: ClientContext;
  readonly #limits: CallLimits;
  readonly #place: Place;
  #write: PendingWrite | undefined;
  #endWait: ((error?: KVError) => void) | undefined;

  /** Takes the place; `end` must follow. Throws a `KVError`. */
  constructor(context: ClientContext, key: string, limits: CallLimits) {
    admit(context, limits);
    this.deadlineMs = context.clock.nowMs() + limits.timeoutMs;
    this.isExtensible = limits.isDefault;
    this.#context = context;
    this.#limits = limits;
    context.calls.add(this);
    this.#place = new Place(context.orders.current, this, [{ access: 'write', key }]);
    if (context.writes.holds > 0) this.#write = context.writes.add(this.#place);
  }

  get timeoutMs(): number {
    return this.#limits.timeoutMs;
  }

  /** Resolves when the earlier calls on the key have ended. Rejects with a `KVError`. */
  async begin(): Promise<void> {
    const { signal } = this.#limits;
    const removeListener = signal && onAbort(signal, () => this.#endWait?.(stopError(this.#limits)));
    const error = await new Promise<KVError | undefined>((resolve) => {
      if (this.#place.isFree) resolve(undefined);
      else this.#endWait = resolve;
    });
    removeListener?.();
    // From now on, the slot's own requests count as pending calls instead of the slot.
    this.#context.calls.delete(this);
    if (error !== undefined) throw error;
  }

  /** Call this after `begin`, when responses to earlier calls no longer extend the deadline. */
  startTimeLimit(): TimeLimit {
    const leftMs = this.deadlineMs - this.#context.clock.nowMs();
    const limit = new TimeLimit(this.#context, leftMs, this.isExtensible);
    if (this.#endWait !== undefined) limit.recordIdleWait(this.#limits.timeoutMs - leftMs);
    return limit;
  }

  /**
   * Runs a user's callback. Calls that it makes run inside this slot, since they would deadlock
   * behind it. The callback may also await a later call made elsewhere, which can't be detected. So
   * the slot is released if the callback takes half of the timeout.
   */
  async run<R>(task: () => R | Promise<R>): Promise<R> {
    const { orders, clock, calls } = this.#context;
    const nested = new CallOrder(this.#place);
    const giveUp = (): void => {
      orders.close(nested);
      this.end();
    };
    // The calls queued behind this slot usually have the client's default timeout.
    const limitMs = Math.min(this.#limits.timeoutMs, calls.timeoutMs) / 2;
    const cancel = clock.after(orders.followsAwaits ? limitMs : 0, giveUp, true);
    try {
      return await orders.run(nested, task);
    } finally {
      orders.close(nested);
      // Wait for writes that the callback didn't await, so that the method's caller sees them.
      await new Promise<void>((onFree) => {
        if (new Place(nested, { onFree }, EVERY_KEY, true).isFree) onFree();
      });
      cancel();
    }
  }

  /** Called when one of its requests is answered. */
  recordAnswer(): void {
    this.#context.calls.recordAnswer(this);
  }

  end(): void {
    this.#place.leave();
    if (this.#write !== undefined) this.#context.writes.remove(this.#write);
    this.#write = undefined;
  }

  onFree(): void {
    this.#endWait?.();
  }

  expire(): void {
    const { key, timeoutMs } = this.#limits;
    const message = `timed out after ${timeoutMs} ms waiting for earlier calls on the key ${JSON.stringify(key)}`;
    this.#endWait?.(createError({ code: 'timeout', message, key, retryable: true }));
  }

  cancelIfClosed(): void {
    if (this.#limits.closed.some(({ aborted }) => aborted)) this.#endWait?.(stopError(this.#limits));
  }
}

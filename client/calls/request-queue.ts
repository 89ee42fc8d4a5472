/**
 * Sends calls in batches. While fewer than `requestsMax` requests are pending, the calls of one
 * turn of the event loop are sent at once: a single one as a plain request, several as
 * `POST /pipeline`. Further calls wait for a response, and are then sent together. Each call fails,
 * is aborted and is retried on its own.
 */

import { Batch, type BatchContext } from './batch.js';
import type { PendingCall } from './call.js';

export class RequestQueue {
  readonly #context: BatchContext;
  readonly #requestsMax: number;
  readonly #isOrdered: boolean;
  /** In call order. A call stays until it is settled and its request has ended. */
  #calls: PendingCall[] = [];
  #requests = 0;
  #isScheduled = false;

  /**
   * @param isOrdered calls on one key are applied in the order in which they were made, retries
   * included. So a pending call delays all later ones on its key, and so does a pending request,
   * even for calls that were aborted.
   */
  constructor(context: BatchContext, requestsMax: number, isOrdered: boolean) {
    this.#context = context;
    this.#requestsMax = requestsMax;
    this.#isOrdered = isOrdered;
  }

  /** Adds a call, which is sent once it `isWaiting` and no earlier call on its key is pending. */
  add(call: PendingCall): void {
    this.#calls.push(call);
  }

  /**
   * Must be called when a call starts waiting, or has ended. Flushes after this turn of the event
   * loop has made all of its calls.
   */
  wake(): void {
    if (this.#isScheduled || this.#requests >= this.#requestsMax || this.#calls.length === 0) return;
    this.#isScheduled = true;
    // From a microtask, `nextTick` runs when all microtasks are done; some calls need several to
    // get here.
    queueMicrotask(() => process.nextTick(() => this.#flush()));
  }

  #flush(): void {
    this.#isScheduled = false;
    this.#calls = this.#calls.filter(({ isSettled, batch }) => !isSettled || batch !== undefined);
    while (this.#requests < this.#requestsMax) {
      const batch = this.#nextBatch();
      if (batch.size === 0) return;
      this.#requests += 1;
      // Callers that just got their results make their next calls first, which then share the next
      // request.
      void batch.send().then(() =>
        setImmediate(() => {
          this.#requests -= 1;
          this.wake();
        }),
      );
    }
  }

  /** The oldest call that can be sent now, and all calls that can share its request. */
  #nextBatch(): Batch {
    const batch = new Batch(this.#context);
    const nowMs = performance.now();
    const blockedKeys = new Set<string>();
    for (const call of this.#calls) {
      if (batch.isFull) break;
      const { key } = call.pipelined;
      const isReady = call.isWaiting && call.batch === undefined && !blockedKeys.has(key);
      if ((!isReady || !batch.add(call, nowMs)) && this.#isOrdered) blockedKeys.add(key);
    }
    return batch;
  }
}

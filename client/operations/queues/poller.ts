/**
 * The workers of a client, and its callers that await results, share long polls. A poll changes
 * nothing and is answered by the state of the queues, so an answer that is lost loses no update.
 */

import { POLL_ITEMS_MAX } from '../../../api/queues.js';
import type { PolledQueue, QueueUpdate } from '../../../api/types/queues.js';
import { Call } from '../../calls/call.js';
import type { ClientContext } from '../../calls/context.js';
import { createOperation } from '../../calls/operation.js';
import type { KVError } from '../../errors.js';
import { runInBackground } from '../../platform.js';
import { readRecords } from './encoding.js';

/** How long a node holds a poll. It is short, since only silence shows that a leader hangs. */
const WAIT_MS = 1000;
/** Each change sends the whole poll again, so further subscribers get another one. */
const SUBSCRIBERS_MAX = 250;
/** The pause between two polls while nobody waits, which then only ask about claims. */
const PAUSE_MS = 100;
/** The pause after a refusal that will last, such as of the token. */
const REFUSAL_PAUSE_MS = 5000;

export interface Subscriber {
  /** It waits for a job or a result, so the next poll must follow at once. */
  readonly isWaiting: boolean;
  /** This subscriber's part of the next poll. It may name up to `room` + 1 results. */
  describe(room: number): PolledQueue;
  onUpdate(update: QueueUpdate): void;
  onFailure(error: KVError): void;
}

const pollers = new WeakMap<ClientContext, Set<Poller>>();

/** Adds the subscriber to a poller of the client, until `unsubscribe`. */
export function subscribe(context: ClientContext, subscriber: Subscriber): Poller {
  const all = pollers.get(context) ?? new Set();
  const poller = [...all].find((one) => one.size < SUBSCRIBERS_MAX) ?? new Poller(context);
  pollers.set(context, all.add(poller));
  poller.add(subscriber);
  return poller;
}

export class Poller {
  readonly #context: ClientContext;
  readonly #name: string;
  readonly #subscribers = new Set<Subscriber>();
  /** Refused subscribers would end each poll at once, so they are left out until re-added. */
  readonly #forbidden = new WeakSet<Subscriber>();
  readonly #stop = new AbortController();
  /** At most two: a poll, and the one that ends it. */
  #pending = 0;
  #sent = 0;
  #isOutdated = false;
  #cancelPause: (() => void) | undefined;

  constructor(context: ClientContext) {
    this.#context = context;
    this.#name = context.platform.uniqueId();
  }

  get size(): number {
    return this.#subscribers.size;
  }

  /** Must be called again whenever the subscriber begins to wait. */
  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    this.#forbidden.delete(subscriber);
    this.refresh();
  }

  unsubscribe(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.size > 0) return;
    pollers.get(this.#context)?.delete(this);
    this.#cancelPause?.();
    this.#stop.abort();
  }

  /** Replaces the pending poll after the current microtasks, which may make more changes. */
  refresh(): void {
    if (this.#isOutdated) return;
    this.#isOutdated = true;
    this.#context.clock.afterMicrotasks(() => {
      if (this.#isOutdated && this.#pending < 2) void this.#poll();
    });
  }

  async #poll(): Promise<void> {
    this.#isOutdated = false;
    this.#cancelPause?.();
    const subscribers = [...this.#subscribers].filter((one) => !this.#forbidden.has(one));
    if (subscribers.length === 0) return;
    let pauseMs = PAUSE_MS;
    this.#pending += 1;
    const number = (this.#sent += 1);
    const { signal } = this.#stop;
    try {
      const updates = await this.#send(subscribers);
      for (const update of updates) {
        const subscriber = subscribers[update.index];
        if (subscriber !== undefined && update.forbidden === true) this.#forbidden.add(subscriber);
        subscriber?.onUpdate(update);
      }
      if ([...this.#subscribers].some(({ isWaiting }) => isWaiting)) pauseMs = 0;
    } catch (thrown) {
      const error = thrown as KVError;
      if (!error.retryable) pauseMs = REFUSAL_PAUSE_MS;
      if (!signal.aborted) for (const subscriber of subscribers) subscriber.onFailure(error);
    }
    this.#pending -= 1;
    this.#pollAgain(number === this.#sent, pauseMs);
  }

  /** Polls again even if an older poll is pending: it may have overtaken and ended the newest. */
  #pollAgain(wasNewest: boolean, pauseMs: number): void {
    if (this.#isOutdated) void this.#poll();
    else if (!wasNewest || this.size === 0) return;
    else if (pauseMs === 0) this.refresh();
    else this.#cancelPause = this.#context.clock.after(pauseMs, () => this.refresh());
  }

  #send(subscribers: readonly Subscriber[]): Promise<readonly QueueUpdate[]> {
    // Claims that don't fit into the poll learn from their renewals whether they have ended.
    let room = POLL_ITEMS_MAX - 2 * SUBSCRIBERS_MAX;
    const queues = subscribers.map((subscriber) => {
      const { claims: all = [], ...queue } = subscriber.describe(room);
      const claims = all.slice(0, room);
      room -= claims.length + Math.max(0, (queue.results?.length ?? 0) - 1);
      return claims.length === 0 ? queue : { ...queue, claims };
    });
    const input = { query: { waitMs: String(WAIT_MS) }, body: { poller: this.#name, queues }, isSlow: true };
    const operation = createOperation('pollQueues', input, (body) =>
      readRecords<QueueUpdate>(body, 'updates'),
    );
    const timeoutMs = WAIT_MS + this.#context.retry.attemptTimeoutMs / 3;
    const limits = { timeoutMs, isDefault: false, signal: this.#stop.signal, closed: [] };
    return runInBackground(() => new Call(this.#context, operation, limits).run());
  }
}

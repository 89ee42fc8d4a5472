/**
 * Client sessions (thesis §6.3): every write has a sequence number in its client's session, so it
 * is applied only once, no matter how often it is sent or to which node.
 */

import { SESSION_WINDOW } from '../../api/limits.js';
import { stringField } from '../transport/response.js';
import { attempt, type Channel } from './attempt.js';
import type { NodeRequest } from '../nodes/pool.js';
import { LinkedList, type ListNode } from './linked-list.js';
import {
  type AttemptLimits,
  type AttemptResult,
  createOperation,
  type FailedAttempt,
  type Operation,
} from './operation.js';
import { RetryState } from './retry-state.js';
import { type SequenceNumber, Session } from './sequence-number.js';

const OPEN_SESSION = createOperation('openSession', {}, (body) => {
  const clientId = stringField(body, 'clientId');
  const ttlMs = body['ttlMsMin'];
  if (typeof ttlMs !== 'number') throw new Error('the field ttlMsMin is not a number');
  if (/^\d{1,15}$/.test(clientId)) return { clientId: Number(clientId), ttlMs };
  throw new Error('the field clientId is not a number');
});

/** How long `close()` waits for its session to be closed. The session would expire anyway. */
const CLOSE_MS_MAX = 1_000;

/** A write that waits for a sequence number. */
export interface Waiter {
  /** Where to open a session. */
  nodeRequest(): NodeRequest;
  /** Called with a sequence number, or with the reason why there is no session. */
  resume(result: SequenceNumber | FailedAttempt): void;
}

interface Wait {
  readonly waiter: Waiter;
  readonly onOpen: (() => void) | undefined;
}

/** The sessions of a client: one at a time, opened by the first write. */
export class Sessions {
  readonly #channel: Channel;
  readonly #lender: Sessions | undefined;
  #session: Session | undefined;
  /** The request for a session, which all waiters share. */
  #openRequest: { readonly origin: string; readonly stop: AbortController } | undefined;
  /** The waiters have no timers or signals of their own, since there may be thousands. */
  readonly #waits = new LinkedList<Wait>();
  readonly #waiters = new Map<Waiter, ListNode<Wait>>();

  /**
   * @param lender the sessions whose free numbers `take` uses first. A cluster limits its sessions,
   *   so a second session is opened only when a write would have to wait for the lender's window.
   */
  constructor(channel: Channel, lender?: Sessions) {
    this.#channel = channel;
    this.#lender = lender;
  }

  get isOpen(): boolean {
    return this.#session?.hasEnded === false;
  }

  get hasUnfenced(): boolean {
    return this.#session?.hasUnfenced === true;
  }

  /**
   * Takes the next sequence number, if one is free and nobody waits for it. With `clientId`, only
   * from that session.
   */
  take(clientId?: number): SequenceNumber | undefined {
    if (this.#waiters.size > 0) return undefined;
    if (!this.isOpen) return this.#lender?.take(clientId);
    return clientId === undefined || clientId === this.#session?.clientId ? this.#session?.next() : undefined;
  }

  /**
   * Passes the waiter a number once one is free; opens a session if there is none. With `onOpen`,
   * no number is taken, and that is called instead as soon as a session is open.
   */
  wait(waiter: Waiter, onOpen?: () => void): void {
    this.#waiters.set(waiter, this.#waits.push({ waiter, onOpen }));
    this.#serve();
  }

  /**
   * Removes a waiter that has waited for `ms`, and returns the failure to report. Returns undefined
   * if it was no longer waiting.
   */
  cancelWait(waiter: Waiter, ms: number, isTimeout: boolean): FailedAttempt | undefined {
    if (!this.#remove(waiter)) return undefined;
    const request = this.#openRequest;
    const time = `${Math.round(ms)} ms`;
    const message =
      request === undefined
        ? `timed out after ${time} waiting for the oldest pending write; ${SESSION_WINDOW} more have started since, which is the limit`
        : `${request.origin} did not open a session within ${time}`;
    if (request !== undefined && isTimeout) this.#channel.nodes.recordFailure(request.origin);
    if (this.#waiters.size === 0) {
      this.#openRequest = undefined;
      request?.stop.abort();
    }
    const nodeFailed = request !== undefined;
    const origin = request?.origin;
    return {
      origin,
      failure: { code: 'timeout', message, retryable: true, nodeFailed, silentOrigin: origin },
    };
  }

  /**
   * Asks the cluster once to end the session; call it when no write is sent any more. Failures are
   * ignored.
   */
  async close(): Promise<void> {
    const session = this.#session;
    if (session === undefined || session.hasEnded) return;
    session.end();
    const { nodes, clock } = this.#channel;
    const params = { id: String(session.clientId) };
    const operation = createOperation('closeSession', { params }, () => undefined);
    const origin = nodes.pick(new RetryState(operation, this.#channel, clock.nowMs()).nodeRequest());
    const limits = { remainingMs: CLOSE_MS_MAX, signal: new AbortController().signal };
    await this.#send(operation, origin, limits);
  }

  /** Opens or closes a session over the connections of the lane whose writes use it. */
  #send<T>(operation: Operation<T>, origin: string, limits: AttemptLimits): Promise<AttemptResult<T>> {
    return attempt(this.#channel, { ...operation, isPriority: this.#lender !== undefined }, origin, limits);
  }

  #remove(waiter: Waiter): boolean {
    const node = this.#waiters.get(waiter);
    if (node !== undefined) this.#waits.remove(node);
    return this.#waiters.delete(waiter);
  }

  #serve(): void {
    while (this.#waits.first !== undefined) {
      const { waiter, onOpen } = this.#waits.first.value;
      const sequence = onOpen === undefined ? this.#session?.next() : undefined;
      if (!this.isOpen || (onOpen === undefined && sequence === undefined)) break;
      this.#remove(waiter);
      onOpen?.();
      if (sequence !== undefined) waiter.resume(sequence);
    }
    const first = this.#waits.first?.value.waiter;
    if (first !== undefined && !this.isOpen && this.#openRequest === undefined)
      void this.#open(first.nodeRequest());
  }

  async #open(nodeRequest: NodeRequest): Promise<void> {
    const { nodes, retry } = this.#channel;
    const request = { origin: nodes.pick(nodeRequest), stop: new AbortController() };
    this.#openRequest = request;
    // Yield first: the caller may be making a burst of calls, which must not use up this attempt's
    // time.
    await Promise.resolve();
    if (request.stop.signal.aborted) return;
    const limits = { remainingMs: retry.attemptTimeoutMs, signal: request.stop.signal };
    const { cluster } = this.#channel.identity;
    const sentMs = this.#channel.clock.nowMs();
    const opened = await this.#send(OPEN_SESSION, request.origin, limits);
    // All waiters have left, and the request was abandoned.
    if (this.#openRequest !== request) return;
    this.#openRequest = undefined;
    if ('value' in opened) {
      this.#session = new Session(cluster, opened.value, () => this.#serve());
      this.#session.recordUse(sentMs);
      this.#serve();
      return;
    }
    // No write was sent.
    const failed: FailedAttempt = { ...opened, failure: { ...opened.failure, outcome: 'not-applied' } };
    const waiters = [...this.#waiters.keys()];
    for (const waiter of waiters) this.#remove(waiter);
    for (const waiter of waiters) waiter.resume(failed);
  }
}

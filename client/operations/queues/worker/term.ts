/** What the jobs of one claim request share: their times, and the renewals of their claims. */

import { stopError } from '../../../calls/stop-error.js';
import { onAbort, withTimeout } from '../../../transport/signals.js';
import { RENEWAL_FRACTION, type RenewalLimits, Renewer } from '../../renewer.js';
import type { QueueContext } from '../context.js';

/** A claim, as its term sees it. */
interface Member {
  /** The cluster has yet to acknowledge the end of its run. */
  readonly isEnding: boolean;
  extend(): Promise<void>;
  /** @param closed the error of the client, if that was closed */
  onExpired(closed?: Error): void;
}

export class Term {
  readonly sentMs: number;
  /** The claims' first time to live counts from this time. */
  readonly renewedMs: number;
  readonly receivedMs: number;
  readonly ttlMs: number;
  readonly #namespace: QueueContext<unknown, unknown>['namespace'];
  readonly #claims: Member[] = [];
  readonly #renewer: Renewer;
  #isStopped = false;

  /** @param sentMs when the request was sent, whose answer has just arrived */
  constructor(
    { namespace }: QueueContext<unknown, unknown>,
    sentMs: number,
    ttlMs: number,
    renewedMs = sentMs,
  ) {
    const { clock, closed, cluster } = namespace;
    this.sentMs = sentMs;
    this.renewedMs = renewedMs;
    this.receivedMs = clock.nowMs();
    this.ttlMs = ttlMs;
    this.#namespace = namespace;
    const renew = (limits: () => RenewalLimits) => this.#renew(limits());
    this.#renewer = new Renewer(clock, {
      name: 'the claim',
      ttlMs,
      sentMs: renewedMs,
      closed,
      cluster,
      renew,
    });
    onAbort(this.#renewer.lost, () => {
      for (const claim of this.#claims) claim.onExpired(this.#isClosed ? stopError({ closed }) : undefined);
      void this.#renewEnding();
    });
  }

  add(claim: Member): void {
    this.#claims.push(claim);
  }

  /** Whether all renewals have succeeded in time. If not, `onExpired` of each claim is called. */
  isRenewed(): boolean {
    return this.#renewer.isHeld();
  }

  /** See `Renewer.catchUp`. */
  catchUp(): Promise<void> {
    return this.#renewer.catchUp();
  }

  /** Call it once the cluster has acknowledged the ends of all its claims. */
  stop(): void {
    this.#isStopped = true;
    void this.#renewer.stop();
  }

  get #isClosed(): boolean {
    return this.#namespace.closed.some(({ aborted }) => aborted);
  }

  /** An extension that takes too long is not aborted, since it shares its request with others. */
  async #renew({ timeoutMs, signal }: RenewalLimits): Promise<boolean> {
    const extensions = Promise.allSettled(this.#claims.map((claim) => claim.extend()));
    const result = await withTimeout(this.#namespace.clock, extensions, timeoutMs, signal);
    return result.settled && result.value.every(({ status }) => status === 'fulfilled');
  }

  /**
   * A claim does not age while the cluster is down, so it may hold although its renewals have
   * failed. Its handler is told to stop, but a result that is on its way still keeps the claim.
   */
  async #renewEnding(): Promise<void> {
    const { clock } = this.#namespace;
    while (!this.#isStopped && !this.#isClosed) {
      await Promise.allSettled(
        this.#claims.filter(({ isEnding }) => isEnding).map((claim) => claim.extend()),
      );
      await new Promise<void>((resolve) => clock.after(this.ttlMs * RENEWAL_FRACTION, resolve, true));
    }
  }
}

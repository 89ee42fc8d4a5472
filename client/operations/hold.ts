/** What locks, permits, leases and leaderships share: a signal, and the steps of a release. */

import { createError, type KVErrorCode } from '../errors.js';
import { isRecord } from '../json.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { checkDuration, checkOptions } from '../settings.js';
import { stopError } from '../calls/stop-error.js';
import { linkedController, onAbort, settlesBefore, withTimeout } from '../transport/signals.js';
import { calculateAttemptMs } from '../background/retries.js';
import { ignoreKVError, type Renewable, Renewer } from './renewer.js';

export class Hold {
  readonly renewer: Renewer;
  readonly namespace: Namespace<unknown>;
  readonly name: string;
  /** Created on demand: the abort would take a large part of an uncontended lock's CPU time. */
  #ended: AbortController | undefined;
  /** `releasing`: a release is waiting for writes, so the signal has not aborted yet. */
  #state: 'held' | 'releasing' | 'released' = 'held';
  /** The number of the client's last write before the hold. */
  #since = Infinity;
  /** A release is letting the transactions whose callbacks have returned send their commits. */
  #awaitsCommits = false;

  constructor(namespace: Namespace<unknown>, target: Omit<Renewable, 'closed'>) {
    this.namespace = namespace;
    this.name = target.name;
    this.renewer = new Renewer(namespace.clock, { closed: namespace.closed, ...target });
  }

  /** Aborted when the hold is lost or released. */
  get signal(): AbortSignal {
    if (this.#ended !== undefined) return this.#ended.signal;
    const ended = (this.#ended = new AbortController());
    const { lost } = this.renewer;
    if (this.#state === 'released') this.#abortAsReleased();
    else onAbort(lost, () => ended.abort(lost.reason));
    return ended.signal;
  }

  isHeld(): boolean {
    return this.renewer.isHeld() && this.#state === 'held';
  }

  /** Like `isHeld`, but also true for the commits that a release waits for. */
  passesChecks(): boolean {
    return this.isHeld() || (this.#awaitsCommits && this.#state === 'releasing' && this.renewer.isHeld());
  }

  /** Ends a hold that the cluster has shown to be gone. */
  lose(reason: string, code?: KVErrorCode): void {
    this.renewer.lose(reason, code);
  }

  /** Makes the release wait for the writes that the client begins from now on. */
  followWrites(): void {
    if (!this.isHeld()) return;
    const { writes } = this.namespace.context;
    this.#since = writes.latest;
    writes.holds += 1;
    this.renewer.onStop(() => (writes.holds -= 1));
  }

  /**
   * Waits for the pending writes, aborts the signal, and then calls `free`, which must stop the
   * renewer. Without pending writes, all this happens synchronously, so that the release precedes
   * the caller's next calls.
   */
  async release<T>(given: unknown, free: (limits: CallOptions) => Promise<T>): Promise<T> {
    // When a release is used as a listener, its argument may be anything, such as a signal name.
    const options: CallOptions = isRecord(given) ? given : {};
    checkOptions('plain', options);
    const limitMs = checkDuration('timeoutMs', options.timeoutMs, Infinity);
    if (this.#state === 'held') this.#state = 'releasing';
    const ending = this.#endAfterWrites();
    if (ending === undefined) return free(options);
    const { namespace } = this;
    const what = `the writes that were made under ${this.name}`;
    const leftMs = await waitWithin(namespace, ending, limitMs, options, what).catch((error: unknown) => {
      this.#end();
      void ending.then(() => ignoreKVError(free({ timeoutMs: calculateAttemptMs(namespace) })));
      throw error;
    });
    return free({ signal: options.signal, timeoutMs: limitMs === Infinity ? undefined : leftMs });
  }

  /**
   * Aborts the signal only after the pending writes, which may be using it. The holder may begin
   * more writes until it sees the abort, so the release then waits a second time.
   */
  #endAfterWrites(): Promise<unknown> | undefined {
    const end = (): Promise<unknown> | undefined => {
      this.#end();
      return this.#waitForWrites();
    };
    return this.#waitForWrites()?.then(end) ?? end();
  }

  #waitForWrites(): Promise<unknown> | undefined {
    const { clock, writes } = this.namespace.context;
    const wait = () => {
      this.#awaitsCommits = false;
      const pending = this.renewer.isHeld() ? writes.wait(this.#since) : undefined;
      return pending && settlesBefore(pending, [this.renewer.lost]);
    };
    if (writes.runs === 0 || this.#since === Infinity || !this.renewer.isHeld()) return wait();
    // A commit begins a few microtasks after its callback has returned.
    this.#awaitsCommits = true;
    return new Promise<void>((resolve) => clock.afterMicrotasks(resolve)).then(wait);
  }

  #end(): void {
    if (!this.renewer.isHeld() || this.#state === 'released') return;
    this.#state = 'released';
    this.#abortAsReleased();
  }

  #abortAsReleased(): void {
    this.#ended?.abort(createError({ code: 'released', message: `${this.name} was released` }));
  }
}

/**
 * Waits until `work` has settled, and resolves with what is left of `limitMs`. Rejects like a call
 * if that time passes first, the signal aborts or the client is closed.
 */
export async function waitWithin(
  { clock, closed }: Namespace<unknown>,
  work: Promise<unknown>,
  limitMs: number,
  { signal, key, outcome }: WaitOptions,
  what: string,
): Promise<number> {
  const endMs = clock.nowMs() + limitMs;
  const stop = linkedController([signal, ...closed]);
  const isSettled =
    limitMs === Infinity
      ? await settlesBefore(work, [stop.signal])
      : (await withTimeout(clock, Promise.allSettled([work]), limitMs, stop.signal)).settled;
  if (stop.signal.aborted) throw stopError({ closed, signal, key }, outcome);
  stop.abort();
  if (isSettled) return Math.max(1, endMs - clock.nowMs());
  const message = `timed out after ${Math.round(limitMs)} ms waiting for ${what}`;
  throw createError({ code: 'timeout', message, key, retryable: true, outcome: outcome ?? 'not-applied' });
}

interface WaitOptions extends Pick<CallOptions, 'signal'> {
  readonly key?: string;
  readonly outcome?: 'unknown';
}

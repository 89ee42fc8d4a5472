/**
 * The time limit of a method that makes several calls, such as `transact` or `lock`. An explicit
 * limit always runs, and bounds each call. The client's default limit pauses while the client is
 * rate-limited, and each call gets its own default timeout.
 */

import { TIMER_MS_MAX } from '../../api/limits.js';
import type { Clock } from '../clock.js';
import type { AbortSignalLike, CallOptions } from '../options.js';
import type { CallRegistry } from './call-registry.js';

/**
 * No attempt is started with less time left: it would just time out, and hide the more useful error
 * of the previous one.
 */
export const ATTEMPT_MIN_MS = 10;

/**
 * The largest share of a default limit that one call is charged. A rate-limited node may delay a
 * call for half of the client's timeout, which would leave no time to retry after a conflict.
 */
const CALL_SHARE_MAX = 0.05;

/** An internal option of a call: how much of the default timeout it has used before it was made. */
export const WAITED_MS = Symbol('waitedMs');

export interface InternalCallOptions extends CallOptions {
  readonly [WAITED_MS]?: number | undefined;
}

export class TimeLimit {
  readonly isDefault: boolean;
  readonly #clock: Clock;
  readonly #calls: CallRegistry;
  /** When the limit ends, by the clock of `nowMs`. */
  readonly #endMs: number;
  readonly #callMsMax: number;
  #skippedMs = 0;
  #waitedMs = 0;

  constructor({ clock, calls }: { clock: Clock; calls: CallRegistry }, ms: number, isDefault: boolean) {
    this.isDefault = isDefault;
    this.#clock = clock;
    this.#calls = calls;
    this.#endMs = this.nowMs() + ms;
    this.#callMsMax = CALL_SHARE_MAX * calls.timeoutMs;
  }

  /** A clock that runs only while this limit does. */
  nowMs(): number {
    return this.isDefault ? this.#calls.unthrottledNowMs() - this.#skippedMs : this.#clock.nowMs();
  }

  /** The real time until the limit ends, unless the client is held back again. */
  leftMs(): number {
    const leftMs = this.#endMs - this.nowMs();
    if (leftMs <= 0 || leftMs === Infinity) return leftMs;
    // Capped, since rounding alone can take the longest limit beyond what a call or timer accepts.
    return Math.min(leftMs + (this.isDefault ? this.#calls.throttledForMs() : 0), TIMER_MS_MAX);
  }

  /** The option `timeoutMs` of the next call. */
  callTimeoutMs(): CallOptions['timeoutMs'] {
    return this.isDefault ? undefined : Math.max(ATTEMPT_MIN_MS, this.leftMs());
  }

  /**
   * Records that the method has waited behind other calls, which got no response in that time. Its
   * next call gets that much less, or an outage would cost two timeouts in a row.
   */
  recordIdleWait(ms: number): void {
    this.#waitedMs = Math.max(0, ms);
  }

  /** The options of the next call. */
  takeCallOptions(signal: AbortSignalLike | undefined): InternalCallOptions {
    const waitedMs = this.isDefault ? this.#waitedMs : 0;
    this.#waitedMs = 0;
    return { signal, timeoutMs: this.callTimeoutMs(), [WAITED_MS]: waitedMs };
  }

  /** Adds time to a default limit, by turning `nowMs` back. A caller's own limit is unchanged. */
  extend(ms: number): void {
    this.#skippedMs += ms;
  }

  /** Awaits `call`, and charges a default limit for at most `msMax` of the wait. */
  async count<T>(call: Promise<T>, msMax = this.#callMsMax): Promise<T> {
    const startMs = this.nowMs();
    try {
      return await call;
    } finally {
      this.extend(Math.max(0, this.nowMs() - startMs - msMax));
    }
  }

  /** Runs the task when the limit ends; the result cancels it. */
  onEnd(task: () => void): () => void {
    let cancel: () => void;
    const wait = (): void => {
      const ms = Math.max(0, this.leftMs());
      cancel = this.#clock.after(ms, () => (this.leftMs() >= 1 ? wait() : task()));
    };
    wait();
    return () => cancel();
  }
}

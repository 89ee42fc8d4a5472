/**
 * The time limit of a method that makes several calls, such as `transact` or `lock`. One that its
 * caller has given always runs, and bounds each call. The client's default stands still while a
 * limit of the cluster holds the client back, and leaves each call its own default.
 */

import { TIMER_MS_MAX } from '../../api/limits.js';
import type { Clock } from '../clock.js';
import type { CallOptions } from '../options.js';
import { ATTEMPT_MIN_MS } from './call.js';
import type { CallRegistry } from './call-registry.js';

export class TimeLimit {
  readonly isDefault: boolean;
  readonly #clock: Clock;
  readonly #calls: CallRegistry;
  /** When the limit ends, by the clock of `nowMs`. */
  #endMs: number;

  constructor({ clock, calls }: { clock: Clock; calls: CallRegistry }, ms: number, isDefault: boolean) {
    this.isDefault = isDefault;
    this.#clock = clock;
    this.#calls = calls;
    this.#endMs = this.nowMs() + ms;
  }

  /** A clock that runs only while this limit does. */
  nowMs(): number {
    return this.isDefault ? this.#calls.unthrottledNowMs() : this.#clock.nowMs();
  }

  /** The real time until the limit ends, unless the client is held back again. */
  leftMs(): number {
    const leftMs = this.#endMs - this.nowMs();
    if (leftMs <= 0 || leftMs === Infinity) return leftMs;
    // Rounding alone can take the longest limit beyond what a call or a timer accepts.
    return Math.min(leftMs + (this.isDefault ? this.#calls.throttledForMs() : 0), TIMER_MS_MAX);
  }

  /** The option `timeoutMs` of the next call. */
  callTimeoutMs(): CallOptions['timeoutMs'] {
    return this.isDefault ? undefined : Math.max(ATTEMPT_MIN_MS, this.leftMs());
  }

  /** Adds time to a default limit. */
  extend(ms: number): void {
    if (this.isDefault) this.#endMs += ms;
  }

  /** A default limit does not count the time of this call. */
  async exclude<T>(call: Promise<T>): Promise<T> {
    const startMs = this.nowMs();
    const result = await call;
    this.extend(this.nowMs() - startMs);
    return result;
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

/**
 * Detects that a stream's connection or node is dead when its keep-alives stop. A stream without
 * keep-alives can be quiet for long, so its node is probed instead.
 */

import { KEEPALIVE_INTERVAL_MS } from '../../../api/watch-stream.js';
import type { Clock } from '../../clock.js';
import type { RetryPolicy } from '../../settings.js';
import { afterRunning } from '../../transport/signals.js';

/** A connection without data for this long is dead: the server sends a comment every 15 s. */
const KEEPALIVE_MS_MAX = 45_000;

/** While no data arrives, the node's liveness is probed at this interval. */
const PROBE_INTERVAL_MS = 10_000;

/** How late a keep-alive may be, unless the user allows nodes a longer silence. */
const LATE_MS_MAX = 500;

/**
 * Like `LATE_MS_MAX`, for a connection that may be slow or lossy and must not reconnect in a loop.
 */
const SLOW_LINK_LATE_MS_MAX = 2000;

/** A client that lets nodes stay silent for longer than the probe interval needs no keep-alives. */
export function wantsKeepalives({ attemptTimeoutMs }: RetryPolicy): boolean {
  return attemptTimeoutMs <= PROBE_INTERVAL_MS;
}

/** Aborts a connection that receives nothing for too long, or while its node hangs. */
export class KeepaliveTimer {
  readonly #controller = new AbortController();
  readonly #isHanging: () => Promise<boolean>;
  readonly #clock: Clock;
  #cancelExpiry: (() => void) | undefined;
  #cancelProbe: (() => void) | undefined;
  /** The longest silence; undefined until the node has sent a keep-alive. */
  #silenceMsMax: number | undefined;
  /** The time that ran out, if that ended the connection. */
  expiredMs: number | undefined;

  constructor(clock: Clock, isHanging: () => Promise<boolean>) {
    this.#clock = clock;
    this.#isHanging = isHanging;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  pause(): void {
    this.#cancelExpiry?.();
    this.#cancelProbe?.();
    this.#cancelProbe = undefined;
  }

  /** Takes effect at the next `resume`. */
  expectKeepalives({ leavesSilentNodes, attemptTimeoutMs }: RetryPolicy, mayBeSlow: boolean): void {
    const lateMs = mayBeSlow || !leavesSilentNodes ? SLOW_LINK_LATE_MS_MAX : LATE_MS_MAX;
    this.#silenceMsMax = KEEPALIVE_INTERVAL_MS + Math.max(lateMs, leavesSilentNodes ? 0 : attemptTimeoutMs);
  }

  /** Restarts the timers. */
  resume(): void {
    this.pause();
    const ms = this.#silenceMsMax;
    if (ms !== undefined) {
      this.#cancelExpiry = afterRunning(this.#clock, ms, () => this.#expire(ms));
      return;
    }
    this.#cancelExpiry = this.#clock.after(KEEPALIVE_MS_MAX, () => this.#expire(KEEPALIVE_MS_MAX));
    this.#scheduleProbe();
  }

  end(): void {
    this.pause();
    this.#controller.abort();
  }

  #scheduleProbe(): void {
    const cancel = this.#clock.after(PROBE_INTERVAL_MS, () => {
      void this.#isHanging().then((isHanging) => {
        // Data has arrived meanwhile, or the connection has ended.
        if (this.#cancelProbe !== cancel) return;
        if (isHanging) this.#expire(PROBE_INTERVAL_MS);
        else this.#scheduleProbe();
      });
    });
    this.#cancelProbe = cancel;
  }

  #expire(ms: number): void {
    this.expiredMs = ms;
    this.#controller.abort();
  }
}

/**
 * Estimates how long a node may take to respond. A slow response raises the estimate immediately.
 * Faster responses and time lower it again, so that one slow response doesn't delay a failover
 * several seconds later.
 */

import type { Clock } from '../clock.js';

/** The response time that is assumed for a node that has not answered yet. */
const INITIAL_MS = 250;

/** The weight of a faster response in the estimate, as in RFC 6298. */
const DECAY = 1 / 8;

const HALF_LIFE_MS = 1000;

export class ResponseTime {
  readonly #clock: Clock;
  #peakMs = 0;
  #updatedMs = 0;
  #lastMs = Infinity;
  /**
   * The faster of the last two responses, below which the estimate never decays. So a distant node
   * still counts as slow after the client has been idle.
   */
  #minMs = INITIAL_MS;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get estimateMs(): number {
    return Math.max(this.#minMs, this.#decayedPeakMs);
  }

  recordResponse(tookMs: number): void {
    this.#setPeak(Math.max(tookMs, DECAY * tookMs + (1 - DECAY) * this.#decayedPeakMs));
    this.#minMs = Math.min(tookMs, this.#lastMs);
    this.#lastMs = tookMs;
  }

  /** A probe takes less work than a call, so its response can only raise the estimate. */
  recordProbe(tookMs: number): void {
    this.#setPeak(Math.max(tookMs, this.#decayedPeakMs));
  }

  get #decayedPeakMs(): number {
    return this.#peakMs / 2 ** ((this.#clock.nowMs() - this.#updatedMs) / HALF_LIFE_MS);
  }

  #setPeak(ms: number): void {
    this.#peakMs = ms;
    this.#updatedMs = this.#clock.nowMs();
  }
}

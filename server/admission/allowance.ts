/**
 * What a limited tenant may spend on keeping and giving back what it holds: renewals, the results
 * of jobs, and its sessions. To delay those behind its other calls would only cause more work,
 * since a job would run again. But a node knows them only by their form, so they need a bound too.
 *
 * For example, a limit of 10 operations gives an allowance of 120 in a second, and of 1,200 at
 * once.
 */

import type { Amount } from './cost.js';
import type { RateLimits } from './throttle.js';

/** Each job that the limit lets a worker claim needs a result, and may need renewals. */
const LIMITS_PER_ALLOWANCE = 2;
/**
 * Every allowance gets this much more in each second, so that a user with the lowest limit can
 * still renew about 300 locks.
 */
const BASE: Amount = { operations: 100, bytes: 1024 * 1024 };
/** After a pause, the allowance of this time may be spent at once. */
const BURST_MS = 10_000;

export class Allowance {
  /** When the calls so far would have ended at the allowed rates. */
  #endsMs: Amount = { operations: -Infinity, bytes: -Infinity };

  /** False, with nothing spent, if less than this is left. */
  trySpend(amount: Amount, limits: RateLimits, nowMs: number): boolean {
    const endOf = (unit: keyof Amount, limit: number): number => {
      const perSecond = limit === 0 ? Infinity : LIMITS_PER_ALLOWANCE * limit + BASE[unit];
      return Math.max(this.#endsMs[unit], nowMs) + (1000 * amount[unit]) / perSecond;
    };
    const operations = endOf('operations', limits.operationsPerSecond);
    const bytes = endOf('bytes', limits.bytesPerSecond);
    if (Math.max(operations, bytes) > nowMs + BURST_MS) return false;
    this.#endsMs = { operations, bytes };
    return true;
  }
}

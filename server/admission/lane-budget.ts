/**
 * What a limited tenant may spend in the priority lane (`api/priority-lane.ts`). A node knows those
 * calls only by their form, so without a bound the lane would be a way around the limits.
 *
 * For example, a limit of 10 operations gives a budget of 120 in a second, and of 1,200 at once.
 */

import { Rate, type RateLimits } from './rate.js';

/** Each job that the limit lets a worker claim needs a result, and may need renewals. */
const LIMITS_PER_BUDGET = 2;
/** What every budget gets besides, so that a user with the lowest limit can renew 300 locks. */
const BASE: RateLimits = { requestsPerSecond: 100, operationsPerSecond: 100, bytesPerSecond: 1024 * 1024 };
/** After a pause, the budget of this time may be spent at once. */
const BURST_MS = 10_000;

/** A larger call leaves this much of the budget, so that results can't crowd renewals out. */
const RESERVED_BYTES = 64 * 1024;

const UNITS = ['requests', 'operations', 'bytes'] as const;

export class LaneBudget {
  readonly #rates = UNITS.map((unit) => ({
    unit,
    name: `${unit}PerSecond` as const,
    rate: new Rate(BURST_MS),
  }));

  /** False, with nothing spent, if less than this is left. */
  trySpend(amount: Record<(typeof UNITS)[number], number>, limits: RateLimits, nowMs: number): boolean {
    for (const { unit, name, rate } of this.#rates) {
      rate.setLimit(limits[name] === 0 ? 0 : LIMITS_PER_BUDGET * limits[name] + BASE[name]);
      const reserved = unit === 'bytes' && amount.bytes > RESERVED_BYTES ? RESERVED_BYTES : 0;
      if (rate.waitMs(nowMs, amount[unit] + reserved) > 0) return false;
    }
    for (const { unit, rate } of this.#rates) rate.charge(amount[unit], nowMs);
    return true;
  }
}

/** Numbers from a whole range, with weight on its edges, and delays that just miss a limit. */

import type { Random } from '../../../../../apps/testing/random.js';

/** Whole numbers from `min` to `max`, inclusive. */
export interface Range {
  readonly min: number;
  readonly max: number;
  /** The values at which most happens within a run. */
  readonly usual: readonly number[];
}

/** The SDK acts at these shares of a limit: it renews at a third, gives up at 0.9, and so on. */
const SHARES = [1 / 6, 1 / 3, 1 / 2, 2 / 3, 0.8, 0.9, 1, 1, 1.5];
/** How far a delay is from such a share: within a round trip, or clearly beside it. */
const DISTANCES_MS = [0, 0.5, 3, 30];

/** Each order of magnitude is equally likely. */
export function drawMagnitude(random: Random, min: number, max: number): number {
  return min * (max / min) ** random.next();
}

export function drawNumber(random: Random, { min, max, usual }: Range): number {
  const roll = random.next();
  if (roll < 0.5) return random.pick(usual);
  if (roll < 0.8) return random.pick([min, min, min, min + 1, max - 1, max, max]);
  return Math.min(max, min - 1 + Math.floor(drawMagnitude(random, 1, max - min + 2)));
}

/** Just below or above one of the limits, or a share of it. Never more than `maxMs`. */
export function drawNear(random: Random, limitsMs: Iterable<number>, maxMs: number): number {
  const marks = [...limitsMs].flatMap((ms) => SHARES.map((share) => share * ms)).filter((ms) => ms <= maxMs);
  if (marks.length === 0) return random.between(0, maxMs);
  const distanceMs = random.pick([-1, 1]) * random.pick(DISTANCES_MS);
  return Math.min(maxMs, Math.max(0, random.pick(marks) + distanceMs));
}

/** A text that begins with `start`, and is padded to any length up to the limit. */
export function drawText(random: Random, start: string, lengthMax: number): string {
  return start.padEnd(drawNumber(random, { min: 1, max: lengthMax, usual: [1] }), '-');
}

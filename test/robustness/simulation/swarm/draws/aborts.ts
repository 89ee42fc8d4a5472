/** The moments at which callers lose interest. */

import type { Random } from '../../../../../apps/testing/random.js';
import type { World } from '../../../../../apps/testing/world.js';
import { drawMagnitude, drawNear } from './ranges.js';

/** Shorter than a turn of the event loop, or any message. */
const EARLIEST_MS = 0.005;
const LATEST_MS = 3000;

/**
 * Call it right before the call. It calls `abort` before that, in the same tick, at any stage of
 * the first round trips or later, or near one of the limits.
 */
export function scheduleAbort(
  world: World,
  random: Random,
  limitsMs: Iterable<number>,
  abort: () => void,
): void {
  const roll = random.next();
  if (roll < 0.04) abort();
  else if (roll < 0.1) queueMicrotask(abort);
  else if (roll < 0.7) world.after(drawMagnitude(random, EARLIEST_MS, LATEST_MS), abort);
  else world.after(drawNear(random, limitsMs, LATEST_MS), abort);
}

/**
 * A pending call keeps the process alive, and Node.js can't unreference a pending connection. So
 * that a finished script can exit during an outage, the process's clock is divided into rounds, and
 * no background attempt lasts into the end of a round. Clients need not know of each other.
 */

import type { Clock } from '../clock.js';
import type { AbortSignalLike } from '../options.js';
import { sleep } from '../transport/signals.js';

/** Doubled until an attempt fits, so the end of a long round is also the end of a short one. */
const ROUND_MS = 3200;
/** The end of each round, in which no attempt is pending. */
const GAP_MS = 200;
/** An attempt that the gap would cut shorter than this waits for the next round. */
const TURN_MS_MIN = 500;

/**
 * Pauses without keeping the process alive. Resolves with the timeout of the next attempt, which is
 * `wantedMs` at most.
 */
export async function waitForTurn(
  clock: Clock,
  pauseMs: number,
  wantedMs: number,
  signal: AbortSignalLike,
): Promise<number> {
  const roundMs = ROUND_MS * 2 ** Math.max(0, Math.ceil(Math.log2((wantedMs + GAP_MS) / ROUND_MS)));
  await sleep(clock, pauseMs, signal, true);
  const leftMs = roundMs - GAP_MS - (clock.nowMs() % roundMs);
  if (leftMs >= Math.min(wantedMs, TURN_MS_MIN)) return Math.min(wantedMs, leftMs);
  await sleep(clock, leftMs + GAP_MS, signal, true);
  return wantedMs;
}

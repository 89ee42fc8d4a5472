/** Tests wait for a condition, never for a fixed time. */

import { setTimeout as delay } from 'node:timers/promises';

/** Enough for a slow and busy machine. On a fast one it costs nothing, unless the test fails. */
export const WAIT_MS = 120_000;

const POLL_MS = 50;
const REST_MS = 15;
const LONG_REST_MS = 250;

/**
 * Resolves with the first answer of `probe` that is not undefined, false or null. Rejects after
 * `deadlineMs` with `description`, and with the last error of `probe`, which may throw as long as
 * the condition does not hold. Give a deadline only if the product promises it.
 */
export async function waitFor<T>(
  description: string,
  probe: () => T | Promise<T>,
  deadlineMs = WAIT_MS,
): Promise<NonNullable<Exclude<T, false>>> {
  const endMs = performance.now() + deadlineMs;
  let lastError: unknown;
  for (;;) {
    try {
      const answer = await probe();
      if (answer !== undefined && answer !== null && answer !== false) {
        return answer as NonNullable<Exclude<T, false>>;
      }
      lastError = undefined;
    } catch (error) {
      lastError = error;
    }
    if (performance.now() > endMs) {
      const why = lastError === undefined ? '' : `: ${messageOf(lastError)}`;
      throw new Error(`not within ${deadlineMs} ms: ${description}${why}`, { cause: lastError });
    }
    await delay(POLL_MS);
  }
}

let longRests = 0;

/**
 * The pause of a test's client between two requests. Without it, the clients would take the CPU
 * time that starting nodes need.
 */
export function rest(): Promise<void> {
  return delay(longRests > 0 ? LONG_REST_MS : REST_MS);
}

/**
 * Clients rest longer until `task` has ended. That is for a process that loads its code: requests
 * meanwhile show nothing new, and the slower the machine, the more of them there would be.
 */
export function withLongRests<T>(task: Promise<T>): Promise<T> {
  longRests += 1;
  return task.finally(() => (longRests -= 1));
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : JSON.stringify(error);
}

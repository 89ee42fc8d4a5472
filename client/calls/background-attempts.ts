/**
 * A pending call keeps the process alive. During an outage, several background loops could take
 * turns so that one always has a call pending, and a finished script would never exit. A loop that
 * waits for the others' attempts before it pauses leaves a moment in which none is pending.
 */

import type { Clock } from '../clock.js';

/** All clients of a process share one clock. */
const attemptsByClock = new WeakMap<Clock, Set<Promise<unknown>>>();

export async function trackAttempt<T>(clock: Clock, attempt: Promise<T>): Promise<T> {
  const attempts = attemptsByClock.get(clock) ?? new Set();
  attemptsByClock.set(clock, attempts.add(attempt));
  try {
    return await attempt;
  } finally {
    attempts.delete(attempt);
  }
}

/** Waits for the attempts that are pending now, but not for later ones. */
export async function waitForAttempts(clock: Clock): Promise<void> {
  await Promise.allSettled([...(attemptsByClock.get(clock) ?? [])]);
}

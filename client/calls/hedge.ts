/**
 * A read that may take long, such as a count, can't tell a busy node from a connection that has
 * gone silent. Giving up would fail the first case, and waiting the second. So it keeps waiting,
 * and asks again meanwhile (J. Dean and L. Barroso, "The Tail at Scale", 2013).
 */

import { attempt, type Channel } from './attempt.js';
import { linkedController } from '../transport/signals.js';
import type { AttemptLimits, AttemptResult, Operation } from './operation.js';

/** Further requests of one attempt. They bound the work that a slow read wastes. */
const HEDGES_MAX = 2;

/** Resolves with the result of the first request, or with an earlier success of another. */
export function attemptWithHedges<T>(
  channel: Channel,
  operation: Operation<T>,
  origin: string,
  limits: AttemptLimits,
): Promise<AttemptResult<T>> {
  const { clock, nodes, retry } = channel;
  const endMs = clock.nowMs() + limits.remainingMs;
  const stop = linkedController([limits.signal]);
  const asked = new Set([origin]);
  const send = (to: string) =>
    attempt(channel, operation, to, { ...limits, remainingMs: endMs - clock.nowMs(), signal: stop.signal });
  return new Promise((resolve) => {
    const finish = (result: AttemptResult<T>): void => {
      for (const cancel of timers) cancel();
      stop.abort();
      resolve(result);
    };
    const hedge = async (): Promise<void> => {
      // A busy event loop may have delayed the timer.
      if (clock.nowMs() >= endMs) return;
      const other = nodes.pick({ route: 'any', readyAt: (node) => (asked.has(node) ? Infinity : 0) });
      asked.add(other);
      const result = await send(other);
      if ('failure' in result || stop.signal.aborted) return;
      // Otherwise the next call would wait for the same node again.
      if (other !== origin) nodes.recordFailure(origin);
      finish(result);
    };
    const timers = Array.from({ length: HEDGES_MAX }, (_, at) => (at + 1) * retry.attemptTimeoutMs)
      .filter((delayMs) => delayMs < limits.remainingMs)
      .map((delayMs) => clock.after(delayMs, () => void hedge()));
    void send(origin).then(finish);
  });
}

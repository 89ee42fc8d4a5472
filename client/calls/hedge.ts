/**
 * A read that may take long, such as a count, can't tell a busy node from a connection that has
 * gone silent. Giving up would fail the first case, and waiting the second. So it keeps waiting,
 * and asks again meanwhile (J. Dean and L. Barroso, "The Tail at Scale", 2013). The renewal of a
 * short lock or lease does the same, because it has no time for a second attempt.
 */

import { attempt, type Channel } from './attempt.js';
import { linkedController } from '../transport/signals.js';
import type { AttemptLimits, AttemptResult, Operation } from './operation.js';

/** Further requests of one attempt. They bound the work that a slow read wastes. */
const HEDGES_MAX = 2;

/** A shorter lock can't outlast an election, and a busy node would get its renewals twice. */
const RENEWAL_DELAY_MS_MIN = 500;

/** When an attempt sends further requests, counted from its start. */
function listHedgeDelaysMs(
  { name, spec, isSlow, isPriority }: Operation<unknown>,
  remainingMs: number,
  attemptTimeoutMs: number,
): readonly number[] {
  if (isSlow === true && spec.isLongPoll !== true)
    return Array.from({ length: HEDGES_MAX }, (_, at) => (at + 1) * attemptTimeoutMs).filter(
      (delayMs) => delayMs < remainingMs,
    );
  const isRenewal = isPriority && (name === 'set' || name === 'keepAlive');
  const delayMs = remainingMs / 2;
  return isRenewal && delayMs >= RENEWAL_DELAY_MS_MIN && delayMs < attemptTimeoutMs ? [delayMs] : [];
}

/**
 * Like `attempt`, but hedges if the operation needs that. Resolves with the result of the first
 * request, or with an earlier success of another. All requests carry the same sequence number.
 */
export function attemptWithHedges<T>(
  channel: Channel,
  operation: Operation<T>,
  origin: string,
  limits: AttemptLimits,
  session?: string,
): Promise<AttemptResult<T>> {
  const { clock, nodes, retry } = channel;
  const delaysMs = listHedgeDelaysMs(operation, limits.remainingMs, retry.attemptTimeoutMs);
  if (delaysMs.length === 0) return attempt(channel, operation, origin, limits, session);
  const endMs = clock.nowMs() + limits.remainingMs;
  const stop = linkedController([limits.signal]);
  const asked = new Set([origin]);
  let hasHedged = false;
  const send = (to: string, prefersOtherAddress = false) => {
    const own = { remainingMs: endMs - clock.nowMs(), signal: stop.signal, prefersOtherAddress };
    return attempt(channel, operation, to, { ...limits, ...own }, session);
  };
  return new Promise((resolve) => {
    const finish = (result: AttemptResult<T>): void => {
      for (const cancel of timers) cancel();
      stop.abort();
      // A node may refuse the first request of a write while another node applies the second.
      const isUncertain = hasHedged && 'failure' in result && result.failure.retryable === true;
      resolve(isUncertain ? { ...result, failure: { ...result.failure, outcome: 'unknown' } } : result);
    };
    const hedge = async (): Promise<void> => {
      // A busy event loop may have delayed the timer.
      if (clock.nowMs() >= endMs) return;
      const other = nodes.pick({ route: 'any', readyAt: (node) => (asked.has(node) ? Infinity : 0) });
      asked.add(other);
      hasHedged = true;
      const result = await send(other, other === origin);
      if ('failure' in result || stop.signal.aborted) return;
      // Otherwise the next call would wait for the same node again.
      if (other !== origin) nodes.recordFailure(origin);
      finish(result);
    };
    const timers = delaysMs.map((delayMs) => clock.after(delayMs, () => void hedge()));
    void send(origin).then(finish);
  });
}

/**
 * Hedged requests. For a read that may take long, such as a count, the client can't tell a busy
 * node from a dead connection. Giving up is wrong in the first case, and waiting is wrong in the
 * second. So the client keeps waiting, and meanwhile sends the request again (J. Dean and L.
 * Barroso, "The Tail at Scale", 2013). Renewals of short locks and leases are hedged too, since
 * they have no time for a second attempt.
 */

import { attempt, type Channel } from './attempt.js';
import { linkedController } from '../transport/signals.js';
import type { AttemptLimits, AttemptResult, Operation } from './operation.js';

/** The most extra requests per attempt, which bounds the work that a slow read wastes. */
const HEDGES_MAX = 2;

/**
 * A renewal isn't hedged if its delay would be shorter than this. A lock that short can't outlast
 * an election anyway, and a busy node would get every renewal twice.
 */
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
      // Mark the slow node as failed, or the next call would wait for it again.
      if (other !== origin) nodes.recordFailure(origin);
      finish(result);
    };
    const timers = delaysMs.map((delayMs) => clock.after(delayMs, () => void hedge()));
    void send(origin).then(finish);
  });
}

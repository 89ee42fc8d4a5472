/**
 * Gives sequence numbers from the gateway's own sessions (thesis §6.3) to writes that have none, so
 * that they can be retried.
 */

import type { FailedAttempt } from '../../client/calls/operation.js';
import type { Sessions, SequenceNumber, Waiter } from '../../client/calls/session.js';
import type { Clock } from '../../client/clock.js';
import { sleep, withTimeout } from '../../client/transport/signals.js';
import type { RequestKind } from './request-kind.js';

/** The pause between attempts to open a session while there is no leader. */
const RETRY_MS = 50;

export function createSequenceNumbers(sessions: Sessions, clock: Clock) {
  /** The nodes require a token that the gateway does not have. */
  let isRefused = false;
  /**
   * Resolves with the next number, with undefined if the write has to be sent without one, or with
   * a failure if no session could be opened before `endMs`.
   */
  return async (
    { takesSession, route }: RequestKind,
    endMs: number,
    signal: AbortSignal,
  ): Promise<SequenceNumber | FailedAttempt | undefined> => {
    while (takesSession && !isRefused) {
      const ms = Math.max(1, endMs - clock.nowMs());
      const waiter: Waiter = { nodeRequest: () => ({ route, readyAt: () => 0 }), resume: () => undefined };
      const entered = new Promise<SequenceNumber | FailedAttempt>((resolve) => (waiter.resume = resolve));
      sessions.wait(waiter);
      const waited = await withTimeout(clock, entered, ms, signal);
      const sequence = waited.settled
        ? waited.value
        : (sessions.cancelWait(waiter, ms, !signal.aborted) ?? (await entered));
      if (!('failure' in sequence)) return sequence;
      const { code, retryable, retryAfterMs = 0 } = sequence.failure;
      isRefused = code === 'unauthenticated' || code === 'forbidden';
      if (!retryable) break;
      const waitMs = Math.max(RETRY_MS, retryAfterMs);
      if (signal.aborted || clock.nowMs() + waitMs >= endMs) return sequence;
      await sleep(clock, waitMs, signal);
    }
    return undefined;
  };
}

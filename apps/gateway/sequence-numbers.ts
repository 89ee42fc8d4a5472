/**
 * Gives sequence numbers from the gateway's own sessions (thesis §6.3) to writes that have none, so
 * that they can be retried. All flows use one session while it has free numbers. A write that waits
 * for a limit keeps its number, and may so fill that window. Each flow then opens its own session.
 */

import type { Channel } from '../../client/calls/attempt.js';
import type { FailedAttempt } from '../../client/calls/operation.js';
import type { SequenceNumber } from '../../client/calls/sequence-number.js';
import { Sessions, type Waiter } from '../../client/calls/session.js';
import { sleep, withTimeout } from '../../client/transport/signals.js';
import type { RequestKind } from './request-kind.js';

/** The pause between attempts to open a session while there is no leader. */
const RETRY_MS = 50;

export function createSequenceNumbers(channel: Channel) {
  const { clock } = channel;
  const common = new Sessions(channel);
  const bySlot: Sessions[] = [];
  /** The nodes require a token that the gateway does not have. */
  let isRefused = false;
  /**
   * Resolves with the next number, with undefined if the write has to be sent without one, or with
   * a failure if no session could be opened before `endMs`.
   */
  return async (
    { takesSession, route }: RequestKind,
    slot: number,
    endMs: number,
    signal: AbortSignal,
  ): Promise<SequenceNumber | FailedAttempt | undefined> => {
    while (takesSession && !isRefused) {
      const own = (bySlot[slot] ??= new Sessions(channel, common));
      const free = own.take();
      if (free !== undefined) return free;
      const sessions = own.isOpen || common.isOpen ? own : common;
      const ms = Math.max(1, endMs - clock.nowMs());
      const waiter: Waiter = { nodeRequest: () => ({ route, readyAt: () => 0 }), resume: () => undefined };
      const entered = new Promise<SequenceNumber | FailedAttempt | undefined>((resolve) => {
        waiter.resume = resolve;
        // Nobody waits for a number of the common session, but only for it to be opened.
        sessions.wait(waiter, sessions === common ? () => resolve(undefined) : undefined);
      });
      const waited = await withTimeout(clock, entered, ms, signal);
      const sequence = waited.settled
        ? waited.value
        : (sessions.cancelWait(waiter, ms, !signal.aborted) ?? (await entered));
      if (sequence === undefined) continue;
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

/**
 * Gives sequence numbers from the gateway's own sessions (thesis §6.3) to writes that have none, so
 * that they can be retried. All flows use one session while it has free numbers. A write that waits
 * for a limit keeps its number, and may so fill that window. Each flow then opens its own session.
 */

import type { Channel } from '../../client/calls/attempt.js';
import type { FailedAttempt } from '../../client/calls/operation.js';
import type { OrderingKey } from '../../client/calls/ordering/ordering-keys.js';
import type { SequenceNumber } from '../../client/calls/sequence-number.js';
import { Sessions, type Waiter } from '../../client/calls/session.js';
import type { Clock } from '../../client/clock.js';
import type { AbortSignalLike } from '../../client/options.js';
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
    signal: AbortSignalLike,
  ): Promise<SequenceNumber | FailedAttempt | undefined> => {
    /** A node's reason says more than the timeout of a last attempt that was cut short. */
    let refusal: FailedAttempt | undefined;
    while (takesSession && !isRefused) {
      const own = (bySlot[slot] ??= new Sessions(channel, common));
      // A write rules out abandoned ones only within its session, so prefer the common one.
      const free = common.take() ?? own.take();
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
      if (waited.settled) refusal = sequence;
      if (signal.aborted || clock.nowMs() + waitMs >= endMs) return refusal ?? sequence;
      await sleep(clock, waitMs, signal);
    }
    return undefined;
  };
}

/**
 * Waits while an abandoned write of one of these keys could be applied after the write with this
 * number (`Session.abandon`). Resolves with false at `endMs`, or if the client leaves.
 */
export async function waitForAbandoned(
  clock: Clock,
  sequence: SequenceNumber | undefined,
  listKeys: () => readonly OrderingKey[],
  endMs: number,
  signal: AbortSignalLike,
): Promise<boolean> {
  if (sequence?.session.hasAbandoned !== true) return true;
  const keys = listKeys();
  for (;;) {
    const abandoned = sequence.session.findAbandoned(sequence.number, keys);
    if (abandoned === undefined) return true;
    const fenced = new Promise<void>((resolve) => abandoned.onFenced.push(resolve));
    const { settled } = await withTimeout(clock, fenced, Math.max(0, endMs - clock.nowMs()), signal);
    if (!settled) return false;
  }
}

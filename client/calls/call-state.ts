/**
 * Where a call is. An attempt passes the states in this order, and skips those that it needs not.
 * Only `unnumbered` may also come later, since a write gets its number when it is about to be sent.
 *
 * - `held`: a write waits for the start of a stream (`stream-starts.ts`).
 * - `unnumbered`: a write waits for a session, or for a free number in it (`session.ts`).
 * - `ready`: it waits for earlier calls on its keys, which may take it along in their batch.
 * - `paused`: it waits for a limit of the cluster (`throttle.ts`).
 * - `listed`: it waits for room in a batch (`batcher.ts`), or for a request (`request-queue.ts`).
 * - `blocked`: a write waits until an abandoned one can no longer undo it (`Session.abandon`).
 * - `batched`, `alone`: it waits for the response to its batch, or to a request of its own.
 * - `idle`: it is between two attempts.
 * - `settled`: it has its result or error.
 */
export type CallState =
  | 'held'
  | 'unnumbered'
  | 'ready'
  | 'paused'
  | 'listed'
  | 'blocked'
  | 'batched'
  | 'alone'
  | 'idle'
  | 'settled';

/** Whether the call waits in the client, and not for a node. */
export function isQueued(state: CallState): boolean {
  return (
    state === 'listed' ||
    state === 'ready' ||
    state === 'paused' ||
    state === 'unnumbered' ||
    state === 'blocked' ||
    state === 'held'
  );
}

/** What the timeout of a call in these states says about its wait. */
export const WAIT_REASONS: Partial<Record<CallState, string>> = {
  held: 'it is queued behind a watch that no node has confirmed yet',
  blocked: 'an earlier write to the same key was abandoned and may still arrive',
};

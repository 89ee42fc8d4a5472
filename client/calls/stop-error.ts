import type { Outcome } from '../../api/errors.js';
import { createError, KVError } from '../errors.js';
import type { AbortSignalLike } from '../options.js';
import { outcomeNote } from './retry-state.js';

interface Stoppable {
  readonly closed: readonly AbortSignal[];
  readonly signal?: AbortSignalLike | undefined;
  readonly key?: string | undefined;
}

/** The error of a call that was aborted, or whose client was closed. */
export function stopError({ closed, signal, key }: Stoppable, outcome: Outcome = 'not-applied'): KVError {
  const note = outcomeNote(outcome);
  const closing = closed.find(({ aborted }) => aborted);
  if (closing !== undefined) {
    const given: unknown = closing.reason;
    // If `close` was given no cause, the signal's reason is a default `AbortError`.
    if (!(given instanceof Error) || given.name === 'AbortError')
      return createError({ code: 'closed', message: `the client is closed${note}`, outcome, key });
    const message = `the client is closed: ${given.message}${note}`;
    return createError({ code: 'closed', message, outcome, key, cause: given });
  }
  const cause: unknown = signal?.reason;
  // The signal of a lock, a lease or a leadership that was lost.
  const why = cause instanceof KVError ? `: ${cause.message}` : '';
  return createError({
    code: 'aborted',
    message: `the call was aborted${why}${note}`,
    outcome,
    key,
    cause,
  });
}

export function throwIfStopped(signal: AbortSignalLike | undefined, closed: Stoppable['closed'] = []): void {
  if (signal?.aborted === true || closed.some(({ aborted }) => aborted)) throw stopError({ closed, signal });
}

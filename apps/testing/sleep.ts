/** `setTimeout` of `node:timers/promises`, in simulated time. */

import type { AbortSignalLike } from '../../client/options.js';
import { onAbort } from '../../client/transport/signals.js';
import type { ClientProcess } from './client-process.js';
import type { World } from './world.js';

/** @param owner the process that sleeps, or undefined for the test itself */
export function sleep(
  world: World,
  owner: ClientProcess | undefined,
  ms: number,
  signal: AbortSignalLike | undefined,
): Promise<void> {
  if (signal?.aborted === true) return Promise.reject(createAbortError(signal.reason));
  return new Promise((resolve, reject) => {
    const wake = (task: () => void): void => (owner === undefined ? task() : owner.run(task, 'sleep'));
    const cancel = world.after(ms, () => {
      removeListener?.();
      wake(resolve);
    });
    const abort = (): void => {
      removeListener?.();
      cancel();
      const fail = (): void => wake(() => reject(createAbortError(signal?.reason)));
      // One signal may wake several processes, and each needs an event of its own.
      if (owner === undefined) fail();
      else world.after(0, fail);
    };
    const removeListener = signal && onAbort(signal, abort);
  });
}

function createAbortError(cause: unknown): Error {
  const error = new Error('The operation was aborted', { cause });
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' });
}

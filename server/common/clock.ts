/** The real clock: monotonic, with the timers of Node.js. */

import type { Clock } from './ports.js';

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  busyMs: () => performance.eventLoopUtilization().active,
  soon: (task) => void setImmediate(task),
  after(delayMs, task) {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  background(delayMs, task) {
    const timer = setTimeout(task, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

/** Resolves after `delayMs` of that clock. Rejects with the reason of `signal` at its abort. */
export async function sleep(
  clock: Pick<Clock, 'after'>,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  signal?.throwIfAborted();
  await new Promise<void>((resolve) => {
    const wake = (): void => {
      cancel();
      signal?.removeEventListener('abort', wake);
      resolve();
    };
    const cancel = clock.after(delayMs, wake);
    signal?.addEventListener('abort', wake);
  });
  signal?.throwIfAborted();
}

/** Time limits: every request is answered within its timeout, whatever it waits for. */

import type { Clock } from './ports.js';

export interface Deadline {
  /** Never negative. */
  remainingMs(): number;
  /** Calls `task` at the deadline, unless the returned function is called before. */
  after(task: () => void): () => void;
  /** Resolves like `promise`, or with undefined at the deadline; a later result is ignored. */
  race<T>(promise: Promise<T>): Promise<T | undefined>;
}

export function deadlineAfter(clock: Pick<Clock, 'nowMs' | 'after'>, timeoutMs: number): Deadline {
  const endMs = clock.nowMs() + timeoutMs;
  const remainingMs = (): number => Math.max(0, endMs - clock.nowMs());
  const after = (task: () => void): (() => void) => clock.after(remainingMs(), task);
  return {
    remainingMs,
    after,
    race: (promise) =>
      new Promise((resolve, reject) => {
        const cancel = after(() => resolve(undefined));
        promise.then(
          (value) => {
            cancel();
            resolve(value);
          },
          (error: unknown) => {
            cancel();
            reject(error instanceof Error ? error : new Error(String(error)));
          },
        );
      }),
  };
}

/** The real clock: monotonic, with the timers of Node.js. */

/** Monotonic time; consensus does not use the wall clock. */
export interface Clock {
  /** Milliseconds since an arbitrary moment, with fractions. */
  nowMs(): number;
  /**
   * Runs `task` soon, after the events that have already arrived in this turn of the event loop.
   */
  soon(task: () => void): void;
  /** Runs `task` once after `delayMs`. The returned function cancels the task. */
  after(delayMs: number, task: () => void): () => void;
  /** Like `after`, but does not keep the process alive. */
  background(delayMs: number, task: () => void): () => void;
  /** For how long the event loop has worked so far. Absent if work takes no time. */
  busyMs?(): number;
  /** The CPU time of all threads of this process so far. Absent if work takes no time. */
  cpuMs?(): number;
}

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  busyMs: () => performance.eventLoopUtilization().active,
  cpuMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  },
  soon: (task) => void setImmediate(task),
  after(delayMs, task) {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  background(delayMs, task) {
    const timer = setTimeout(task, delayMs).unref();
    // Node.js keeps the empty list of an unreferenced timer until it would have fired.
    return () => clearTimeout(timer.ref());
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

/** Functions to call when this process is terminated. */

const cleanups = new Set<() => void>();
const SIGNALS = { SIGINT: 130, SIGTERM: 143 } as const;

function onSignal(signal: keyof typeof SIGNALS): void {
  for (const cleanup of cleanups) cleanup();
  process.exit(SIGNALS[signal]);
}

/** Calls `cleanup` if the process is terminated before `task` is done. */
export async function withCleanup<T>(cleanup: () => void, task: () => Promise<T>): Promise<T> {
  const signals = Object.keys(SIGNALS) as (keyof typeof SIGNALS)[];
  if (cleanups.size === 0) for (const signal of signals) process.on(signal, onSignal);
  cleanups.add(cleanup);
  try {
    return await task();
  } finally {
    cleanups.delete(cleanup);
    if (cleanups.size === 0) for (const signal of signals) process.off(signal, onSignal);
  }
}

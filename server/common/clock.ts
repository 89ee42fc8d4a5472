/** The real clock: monotonic, with timers that don't keep the process alive. */

import type { Clock } from './ports.js';

export const systemClock: Clock = {
  nowMs: () => performance.now(),
  soon: (task) => void setImmediate(task),
  every(periodMs, task) {
    const timer = setInterval(task, periodMs).unref();
    return () => clearInterval(timer);
  },
  after(delayMs, task) {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
};

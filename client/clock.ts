/** The time of a client. */

import { performance } from 'node:perf_hooks';
import * as timers from 'node:timers';

export interface Clock {
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /**
   * Runs the task after `ms`, or soon if that is negative; the result cancels it. With `unref`, it
   * does not keep the process alive.
   */
  after(ms: number, task: () => void, unref?: boolean): () => void;
  /** Runs the task in the next turn of the event loop. */
  soon(task: () => void): void;
  /** Runs the task once no promise callback is left, including those that the present ones add. */
  afterMicrotasks(task: () => void): void;
}

// Not the globals, which the fake timers of Jest and others replace: a cluster and its sockets live
// in real time, whatever a test pretends.
const { setTimeout, clearTimeout, setImmediate, clearImmediate } = timers;
const nowMs = performance.now.bind(performance);

const RESOLVED = Promise.resolve();

/** A `process.nextTick` that did not call back. Unlike for timers, there is no other to import. */
let fakeTick: unknown;

export const systemClock: Clock = {
  nowMs,
  after(ms, task, unref = false) {
    // From Node.js 24 on, a negative delay causes a warning.
    const timer = setTimeout(task, Math.max(0, ms));
    if (unref) timer.unref();
    // Node.js keeps the empty list of an unreferenced timer until it would have fired.
    return () => clearTimeout(timer.ref());
  },
  soon: (task) => void setImmediate(task),
  afterMicrotasks(task) {
    const nextTick: unknown = Reflect.get(process, 'nextTick');
    let isDone = false;
    const run = (): void => {
      if (isDone) return;
      isDone = true;
      clearImmediate(fallback);
      task();
    };
    const fallback = setImmediate(() => {
      fakeTick = nextTick;
      run();
    });
    // From a microtask, `nextTick` runs when all microtasks are done.
    if (nextTick !== fakeTick) void RESOLVED.then(() => process.nextTick(run));
  },
};

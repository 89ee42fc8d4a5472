/** The processor of a simulated machine. By default it is always free, and work takes no time. */

import type { World } from '../world.js';

/** A CPU limit allows its share of each such period, as in a Linux cgroup. */
const PERIOD_MS = 100;

export class Processor {
  /** The CPU time that each task of the node takes. */
  taskMs = 0;
  /** The CPU limit. */
  cores = 1;
  /** The CPU time so far, including the rest of the running task. */
  usedMs = 0;
  readonly #world: World;
  /** The tasks that wait for the processor, oldest first. */
  readonly #queue: (() => void)[] = [];
  #busyUntilMs = 0;
  #period = { untilMs: 0, usedMs: 0 };
  #cycle: { readonly runMs: number; readonly pauseMs: number; readonly sinceMs: number } | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** Pauses the process again and again, as swapping does, beginning with a pause. */
  dutyCycle(runMs: number, pauseMs: number): void {
    this.#cycle = { runMs, pauseMs, sinceMs: this.#world.nowMs };
  }

  /** Ends the duty cycle and the limit, and makes tasks free of cost. */
  repair(): void {
    this.#cycle = undefined;
    this.cores = 1;
    this.taskMs = 0;
  }

  /** Runs the task now, or when it is its turn. */
  run(task: () => void): void {
    if (this.#queue.length === 0 && this.#calculateWaitMs() === 0) this.#start(task);
    else if (this.#queue.push(task) === 1) this.#scheduleNext();
  }

  /** Adds this much CPU time to the running task. Under a limit, that takes longer. */
  work(ms: number): void {
    let atMs = Math.max(this.#world.nowMs, this.#busyUntilMs);
    this.usedMs += ms;
    for (let leftMs = ms; leftMs > 0;) {
      if (atMs >= this.#period.untilMs) this.#period = { untilMs: atMs + PERIOD_MS, usedMs: 0 };
      const allowedMs = Math.max(0, this.cores * PERIOD_MS - this.#period.usedMs);
      const sliceMs = Math.min(leftMs, allowedMs);
      this.#period.usedMs += sliceMs;
      leftMs -= sliceMs;
      atMs = leftMs > 0 ? Math.max(atMs + sliceMs, this.#period.untilMs) : atMs + sliceMs;
    }
    this.#busyUntilMs = atMs;
  }

  #start(task: () => void): void {
    task();
    if (this.taskMs > 0) this.work(this.taskMs);
  }

  #scheduleNext(): void {
    const next = (): void => {
      const task = this.#calculateWaitMs() === 0 ? this.#queue[0] : undefined;
      if (task !== undefined) {
        this.#start(task);
        this.#queue.shift();
      }
      if (this.#queue.length > 0) this.#scheduleNext();
    };
    this.#world.after(this.#calculateWaitMs(), next);
  }

  #calculateWaitMs(): number {
    const { nowMs } = this.#world;
    const cycle = this.#cycle;
    const pausedMs = cycle && cycle.pauseMs - ((nowMs - cycle.sinceMs) % (cycle.pauseMs + cycle.runMs));
    const waitMs = Math.max(this.#busyUntilMs - nowMs, pausedMs ?? 0);
    // A rounding error would be too small to advance the time.
    return waitMs > 1e-6 ? waitMs : 0;
  }
}

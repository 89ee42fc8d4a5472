/** Simulated time: a queue of events, which run one at a time. Nothing else ever happens. */

/**
 * What a leap in time does to an event that falls into it. It ends at a `fixed` one, a `late` one
 * happens right after it, and a `shifted` one keeps the delay that it had left.
 */
export type Timing = 'fixed' | 'late' | 'shifted';

interface Event {
  atMs: number;
  readonly timing: Timing;
  /** Breaks ties: what was scheduled first happens first. */
  readonly order: number;
  readonly task: () => void;
  cancelled: boolean;
}

/** Detects endless loops: the most steps in a whole run, and at one instant. */
export interface StepLimits {
  readonly stepsMax: number;
  readonly stepsAtOnceMax: number;
}

const NO_LIMITS: StepLimits = { stepsMax: Infinity, stepsAtOnceMax: Infinity };

export class World {
  nowMs = 0;
  /** The time of day at the start, in ms since 1970. */
  epochMs = 0;
  steps = 0;
  #order = 0;
  /** A binary heap by time, then order. */
  readonly #heap: Event[] = [];
  readonly #limits: StepLimits;
  /** The steps since time last advanced. */
  #stepsAtOnce = 0;

  constructor(limits = NO_LIMITS) {
    this.#limits = limits;
  }

  get wallMs(): number {
    return this.epochMs + this.nowMs;
  }

  /** Runs `task` after `delayMs`; the result cancels it. */
  after(delayMs: number, task: () => void, timing: Timing = 'fixed'): () => void {
    this.#order += 1;
    const event: Event = {
      atMs: this.nowMs + Math.max(0, delayMs),
      order: this.#order,
      timing,
      task,
      cancelled: false,
    };
    this.#push(event);
    return () => {
      event.cancelled = true;
    };
  }

  /**
   * Runs the next event; false when there is none before `untilMs`.
   * @throws Error when the run exceeds its limits
   */
  step(untilMs: number): boolean {
    for (;;) {
      const next = this.#heap[0];
      if (next === undefined || next.atMs > untilMs) return false;
      this.#pop();
      if (next.cancelled) continue;
      this.#count(next.atMs);
      next.task();
      return true;
    }
  }

  /** Lets time pass in which nothing happens. There must be no event before `atMs`. */
  skipTo(atMs: number): void {
    if (atMs <= this.nowMs || atMs === Infinity) return;
    this.nowMs = atMs;
    this.#stepsAtOnce = 0;
  }

  /** The longest leap that is possible now. */
  get leapMsMax(): number {
    let firstMs = Infinity;
    for (const { atMs, timing, cancelled } of this.#heap)
      if (timing === 'fixed' && !cancelled) firstMs = Math.min(firstMs, atMs);
    return firstMs - this.nowMs;
  }

  leap(ms: number): void {
    this.skipTo(this.nowMs + ms);
    for (const event of this.#heap.splice(0)) {
      event.atMs = Math.max(this.nowMs, event.timing === 'shifted' ? event.atMs + ms : event.atMs);
      if (!event.cancelled) this.#push(event);
    }
  }

  #count(atMs: number): void {
    const { stepsMax, stepsAtOnceMax } = this.#limits;
    this.steps += 1;
    this.#stepsAtOnce = atMs > this.nowMs ? 1 : this.#stepsAtOnce + 1;
    this.nowMs = atMs;
    if (this.steps > stepsMax)
      throw new Error(
        `the simulation may be stuck in a loop: after ${stepsMax} steps, the time is ${atMs.toFixed(1)} ms`,
      );
    if (this.#stepsAtOnce > stepsAtOnceMax)
      throw new Error(
        `the simulation is stuck in a loop: ${stepsAtOnceMax} steps ran without time advancing past ${atMs.toFixed(3)} ms`,
      );
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const up = (at - 1) >>> 1;
      const parent = heap[up];
      if (parent === undefined || !isBefore(event, parent)) break;
      heap[at] = parent;
      at = up;
    }
    heap[at] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      const [left, right] = [heap[child], heap[child + 1]];
      if (left === undefined) break;
      let least = left;
      if (right !== undefined && isBefore(right, left)) {
        child += 1;
        least = right;
      }
      if (!isBefore(least, last)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = last;
  }
}

function isBefore(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

/**
 * Microtask turns after each event: enough for most promise chains; longer ones continue after the
 * next event.
 */
const MICROTASKS_PER_STEP = 16;
const RESOLVED = Promise.resolve();

/**
 * Runs the promise callbacks of one event before the next event. Deterministic: no timers, no I/O.
 */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < MICROTASKS_PER_STEP; turn += 1) await RESOLVED;
}

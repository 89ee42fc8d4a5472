/**
 * Repeats a check of a database less and less often while nothing is written. An engine works in
 * the background only after writes, but does not say when it has finished. With an interval of 1 s,
 * the pauses after the last write are 1, 2, 4 and 8 s, and so on. A failure one minute after that
 * write is then noticed within another minute, or within a second of the next write.
 */

/** A timer of Node.js fires at once if its delay is above 24 days. */
const DELAY_MS_MAX = 24 * 60 * 60 * 1000;

export class BackoffTimer {
  readonly #intervalMs: number;
  readonly #check: () => void;
  #timer: NodeJS.Timeout | undefined;
  #delayMs = 0;
  #isWritten = false;

  constructor(intervalMs: number, check: () => void) {
    this.#intervalMs = intervalMs;
    this.#check = check;
    this.#start(intervalMs);
  }

  /** Reports a write: the next check comes within the interval. */
  reset(): void {
    this.#isWritten = true;
    if (this.#timer !== undefined && this.#delayMs > this.#intervalMs) this.#start(this.#intervalMs);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #start(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#delayMs = delayMs;
    this.#timer = setTimeout(() => {
      this.#start(this.#isWritten ? this.#intervalMs : Math.min(2 * delayMs, DELAY_MS_MAX));
      this.#isWritten = false;
      this.#check();
    }, delayMs).unref();
  }
}

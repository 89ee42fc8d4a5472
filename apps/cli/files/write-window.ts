/** Bounds the writes that an import has in flight. */

/** So many writes may be in flight whatever their size. */
export const CONCURRENCY_DEFAULT = 16;

/**
 * Small writes share requests and log entries, so a wide window about halves the CPU time of each.
 * Large writes would only take more memory.
 */
const SMALL_WRITES_MAX = 512;

/** All writes in flight may share one request, and some proxies take no more than 128 KiB. */
const SMALL_WRITES_BYTES = 64 << 10;

export class WriteWindow {
  readonly #concurrency: number | undefined;
  #writes = 0;
  #bytes = 0;
  #wake: (() => void) | undefined;

  /** With a `concurrency`, the sizes of the writes don't matter. */
  constructor(concurrency: number | undefined) {
    this.#concurrency = concurrency;
  }

  /** Waits until there is room for a write, and takes it. Only one caller may wait at a time. */
  async acquire(bytes: number): Promise<void> {
    while (!this.#hasRoom(bytes)) await new Promise<void>((resolve) => (this.#wake = resolve));
    this.#writes += 1;
    this.#bytes += bytes;
  }

  release(bytes: number): void {
    this.#writes -= 1;
    this.#bytes -= bytes;
    this.#wake?.();
  }

  #hasRoom(bytes: number): boolean {
    const limitBySize = this.#bytes + bytes <= SMALL_WRITES_BYTES ? SMALL_WRITES_MAX : CONCURRENCY_DEFAULT;
    return this.#writes < (this.#concurrency ?? limitBySize);
  }
}

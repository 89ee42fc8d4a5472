/** The body of a watch on a simulated node. */

import { Readable } from 'node:stream';

/** Passes its chunks on with promises alone, because Node.js streams need the event loop. */
export class StreamBody extends Readable {
  readonly #chunks: Buffer[] = [];
  #bytes = 0;
  #isEnded = false;
  #onChange: (() => void) | undefined;

  override push(chunk: string | Buffer | null): boolean {
    if (chunk === null) this.#isEnded = true;
    else {
      this.#chunks.push(Buffer.from(chunk));
      this.#bytes += Buffer.byteLength(chunk);
    }
    this.#onChange?.();
    return this.#bytes < this.readableHighWaterMark;
  }

  override _destroy(): void {
    this.#onChange?.();
  }

  /** Like a socket, it yields everything that was written since the last read. */
  async *texts(): AsyncGenerator<string, void> {
    while (!this.destroyed) {
      if (this.#chunks.length > 0) {
        const text = Buffer.concat(this.#chunks.splice(0)).toString();
        this.#bytes = 0;
        this._read(this.readableHighWaterMark);
        yield text;
      } else if (this.#isEnded) return;
      else await new Promise<void>((resolve) => (this.#onChange = resolve));
    }
    throw this.errored ?? new Error('the stream was destroyed');
  }
}

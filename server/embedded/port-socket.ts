/** A connection between two threads, which node:http takes for a socket. */

import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';

/** A port has no bound of its own, so a writer waits while this much is unread. */
export const WINDOW_BYTES = 256 * 1024;

/** Data; the number of bytes that the reader has taken; or null, the end of the data. */
type Frame = Uint8Array | number | null;

type Callback = (error?: Error) => void;

export class PortSocket extends Duplex {
  readonly #port: MessagePort;
  #unreadBytes = 0;
  #unreportedBytes = 0;
  /** The callback of the write that has filled the window. */
  #resume: Callback | undefined;
  #isEnded = false;
  #isPortClosed = false;

  constructor(port: MessagePort) {
    super();
    this.#port = port;
    port.on('message', (frame: Frame) => this.#receive(frame));
    port.once('close', () => this.#onPortClosed());
    // HTTP mocks wrap a socket in one that waits for this event. Until then, a client would take
    // its request for unsent.
    void Promise.resolve().then(() => this.emit('connect'));
  }

  override _writev(chunks: readonly { readonly chunk: Buffer }[], callback: Callback): void {
    if (this.#isPortClosed) {
      callback(brokenPipe());
      return;
    }
    // A copy of its own, since a small buffer would take the whole pool that it is a part of.
    const data = new Uint8Array(chunks.reduce((sum, { chunk }) => sum + chunk.length, 0));
    let offset = 0;
    for (const { chunk } of chunks) {
      data.set(chunk, offset);
      offset += chunk.length;
    }
    this.#unreadBytes += data.length;
    if (data.length > 0) this.#port.postMessage(data, [data.buffer]);
    if (this.#unreadBytes < WINDOW_BYTES) callback();
    else this.#resume = callback;
  }

  override _read(): void {
    if (this.#unreportedBytes < WINDOW_BYTES / 2) return;
    this.#port.postMessage(this.#unreportedBytes);
    this.#unreportedBytes = 0;
  }

  override _final(callback: Callback): void {
    this.#port.postMessage(null);
    callback();
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    this.#port.close();
    callback(error);
  }

  /** Never times out: the other side may block its thread, and its end closes the port. */
  setTimeout(): this {
    return this;
  }

  /** Empty, as for a pipe. HTTP mocks such as nock need the method. */
  address(): object {
    return {};
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  ref(): this {
    this.#port.ref();
    return this;
  }

  unref(): this {
    this.#port.unref();
    return this;
  }

  #receive(frame: Frame): void {
    if (frame === null) this.#endReading();
    else if (typeof frame === 'number') {
      this.#unreadBytes -= frame;
      if (this.#unreadBytes < WINDOW_BYTES) this.#resumeWriting();
    } else {
      this.#unreportedBytes += frame.length;
      this.push(Buffer.from(frame.buffer, frame.byteOffset, frame.length));
    }
  }

  #resumeWriting(error?: Error): void {
    const resume = this.#resume;
    this.#resume = undefined;
    resume?.(error);
  }

  #endReading(): void {
    if (!this.#isEnded) this.push(null);
    this.#isEnded = true;
  }

  /** As with TCP, what has arrived can still be read. */
  #onPortClosed(): void {
    this.#isPortClosed = true;
    if (this.destroyed) return;
    this.#endReading();
    this.#resumeWriting(brokenPipe());
    if (this.readableEnded) this.destroy();
    else this.once('end', () => this.destroy());
  }
}

function brokenPipe(): Error {
  return Object.assign(new Error('the other thread closed the connection'), {
    code: 'EPIPE',
    syscall: 'write',
  });
}

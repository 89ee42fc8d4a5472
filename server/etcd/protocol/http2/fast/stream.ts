/** One stream: its state (RFC 9113 §5.1), its windows (§6.9), and its unsent response (§8.1). */

import type { IncomingHttpHeaders } from 'node:http';
import { unshare } from '../../../../../raft/unshare.js';
import {
  STREAM_WINDOW_BYTES,
  type Fields,
  type Http2Stream,
  type StreamHandler,
  type StreamListener,
} from '../http2.js';
import { ERROR, FLAG, PAYLOAD_BYTES_MAX, TYPE, UINT31_MAX, encodeUint32s, type ErrorName } from './frames.js';
import type { Awaited, Sendable, Sender } from './sender.js';

export class FastStream implements Http2Stream, Sendable {
  readonly #id: number;
  readonly #sender: Sender;
  readonly #onClosed: (id: number) => void;
  #listener: StreamListener | undefined;
  #state: 'open' | 'half-closed' | 'closed' = 'open';

  /** Received, and not yet given back to the client's window. */
  #receivedBytes = 0;
  #isPaused = false;

  #headers: Fields | undefined;
  #unsent: Uint8Array[] = [];
  #unsentBytes = 0;
  #trailers: Fields | undefined;
  #needsDrain = false;
  /** Window updates less sent data. Apart from the initial window, which settings may change. */
  #creditBytes = 0;

  constructor(id: number, sender: Sender, onClosed: (id: number) => void) {
    this.#id = id;
    this.#sender = sender;
    this.#onClosed = onClosed;
  }

  // For the connection, which passes on the frames of the client.

  open(handler: StreamHandler, headers: IncomingHttpHeaders): void {
    this.#listener = handler(this, headers);
  }

  /** @param frameBytes the size with padding, which counts for flow control */
  receiveData(data: Buffer, frameBytes: number): void {
    this.#receivedBytes += frameBytes;
    if (this.#state !== 'open') this.reset('STREAM_CLOSED');
    else if (this.#receivedBytes > STREAM_WINDOW_BYTES) this.reset('FLOW_CONTROL_ERROR');
    else {
      if (data.length > 0) this.#listener?.onData(data);
      this.#updateWindow();
    }
  }

  receiveEnd(): void {
    if (this.#state === 'open') {
      this.#state = 'half-closed';
      this.#listener?.onEnd();
    } else this.reset('STREAM_CLOSED');
  }

  growWindow(bytes: number): void {
    this.#creditBytes += bytes;
    if (bytes === 0) this.reset('PROTOCOL_ERROR');
    else if (this.#windowBytes > UINT31_MAX) this.reset('FLOW_CONTROL_ERROR');
    else if (this.#unsentBytes > 0) this.#sender.schedule(this);
  }

  /** Ends this stream alone (§5.4.2). */
  reset(code: ErrorName): void {
    if (this.#state === 'closed') return;
    this.#sender.sendControl(TYPE.RST_STREAM, 0, this.#id, encodeUint32s(ERROR[code]));
    this.close();
  }

  close(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#unsent = [];
    this.#sender.forget(this);
    this.#onClosed(this.#id);
    this.#listener?.onClose();
  }

  // For the handler.

  respond(fields: Fields): void {
    this.#headers = fields;
    this.#schedule();
  }

  write(chunks: readonly Uint8Array[]): void {
    if (this.#state === 'closed') return;
    const mustWait = this.#windowBytes <= 0 || this.#sender.isBlocked;
    for (const chunk of chunks) {
      if (chunk.length > 0) this.#unsent.push(mustWait ? unshare(chunk) : chunk);
      this.#unsentBytes += chunk.length;
    }
    this.#schedule();
    this.#needsDrain = true;
  }

  end(fields: Fields): void {
    this.#trailers = fields;
    this.#schedule();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#updateWindow();
  }

  // For the sender.

  takeTurn(): Awaited {
    const sender = this.#sender;
    if (this.#headers !== undefined) sender.addFields(this.#id, this.#headers, 0);
    this.#headers = undefined;
    if (this.#unsentBytes > 0) {
      if (this.#windowBytes <= 0) return 'stream-window';
      if (sender.windowBytes === 0) return 'connection-window';
      const length = Math.min(this.#unsentBytes, this.#windowBytes, sender.windowBytes, PAYLOAD_BYTES_MAX);
      this.#creditBytes -= length;
      sender.addData(this.#id, this.#takeUnsent(length), length);
      if (this.#unsentBytes > 0) return 'turn';
    }
    if (this.#trailers !== undefined) {
      sender.addFields(this.#id, this.#trailers, FLAG.END_STREAM);
      // Tells a client that is still sending to stop (§8.1).
      if (this.#state === 'open') this.reset('NO_ERROR');
      else this.close();
    } else if (this.#needsDrain) {
      this.#needsDrain = false;
      this.#listener?.onDrain();
    }
    return 'data';
  }

  get #windowBytes(): number {
    return this.#sender.initialWindowBytes + this.#creditBytes;
  }

  #schedule(): void {
    if (this.#state !== 'closed') this.#sender.schedule(this);
  }

  #takeUnsent(length: number): Uint8Array[] {
    this.#unsentBytes -= length;
    const unsent = this.#unsent;
    if (this.#unsentBytes === 0) {
      this.#unsent = [];
      return unsent;
    }
    let [count, left] = [0, length];
    for (const chunk of unsent) {
      if (chunk.length > left) {
        const taken = [...unsent.splice(0, count), chunk.subarray(0, left)];
        unsent[0] = chunk.subarray(left);
        return taken;
      }
      count += 1;
      left -= chunk.length;
    }
    throw new Error('a stream has fewer unsent bytes than it has counted');
  }

  /** Waits for half of the window, so that a small request needs no update at all. */
  #updateWindow(): void {
    if (this.#isPaused || this.#state !== 'open' || this.#receivedBytes < STREAM_WINDOW_BYTES / 2) return;
    this.#sender.sendControl(TYPE.WINDOW_UPDATE, 0, this.#id, encodeUint32s(this.#receivedBytes));
    this.#receivedBytes = 0;
  }
}

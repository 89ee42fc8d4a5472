/** HTTP/2 by node:http2: the plain path, for `etcd.fastPath: false`. */

import { createServer, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { TLSSocket } from 'node:tls';
import { unshare } from '../../../../raft/unshare.js';
import { Charge } from '../../../common/memory-budget.js';
import {
  CONNECTION_WINDOW_BYTES,
  HEADER_LIST_BYTES_MAX,
  STREAMS_MAX,
  STREAM_WINDOW_BYTES,
  type Fields,
  type Http2Stream,
  type ServeHttp2,
} from './http2.js';

const OPTIONS = {
  settings: {
    maxConcurrentStreams: STREAMS_MAX,
    maxHeaderListSize: HEADER_LIST_BYTES_MAX,
    initialWindowSize: STREAM_WINDOW_BYTES,
  },
  // In MB. Beyond it, new streams are reset while a large response is sent; the budget bounds it.
  maxSessionMemory: 1_000_000,
};

/**
 * nghttp2 ends a connection, with all its calls, after a burst of 1,000 cancelled streams; Node.js
 * 20 has no option for that. The client is asked to open a new connection well before, which lifts
 * the limit for the calls that remain on this one.
 */
const CANCELLED_STREAMS_MAX = 500;

/** A session of nghttp2 with its tables and buffers, and a field block that is incomplete. */
const SESSION_BYTES = 64 * 1024;

export const serveWithNodeHttp2: ServeHttp2 = (socket, account, onStream) => {
  new Charge(account).set(SESSION_BYTES);
  const server = createServer(OPTIONS);
  let session: ServerHttp2Session | undefined;
  let cancelledCount = 0;
  server.on('session', (opened) => {
    session = opened.on('error', () => opened.destroy());
    opened.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
  });
  server.on('stream', (stream, headers) => {
    const paused = new Charge(account);
    const listener = onStream(new NodeStream(stream, paused, () => listener.onDrain()), headers);
    stream.on('data', (chunk: Buffer) => listener.onData(chunk));
    // A client that ends a stream after its responses may also cancel it, too late to be seen.
    let mayBeCancelled = false;
    stream.on('end', () => {
      mayBeCancelled = stream.headersSent;
      listener.onEnd();
    });
    // A broken stream also emits 'close', and there is nobody to report the error to.
    stream.on('error', () => undefined);
    stream.on('close', () => {
      paused.release();
      listener.onClose();
      if ((stream.rstCode !== 0 || mayBeCancelled) && ++cancelledCount === CANCELLED_STREAMS_MAX)
        session?.close();
    });
  });
  // The client has sent the preface, whatever it has negotiated; node:http2 would refuse it.
  if (socket instanceof TLSSocket) socket.alpnProtocol = 'h2';
  server.emit('connection', socket);
  return {
    ping(onAnswer) {
      if (session?.destroyed !== false) return;
      session.ping((error) => {
        if (error === null) onAnswer();
      });
    },
    close: () => session?.close(),
  };
};

class NodeStream implements Http2Stream {
  readonly #stream: ServerHttp2Stream;
  /** For what node:http2 receives while the stream is paused, which it does not report. */
  readonly #paused: Charge;
  readonly #onDrain: () => void;
  #unsentCount = 0;

  constructor(stream: ServerHttp2Stream, paused: Charge, onDrain: () => void) {
    this.#stream = stream;
    this.#paused = paused;
    this.#onDrain = onDrain;
  }

  get #isClosed(): boolean {
    return this.#stream.destroyed || this.#stream.closed;
  }

  respond(fields: Fields): void {
    if (!this.#isClosed) this.#stream.respond(fields, { waitForTrailers: true });
  }

  write(chunks: readonly Uint8Array[]): void {
    if (this.#isClosed) return;
    const mustWait = this.#unsentCount > 0;
    this.#unsentCount += chunks.length;
    this.#stream.cork();
    for (const chunk of chunks) this.#stream.write(mustWait ? unshare(chunk) : chunk, this.#onWritten);
    this.#stream.uncork();
  }

  readonly #onWritten = (): void => {
    this.#unsentCount -= 1;
    if (this.#unsentCount === 0 && !this.#stream.writableEnded && !this.#isClosed) this.#onDrain();
  };

  end(fields: Fields): void {
    const stream = this.#stream;
    if (this.#isClosed) return;
    if (stream.headersSent) stream.once('wantTrailers', () => stream.sendTrailers(fields)).end();
    else stream.respond(fields, { endStream: true });
    // The stream closes only when the rest of the request has been read.
    this.resume();
  }

  pause(): void {
    this.#paused.set(STREAM_WINDOW_BYTES);
    this.#stream.pause();
  }

  resume(): void {
    this.#paused.set(0);
    this.#stream.resume();
  }
}

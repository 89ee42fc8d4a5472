/**
 * gRPC over HTTP/2 (github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md) for the methods of `methods.ts`.
 * Implemented on node:http2: a call takes two thirds of the CPU time that it takes with a library,
 * whose interceptors, retries and service definitions are not needed here.
 */

import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2';
import { createServer } from 'node:http2';
import type { Socket } from 'node:net';
import { readStream, type BodyBudget } from '../../http/body.js';
import { ClientGone } from '../../http/errors.js';
import type { TransportOptions } from './call-runner.js';
import { decode, encode } from './codec.js';
import { type Exchange, waitForDrain } from './exchange.js';
import { PREFIX_BYTES, firstMessage, frame, messagesOf } from './frames.js';
import type { MessageName } from './messages.js';
import type { Method } from './methods.js';
import { EtcdError } from './status.js';

/** Concurrent calls per connection; further ones wait at the client. */
const STREAMS_MAX = 1000;
const HEADER_PAIRS_MAX = 64;

interface GrpcOptions extends TransportOptions {
  /** The time between two pings of a connection. */
  readonly keepAliveTimeoutMs: number;
}

export function createGrpcServer(options: GrpcOptions) {
  const { methods, keepAliveTimeoutMs } = options;
  const byPath = new Map(methods.map((method) => [`/${method.name}`, method]));
  const server = createServer({
    settings: { maxConcurrentStreams: STREAMS_MAX },
    maxHeaderListPairs: HEADER_PAIRS_MAX,
  });
  const sessions = new Set<ServerHttp2Session>();
  server.on('session', (session) => {
    sessions.add(session);
    session.on('close', () => sessions.delete(session));
    session.on('error', () => session.destroy());
    keepPinging(session, keepAliveTimeoutMs);
  });
  server.on('stream', (stream, headers) => {
    // A broken stream also emits 'close', and there is nobody to report the error to.
    stream.on('error', () => undefined);
    const type = headers['content-type'] ?? '';
    const method = byPath.get(headers[':path'] ?? '');
    if (!type.startsWith('application/grpc')) stream.respond({ ':status': 415 }, { endStream: true });
    else if (method === undefined)
      refuse(stream, new EtcdError('UNIMPLEMENTED', `unknown method ${headers[':path'] ?? ''}`));
    else void options.runner.run(method, exchangeOf(stream, headers, method, options));
  });
  return {
    /** Handles a connection that starts with the HTTP/2 preface. */
    accept(socket: Socket): void {
      // The port allows half-open connections for HTTP/1.1, and node:http2 would not notice one.
      socket.once('end', () => socket.destroy());
      server.emit('connection', socket);
    },
    /** Refuses new calls, and gives pending ones `graceMs`. Resolves once all sessions close. */
    async stop(graceMs: number): Promise<void> {
      const closed = [...sessions].map((session) => new Promise((resolve) => session.once('close', resolve)));
      for (const session of sessions) session.close();
      const timer = setTimeout(() => {
        for (const session of sessions) session.destroy();
      }, graceMs);
      await Promise.all(closed);
      clearTimeout(timer);
    },
  };
}

const PING_MS_MAX = 10_000;

/**
 * Destroys the session of a client that has vanished without closing it. Busy sessions are pinged
 * too, since writing events to such a client succeeds for a long time.
 */
function keepPinging(session: ServerHttp2Session, intervalMs: number): void {
  const ping = (): void => {
    if (session.destroyed) return;
    const { bytesRead } = session.socket;
    // The answer may be late behind a large response, so anything that arrives counts.
    timer = setTimeout(() => {
      if (session.destroyed || session.socket.bytesRead === bytesRead) session.destroy();
      else ping();
    }, PING_MS_MAX).unref();
    session.ping((error) => {
      if (error !== null) return;
      clearTimeout(timer);
      timer = setTimeout(ping, intervalMs).unref();
    });
  };
  let timer = setTimeout(ping, intervalMs).unref();
  session.once('close', () => clearTimeout(timer));
}

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' } as const;
const OK = { 'grpc-status': '0' } as const;

function exchangeOf(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  { request, response }: Method,
  { bytesMax, bodies }: GrpcOptions,
): Exchange {
  return {
    headers,
    socket: stream.session?.socket,
    stream,
    onClose: (abort) => (stream.destroyed ? abort() : void stream.on('close', abort)),
    async request() {
      const message = firstMessage(await readStream(stream, PREFIX_BYTES + bytesMax, bodies));
      if (message === undefined) throw new EtcdError('INTERNAL', 'the call ended without a message');
      return decodeRequest(request, message);
    },
    respond(message) {
      const bytes = frame(encode(response, message));
      if (stream.destroyed) return;
      sendHeaders(stream);
      stream.end(bytes);
    },
    requests: () => requestsOf(stream, request, bodies),
    send: (message) => send(stream, response, message),
    end() {
      if (!stream.headersSent) sendHeaders(stream);
      stream.end();
    },
    refuse: (failure) => refuse(stream, failure),
  };
}

/** The trailers of a stream that failed after it had started. */
const failures = new WeakMap<ServerHttp2Stream, Readonly<Record<string, string>>>();

function sendHeaders(stream: ServerHttp2Stream): void {
  stream.respond(HEADERS, { waitForTrailers: true });
  stream.once('wantTrailers', () => stream.sendTrailers(failures.get(stream) ?? OK));
}

/** Characters that gRPC requires to be percent-encoded, including `%`; clients decode no others. */
const UNPRINTABLE = /[^ -$&-~]+/gu;

function refuse(stream: ServerHttp2Stream, { code, message }: EtcdError): void {
  const status = {
    'grpc-status': String(code),
    'grpc-message': message.replace(UNPRINTABLE, encodeURIComponent),
  };
  if (stream.headersSent) {
    failures.set(stream, status);
    stream.end();
  } else stream.respond({ ...HEADERS, ...status }, { endStream: true });
  // Discards further data of the client.
  stream.resume();
}

async function send(stream: ServerHttp2Stream, name: MessageName, response: object): Promise<void> {
  if (stream.destroyed) throw new ClientGone('the client has closed its stream');
  if (!stream.headersSent) sendHeaders(stream);
  if (!stream.write(frame(encode(name, response)))) await waitForDrain(stream);
}

async function* requestsOf(
  stream: ServerHttp2Stream,
  name: MessageName,
  bodies: BodyBudget,
): AsyncGenerator<object, void> {
  const chunks = stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
  try {
    for await (const message of messagesOf(chunks, bodies)) yield decodeRequest(name, message);
  } catch (error) {
    if (!stream.destroyed) throw error;
  }
}

function decodeRequest(name: MessageName, message: Buffer): object {
  try {
    return decode(name, message);
  } catch (error) {
    if (error instanceof EtcdError) throw error;
    throw new EtcdError('INTERNAL', `the message is not a valid ${name}`, { cause: error });
  }
}

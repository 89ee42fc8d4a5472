/**
 * gRPC over HTTP/2 (github.com/grpc/grpc, doc/PROTOCOL-HTTP2.md) for the methods of `methods.ts`.
 * It needs no library's interceptors, retries or service definitions, which would cost more CPU
 * time than the store does.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { type Account, Charge } from '../../../common/memory-budget.js';
import type { TransportOptions } from '../call-runner.js';
import { parseMetadata, toAuthRequest } from '../exchange.js';
import type { Fields, Http2Connection, Http2Stream, ServeHttp2, StreamListener } from '../http2/http2.js';
import { tooManyRequests } from '../request-size.js';
import { EtcdError, OK } from '../status.js';
import { GrpcExchange } from './grpc-exchange.js';
import { encodeRefusal, measureFields } from './metadata.js';

/** The objects of a stream and of a unary call, besides headers and messages. */
export const CALL_BYTES = 6 * 1024;
/** Those of a streaming call, whose handler keeps more. */
export const STREAMING_CALL_BYTES = 12 * 1024;
/** A refusal quotes this much of an unknown path. */
const PATH_CHARS_MAX = 200;
/** A connection is closed if nothing arrives for this long after a ping. */
const PING_MS_MAX = 10_000;
/** Whatever else arrives, a ping must be answered within this many times that. */
const ANSWER_FACTOR = 6;
/**
 * The wait for an answer has steps, so that a stall of this process uses up only one. After a
 * stall, a single timer would fire before the answer is read, or even before the ping is sent.
 */
const WAIT_STEPS = 10;

export interface GrpcOptions extends TransportOptions {
  readonly serveHttp2: ServeHttp2;
  /** See `Service.isLeaderless`. */
  readonly isLeaderless: () => boolean;
  /** The time between two pings of a connection. */
  readonly keepAliveTimeoutMs: number;
  /** The time in which a request must arrive. */
  readonly requestTimeoutMs: number;
  /** Shorter for tests. */
  readonly pingMsMax?: number;
}

export function createGrpcServer(options: GrpcOptions) {
  const { methods, runner, serveHttp2, keepAliveTimeoutMs, pingMsMax = PING_MS_MAX } = options;
  const byPath = new Map(methods.map((method) => [`/${method.name}`, method]));
  const connections = new Map<Socket, Http2Connection>();

  function startCall(
    socket: Socket,
    account: Account,
    stream: Http2Stream,
    headers: IncomingHttpHeaders,
  ): StreamListener {
    if (!account.hasUser) account.identify(toAuthRequest(parseMetadata(headers), socket));
    const charge = new Charge(account);
    const path = String(headers[':path']);
    const method = byPath.get(path);
    const callBytes = method !== undefined && 'stream' in method.handler ? STREAMING_CALL_BYTES : CALL_BYTES;
    if (!charge.trySet(callBytes + measureFields(headers))) return refuse(stream, NO_ROOM, charge);
    if (headers['content-type']?.startsWith('application/grpc') !== true)
      return refuse(stream, NOT_GRPC, charge);
    if (method === undefined) {
      const failure = new EtcdError('UNIMPLEMENTED', `unknown method ${path.slice(0, PATH_CHARS_MAX)}`);
      return refuse(stream, encodeRefusal(failure), charge);
    }
    const exchange = new GrpcExchange({ socket, stream, headers, method, charge }, options);
    void runner.run(method, exchange).then((code) => {
      exchange.onHandled();
      // GOAWAY makes the client reconnect, so that a TCP balancer can choose a node with a leader.
      if (code !== OK && options.isLeaderless()) connections.get(socket)?.close();
    });
    return exchange;
  }

  return {
    /** Handles a connection that starts with the HTTP/2 preface. */
    accept(socket: Socket, account: Account): void {
      const connection = serveHttp2(socket, account, (stream, headers) =>
        startCall(socket, account, stream, headers),
      );
      connections.set(socket, connection);
      // The port allows half-open connections for HTTP/1.1; HTTP/2 has no use for them.
      socket.once('end', () => socket.destroy()).once('close', () => connections.delete(socket));
      keepPinging(socket, connection, keepAliveTimeoutMs, pingMsMax);
    },
    /** Refuses new calls, and gives pending ones `graceMs`. Resolves once all sockets close. */
    async stop(graceMs: number): Promise<void> {
      const sockets = [...connections.keys()];
      const closed = sockets.map((socket) => new Promise((resolve) => socket.once('close', resolve)));
      for (const connection of connections.values()) connection.close();
      const timer = setTimeout(() => {
        for (const socket of sockets) socket.destroy();
      }, graceMs);
      await Promise.all(closed);
      clearTimeout(timer);
    },
  };
}

const NOT_GRPC: Fields = { ':status': '415' };
const NO_ROOM = encodeRefusal(tooManyRequests());
/** A stream whose refusal waits to be read. */
const REFUSAL_BYTES = 3 * 1024;
const ignore = (): void => undefined;

function refuse(stream: Http2Stream, fields: Fields, charge: Charge): StreamListener {
  charge.set(REFUSAL_BYTES);
  stream.end(fields);
  return { onData: ignore, onEnd: ignore, onDrain: ignore, onClose: () => charge.release() };
}

/**
 * Destroys the socket of a client that has vanished without closing it. Busy connections are pinged
 * too, since writing events to such a client succeeds for a long time. A client that sends, but
 * never answers, does not read, or is within a field block that it does not complete.
 */
function keepPinging(socket: Socket, connection: Http2Connection, intervalMs: number, waitMs: number): void {
  const stepMs = waitMs / WAIT_STEPS;
  let unansweredSinceMs = Infinity;
  let bytesReadAtPing = 0;
  const ping = (): void => {
    bytesReadAtPing = socket.bytesRead;
    unansweredSinceMs = Math.min(unansweredSinceMs, performance.now());
    connection.ping(() => (unansweredSinceMs = Infinity));
    timer = setTimeout(check, stepMs, 1).unref();
  };
  const check = (step: number): void => {
    // The answer may be late behind a large response, so anything that arrives counts.
    const isSilent = socket.bytesRead === bytesReadAtPing;
    const isOverdue = performance.now() - unansweredSinceMs > ANSWER_FACTOR * waitMs;
    const isAnswered = !isSilent && unansweredSinceMs === Infinity;
    if (!isAnswered && step < WAIT_STEPS) timer = setTimeout(check, stepMs, step + 1).unref();
    else if (isSilent || isOverdue) socket.destroy();
    else timer = setTimeout(ping, Math.max(intervalMs, waitMs) - step * stepMs).unref();
  };
  let timer = setTimeout(ping, intervalMs).unref();
  socket.once('close', () => clearTimeout(timer));
}

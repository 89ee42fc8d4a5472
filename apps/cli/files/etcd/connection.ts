/** gRPC calls to one member of etcd. Its JSON gateway may be off, and knows no certificates. */

import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from 'node:http2';
import { unescape } from 'node:querystring';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '../../../../configs/problem.js';
import { decode, encode } from '../../../../api/etcd/codec.js';
import type { Message, Received } from '../../../../api/etcd/messages.js';
import {
  methodType,
  type MethodName,
  type RequestName,
  type ResponseName,
} from '../../../../api/etcd/methods.js';
import type { Access } from '../../context.js';
import { Keepalive } from './keepalive.js';

/** The name of a call without its package, such as `KV/Range`. */
type Method = MethodName extends infer Name
  ? Name extends `etcdserverpb.${infer Rest}`
    ? Rest
    : never
  : never;
export type Request<Name extends Method> = Message<RequestName<`etcdserverpb.${Name}`>>;
export type Response<Name extends Method> = Received<ResponseName<`etcdserverpb.${Name}`>>;

export const GRPC_CODES = {
  notFound: 5,
  permissionDenied: 7,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
} as const;

/** A flag for compression (1), and the length of the message (4). */
const PREFIX_BYTES = 5;
const WINDOW_BYTES = 16 << 20;
/** More than the maximum of concurrent writes needs. Node.js resets streams above this limit. */
const SESSION_MEGABYTES_MAX = 512;
const RETRY_MS = 250;

export class GrpcError extends Error {
  readonly code: number;

  constructor(code: number, message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
  }
}

export const hasCode = (error: unknown, code: number): boolean =>
  error instanceof GrpcError && error.code === code;

/** The message of an error of OpenSSL buries its reason among codes and paths of source files. */
function describeFailure(error: unknown): string {
  const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
  const isFromOpenssl = cause instanceof Error && 'library' in cause && 'reason' in cause;
  return isFromOpenssl ? String(cause.reason) : messageOf(cause).trim();
}

export interface ConnectionOptions {
  /** With `user:password@` before the host, if etcd requires a login. */
  readonly url: URL;
  readonly tls: Access['tls'];
  readonly token?: string | undefined;
  /** The time limit of a call, and for the member to come back once it is lost. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /** What to check if the member does not respond. */
  readonly remedy: string;
}

export class Connection {
  readonly origin: string;
  readonly #options: ConnectionOptions;
  #session: ClientHttp2Session | undefined;
  #keepalive: Keepalive | undefined;
  #token: string | undefined;
  #hasAnswered = false;
  #isClosed = false;

  constructor(options: ConnectionOptions) {
    this.origin = options.url.origin;
    this.#options = options;
    this.#token = options.token;
  }

  /** Never repeats a call that may have been applied, since it could overtake a later one. */
  async call<Name extends Method>(method: Name, request: Request<Name>): Promise<Response<Name>> {
    try {
      await this.#logIn();
      return await this.#unary(method, request);
    } catch (error) {
      if (!hasCode(error, GRPC_CODES.unauthenticated) || this.#options.url.username === '') throw error;
      // The token has expired.
      this.#token = undefined;
      await this.#logIn();
      return this.#unary(method, request);
    }
  }

  /** Waits for a member that restarts or has no leader; a wrong address fails at once. */
  async read<Name extends Method>(method: Name, request: Request<Name>): Promise<Response<Name>> {
    const endMs = performance.now() + this.#options.timeoutMs;
    for (;;) {
      try {
        return await this.call(method, request);
      } catch (error) {
        if (!this.isTemporary(error) || performance.now() > endMs) throw error;
        await delay(RETRY_MS, undefined, { signal: this.#options.signal });
      }
    }
  }

  async requiresLogin(): Promise<boolean> {
    // etcd refuses a login that it does not require.
    if (this.#options.url.username !== '') return true;
    try {
      return (await this.read('Auth/AuthStatus', {})).enabled;
    } catch (error) {
      if (hasCode(error, GRPC_CODES.permissionDenied)) return true;
      // etcd 3.4 can't tell, and may have taken the name in a certificate for a login.
      if (hasCode(error, GRPC_CODES.unimplemented)) return this.#options.tls?.cert !== undefined;
      throw error;
    }
  }

  isTemporary(error: unknown): boolean {
    return hasCode(error, GRPC_CODES.unavailable) && this.#hasAnswered && !this.#isClosed;
  }

  /** Sends one request, and yields the responses. */
  async *stream<Name extends Method>(
    method: Name,
    request: Request<Name>,
    timeoutMs?: number,
  ): AsyncGenerator<Response<Name>, void> {
    const type = methodType(`etcdserverpb.${method}`);
    const { signal, remedy } = this.#options;
    const headers = {
      ':method': 'POST',
      ':path': `/${type.name}`,
      'content-type': 'application/grpc',
      te: 'trailers',
      // Makes a member without a leader end the call, so that a watch doesn't hang silently.
      hasleader: 'true',
      ...(this.#token !== undefined && { token: this.#token }),
    };
    const stream = this.#connect().request(headers, { signal });
    this.#keepalive?.add(stream);
    // Whoever still reads the stream gets the error; one that was left may be aborted later.
    stream.on('error', () => undefined);
    let status: IncomingHttpHeaders = {};
    for (const event of ['response', 'trailers'])
      stream.on(event, (given: IncomingHttpHeaders) => (status = given));
    if (timeoutMs !== undefined)
      stream.setTimeout(timeoutMs, () => stream.destroy(new Error(`no response within ${timeoutMs} ms`)));
    stream.end(frame(encode(type.request, request)));
    try {
      for await (const message of readMessages(stream)) {
        const response = decode(type.response, message) as Response<Name>;
        this.#hasAnswered = true;
        yield response;
      }
      if (status['grpc-status'] === undefined) throw new Error('not a gRPC response');
    } catch (error) {
      signal.throwIfAborted();
      const reason = describeFailure(error);
      throw new GrpcError(GRPC_CODES.unavailable, `${this.origin} is not responding (${reason}); ${remedy}`);
    }
    const code = Number(status['grpc-status']);
    if (code !== 0) throw new GrpcError(code, `${this.origin}: ${unescape(String(status['grpc-message']))}`);
  }

  close(): void {
    this.#isClosed = true;
    // Not while nghttp2 delivers the last response: Node.js 20 would corrupt its heap.
    setImmediate(() => this.#session?.destroy());
  }

  async #unary<Name extends Method>(method: Name, request: Request<Name>): Promise<Response<Name>> {
    let response: Response<Name> | undefined;
    for await (response of this.stream(method, request, this.#options.timeoutMs));
    if (response === undefined)
      throw new GrpcError(GRPC_CODES.unavailable, `${this.origin} sent no response`);
    return response;
  }

  async #logIn(): Promise<void> {
    const { username, password } = this.#options.url;
    if (username === '' || this.#token !== undefined) return;
    const login = { name: unescape(username), password: unescape(password) };
    this.#token = (await this.#unary('Auth/Authenticate', login)).token;
  }

  #connect(): ClientHttp2Session {
    if (this.#isClosed) throw new Error(`the connection to ${this.origin} is closed`);
    if (this.#session?.closed === false && !this.#session.destroyed) return this.#session;
    const settings = { initialWindowSize: WINDOW_BYTES };
    const session = connect(this.origin, {
      ...this.#options.tls,
      settings,
      maxSessionMemory: SESSION_MEGABYTES_MAX,
    });
    // Its streams report the error.
    session.on('error', () => undefined);
    session.once('connect', () => session.destroyed || session.setLocalWindowSize(WINDOW_BYTES));
    this.#keepalive = new Keepalive(session);
    return (this.#session = session);
  }
}

function frame(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

async function* readMessages(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  let pending: Buffer[] = [];
  let pendingBytes = 0;
  let neededBytes = PREFIX_BYTES;
  for await (const chunk of chunks) {
    pending.push(chunk);
    pendingBytes += chunk.length;
    if (pendingBytes < neededBytes) continue;
    let rest = Buffer.concat(pending);
    for (;;) {
      neededBytes = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : rest.readUInt32BE(1));
      if (rest.length < neededBytes) break;
      yield rest.subarray(PREFIX_BYTES, neededBytes);
      rest = rest.subarray(neededBytes);
    }
    [pending, pendingBytes] = [[rest], rest.length];
  }
}

/**
 * The way of a client to the nodes. A transport sends one HTTP request, and says whether any of it
 * may have arrived; retries and redirects are up to its caller. `http-transport.ts` is that of
 * Node.js, and `web/fetch-transport.ts` that of browsers and edge runtimes.
 */

import type { Method } from '../../api/operations/operation.js';
import type { Clock } from '../clock.js';
import type { AbortSignalLike, AuthOptions, KVClientOptions } from '../options.js';
import type { Failure } from './failure.js';
import { withTimeout } from './signals.js';
import { invalidArgument } from '../errors.js';

export type TransportOptions = Pick<KVClientOptions, 'tls' | 'fastPath' | 'connect'>;

export interface Transport {
  /** Never rejects. */
  exchange(request: Request): Promise<Exchange>;
  /** Sends a GET whose response is an endless stream of events. Never rejects. */
  stream(request: StreamRequest): Promise<StreamExchange>;
  /** Closes all connections. */
  destroy(): void;
}

export interface RequestLimits {
  /** The limit of the whole exchange, including the wait for a free connection. */
  readonly remainingMs: number;
  /** The limit of connecting, and then of each wait for a part of the response. */
  readonly phaseMs: number;
  /** The limit of the response, instead of `phaseMs`. */
  readonly responseMs?: number | undefined;
  readonly signal: AbortSignalLike;
  /** Called whenever a part of the response arrives. */
  readonly onProgress?: () => void;
  /** Asks for a new connection, and is called once TCP has connected. `fetch` can do neither. */
  readonly onNewConnection?: () => void;
}

export interface Request extends RequestLimits {
  readonly method: Method;
  /** The node: its origin, with the path of its endpoint if that has one. `url` begins with it. */
  readonly origin: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Text is sent as JSON. An error that it throws fails the exchange. */
  readonly body?: (() => string | Uint8Array) | undefined;
  /** If calls share the request: the earliest of their deadlines. It does not end the request. */
  readonly deadlineMs?: number | undefined;
  /** The node may hold it for seconds, so other requests must not wait for its connection. */
  readonly isLongPoll?: boolean | undefined;
  /** The request may be ended early, and sent to another node (`silence-detector.ts`). */
  readonly isRepeatable?: boolean | undefined;
  /**
   * The same request to this origin is still unanswered. The origin may stand for several nodes, so
   * this copy gets a new connection, to another address if there is one.
   */
  readonly prefersOtherAddress?: boolean | undefined;
  /** The request must not wait for the connections of ordinary ones (`api/priority-lane.ts`). */
  readonly isPriority?: boolean | undefined;
}

/** `phaseMs` is the limit of getting a token, of connecting, and of the response headers. */
export type StreamRequest = Pick<Request, 'origin' | 'url' | 'headers' | 'phaseMs' | 'signal'>;

/** By lower-case name. */
export type ResponseHeaders = Readonly<Record<string, string | string[] | undefined>>;

export type Exchange =
  | {
      readonly kind: 'response';
      readonly status: number;
      readonly headers: ResponseHeaders;
      readonly body: Uint8Array;
    }
  | FailedExchange
  | NoToken
  | Rejected;

/** Something else than the client's cluster is at that address (`cluster-identity.ts`). */
export interface Rejected {
  readonly kind: 'rejected';
  readonly failure: Failure;
}

/** No response, or an incomplete one. */
export interface FailedExchange {
  readonly kind: 'failed';
  /** False if nothing can have been sent, because there was no connection. */
  readonly sent: boolean;
  /** The timeout that expired, if that was the cause. */
  readonly timedOutMs: number | undefined;
  readonly cause: unknown;
}

/** `auth.token` returned no token, so nothing was sent. */
interface NoToken extends Pick<FailedExchange, 'timedOutMs' | 'cause'> {
  readonly kind: 'no-token';
}

/** A stream of events (200), or any other response, fully read. */
export type StreamExchange =
  | Exchange
  | {
      readonly kind: 'streaming';
      readonly headers: ResponseHeaders;
      /** Throws if the connection breaks, or the signal of the request is aborted. */
      readonly chunks: AsyncIterable<Uint8Array>;
      /** Call it if the node fails the stream, so that the next one prefers another address. */
      readonly reportFailure?: () => void;
    };

export function contentType(body: string | Uint8Array | undefined): Readonly<Record<string, string>> {
  if (body === undefined) return {};
  return { 'content-type': typeof body === 'string' ? 'application/json' : 'application/octet-stream' };
}

/** A body of this length gets `UPLOAD_SHARE` of the call's time, and a shorter one less. */
const UPLOAD_LENGTH = 1 << 20;
const UPLOAD_SHARE = 0.4;
const UPLOAD_MS_MAX = 60_000;
const SMALL_LENGTH = 16 << 10;

/**
 * How long to wait for the response to a body of this length. Buffers on the way hide whether an
 * upload is slow or the node hangs, so it gets a share of the time that leaves some for a retry.
 */
export function calculateResponseMs(attemptTimeoutMs: number, remainingMs: number, length = 0): number {
  const uploadMs = Math.min(remainingMs * UPLOAD_SHARE, UPLOAD_MS_MAX) * Math.min(1, length / UPLOAD_LENGTH);
  return Math.min(remainingMs, attemptTimeoutMs + (isLargeUpload(length) ? uploadMs : 0));
}

/** Whether a body may fill a slow link, so that its node only seems silent. */
export function isLargeUpload(length = 0): boolean {
  return length >= SMALL_LENGTH;
}

/** Any other response, even with status 200, will never contain events. */
export function isEventStream(status: number, headers: ResponseHeaders): boolean {
  return status === 200 && String(headers['content-type']).startsWith('text/event-stream');
}

/** A transport that sends the token with every request. */
export function withToken(transport: Transport, { token }: AuthOptions, clock: Clock): Transport {
  const headersOf = async (
    { headers, signal }: StreamRequest,
    ms: number,
  ): Promise<Pick<Request, 'headers'> | NoToken> => {
    const add = (given: string) => ({ headers: { ...headers, authorization: `Bearer ${given}` } });
    if (typeof token === 'string') return add(token);
    const given = (async () => add(checkToken(await token())))();
    const refused = (cause: unknown): NoToken => ({ kind: 'no-token', timedOutMs: undefined, cause });
    const result = await withTimeout(clock, given.catch(refused), ms, signal);
    return result.settled ? result.value : { kind: 'no-token', timedOutMs: ms, cause: undefined };
  };
  return {
    async exchange(request) {
      const endMs = clock.nowMs() + request.remainingMs;
      const added = await headersOf(request, request.remainingMs);
      if ('kind' in added) return added;
      return transport.exchange({ ...request, ...added, remainingMs: Math.max(0, endMs - clock.nowMs()) });
    },
    async stream(request) {
      const added = await headersOf(request, request.phaseMs);
      return 'kind' in added ? added : transport.stream({ ...request, ...added });
    },
    destroy: () => transport.destroy(),
  };
}

/** RFC 6750 §2.1, limited to what fits into a header. */
const TOKEN = /^[A-Za-z0-9._~+/-]{1,4096}=*$/;

/** Returns it without the line end and the byte order mark that the content of a file may have. */
export function checkToken(token: unknown): string {
  const trimmed = typeof token === 'string' ? token.trim() : '';
  if (TOKEN.test(trimmed)) return trimmed;
  throw invalidArgument('auth.token', `auth.token ${describeBadToken(token)}`);
}

/** Never quotes the token. */
function describeBadToken(token: unknown): string {
  const remedy = 'check its environment variable, or omit it if the cluster needs no token';
  if (token === undefined || token === null) return `is not set; ${remedy}`;
  if (typeof token !== 'string') return 'must be a string, or a function that returns one';
  if (token.trim() === '') return `is empty; ${remedy}`;
  return 'may only contain letters, digits and ._~+/- (RFC 6750), up to 4096 characters';
}

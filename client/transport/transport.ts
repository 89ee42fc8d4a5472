/** Sends one HTTP request. Retries and redirects are up to the caller. */

import type { IncomingHttpHeaders } from 'node:http';
import type { AbortSignalLike, AuthOptions, KVClientOptions } from '../options.js';
import { checkToken } from '../settings.js';
import {
  type Agents,
  createAgents,
  destroyAgents,
  type FailedExchange,
  IDLE_MS_MAX,
  type RequestLimits,
  Timeouts,
} from './http.js';
import { send, unwrapError } from './send.js';
import { withTimeout } from './signals.js';

/** Connections per node; further requests wait for one of them. */
const CONNECTIONS_MAX = 128;

/** Watches per node, as many as a node allows one client by default; further ones wait. */
const STREAMS_MAX = 50_000;

export interface Request extends RequestLimits {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Text is sent as JSON. An error that it throws fails the exchange. */
  readonly body?: (() => string | Buffer) | undefined;
}

export type Exchange =
  | {
      readonly kind: 'response';
      readonly status: number;
      readonly headers: IncomingHttpHeaders;
      readonly body: Buffer;
    }
  | FailedExchange
  | NoToken;

/** `auth.token` returned no token, so nothing was sent. */
interface NoToken extends Pick<FailedExchange, 'timedOutMs' | 'cause'> {
  readonly kind: 'no-token';
}

/**
 * A request whose response is an endless stream. `phaseMs` is the limit of getting a token, of
 * connecting, and of the response headers.
 */
type StreamRequest = Pick<Request, 'url' | 'headers' | 'phaseMs' | 'signal'>;

/** A stream of events (200), or any other response, fully read. */
type StreamExchange =
  | Exchange
  | {
      readonly kind: 'streaming';
      readonly headers: IncomingHttpHeaders;
      readonly chunks: AsyncIterable<Uint8Array>;
    };

export type Transport = ReturnType<typeof createTransport>;

export function createTransport({
  auth,
  tls,
  fastPath = true,
  connect,
}: Pick<KVClientOptions, 'auth' | 'tls' | 'fastPath' | 'connect'>) {
  const agents = createAgents({ keepAlive: true, maxSockets: CONNECTIONS_MAX, timeout: IDLE_MS_MAX }, tls);
  // Streams keep their connections, which must not be taken from other requests.
  const streamAgents = createAgents({ maxSockets: STREAMS_MAX }, tls);
  if (connect !== undefined)
    for (const agent of [agents, streamAgents].flatMap(({ http, https }) => [http, https]))
      Object.assign(agent, { createConnection: connectionFactory(connect) });
  return {
    exchange: (request: Request) => exchange(request, auth, agents, fastPath),
    stream: (request: StreamRequest) => openStream(request, auth, streamAgents),
    /** Closes all connections. */
    destroy: () => destroyAgents(agents, streamAgents),
  };
}

/** An agent also connects in its event handlers, where an exception would end the process. */
function connectionFactory(connect: () => object) {
  return (_options: unknown, fail: (error: unknown) => void): object | undefined => {
    try {
      return connect();
    } catch (error) {
      fail(error);
      return undefined;
    }
  };
}

const USER_AGENT = { 'user-agent': 'quorumkv-client' };

async function exchange(
  request: Request,
  auth: AuthOptions | undefined,
  agents: Agents,
  fastPath: boolean,
): Promise<Exchange> {
  const timeouts = new Timeouts(request);
  try {
    const credentials = await credentialsOf(auth, request.remainingMs, request.signal);
    if ('kind' in credentials) return credentials;
    const { method, url } = request;
    const body = request.body?.();
    const headers = { ...USER_AGENT, ...request.headers, ...credentials, ...contentType(body) };
    const response = await send(agents, { method, url, headers, body }, timeouts, fastPath);
    const { statusCode: status = 0, headers: responseHeaders } = response;
    return { kind: 'response', status, headers: responseHeaders, body: await readAll(response) };
  } catch (error) {
    return timeouts.failure(unwrapError(error));
  } finally {
    timeouts.end();
  }
}

async function openStream(
  request: StreamRequest,
  auth: AuthOptions | undefined,
  agents: Agents,
): Promise<StreamExchange> {
  const credentials = await credentialsOf(auth, request.phaseMs, request.signal);
  if ('kind' in credentials) return credentials;
  const timeouts = new Timeouts({ ...request, remainingMs: 2 * request.phaseMs });
  try {
    const outgoing = {
      method: 'GET',
      url: request.url,
      headers: { ...USER_AGENT, ...request.headers, ...credentials },
    };
    const stream = await send(agents, outgoing, timeouts, false);
    const { statusCode: status = 0, headers } = stream;
    // Any other response with status 200 will never contain events.
    if (status === 200 && headers['content-type']?.startsWith('text/event-stream') === true) {
      timeouts.clear();
      return { kind: 'streaming', headers, chunks: stream };
    }
    const body = await readAll(stream);
    timeouts.end();
    return { kind: 'response', status, headers, body };
  } catch (error) {
    timeouts.end();
    return timeouts.failure(unwrapError(error));
  }
}

async function readAll(stream: AsyncIterable<unknown>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks);
}

function contentType(body: string | Buffer | undefined): Readonly<Record<string, string>> {
  if (body === undefined) return {};
  return { 'content-type': typeof body === 'string' ? 'application/json' : 'application/octet-stream' };
}

/** The header with the token, if there is one to be sent. */
async function credentialsOf(
  auth: AuthOptions | undefined,
  ms: number,
  signal: AbortSignalLike,
): Promise<{ readonly authorization?: string } | NoToken> {
  if (auth === undefined) return {};
  const { token } = auth;
  if (typeof token === 'string') return { authorization: `Bearer ${token}` };
  const given = (async () => ({ authorization: `Bearer ${checkToken(await token())}` }))();
  const refused = (cause: unknown): NoToken => ({ kind: 'no-token', timedOutMs: undefined, cause });
  const result = await withTimeout(given.catch(refused), ms, signal);
  return result.settled ? result.value : { kind: 'no-token', timedOutMs: ms, cause: undefined };
}

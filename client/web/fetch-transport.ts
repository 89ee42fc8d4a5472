/**
 * The transport of browsers and edge runtimes. `fetch` does not tell whether it had a connection,
 * so every request that fails may have been sent.
 */

import { ACCEPT_WITH_TIMEOUT } from '../../api/caller-timeout.js';
import { OPERATIONS } from '../../api/operations/table.js';
import { HEADERS } from '../../api/types.js';
import type { Clock } from '../clock.js';
import { invalidArgument, messageOf } from '../errors.js';
import { linkedController, SilenceTimer } from '../transport/signals.js';
import {
  contentType,
  type Exchange,
  isEventStream,
  type Request,
  type StreamExchange,
  type Transport,
  type TransportOptions,
} from '../transport/transport.js';

// Only the caller knows whether a request may be repeated, and where its token may go.
const NO_REDIRECT = { redirect: 'manual' } as const;
// Some frameworks cache the responses of `fetch`, whatever their headers say.
const NO_CACHE = { ...NO_REDIRECT, cache: 'no-store' } as const;
const COMMON = isSupported(NO_CACHE) ? NO_CACHE : NO_REDIRECT;

/** workerd refuses `cache` before the compatibility date 2024-11-11. */
function isSupported(options: RequestInit): boolean {
  try {
    return new globalThis.Request('http://localhost/', options).redirect === options.redirect;
  } catch {
    return false;
  }
}

export function createFetchTransport({ tls, connect }: TransportOptions, clock: Clock): Transport {
  if (tls !== undefined)
    throw invalidArgument('tls', 'tls needs Node.js; this runtime verifies https:// certificates itself');
  if (connect !== undefined) throw invalidArgument('connect', 'connect needs Node.js');
  const destroyed = new AbortController();

  async function send<T>(request: Request, read: (response: Response, progress: Progress) => Promise<T>) {
    const { method, origin, url, remainingMs, phaseMs, responseMs = phaseMs } = request;
    const stop = linkedController([request.signal, destroyed.signal]);
    let timedOutMs: number | undefined;
    const timeOut = (ms: number): void => {
      timedOutMs = ms;
      stop.abort();
    };
    const cancel = clock.after(remainingMs, () => timeOut(remainingMs));
    const silence = new SilenceTimer(clock, responseMs, () => timeOut(responseMs));
    let sent = false;
    try {
      const body = request.body?.();
      const { [HEADERS.timeout]: timeout, ...others } = request.headers;
      const accept = timeout === undefined ? {} : { accept: ACCEPT_WITH_TIMEOUT + timeout };
      const headers = { ...accept, ...others, ...contentType(body) };
      // It would cost a preflight for each key. A read has no effect, and its answer is checked.
      if (method === 'GET') Reflect.deleteProperty(headers, HEADERS.cluster);
      const { signal } = stop;
      signal.throwIfAborted();
      sent = true;
      const response = await fetch(url, { ...COMMON, method, headers, body: body ?? null, signal });
      const isHidden = response.type === 'opaqueredirect';
      const onChunk = (): void => {
        silence.restart();
        request.onProgress?.();
      };
      const progress = { onChunk, onEnd: () => stop.abort() };
      return await read(isHidden ? await revealRedirect(origin, signal) : response, progress);
    } catch (error) {
      stop.abort();
      return { kind: 'failed', sent, timedOutMs, cause: explain(error) } as const;
    } finally {
      cancel();
      silence.cancel();
    }
  }

  return {
    exchange: (request) => send(request, readWhole),
    stream: (request) => send({ ...request, method: 'GET', remainingMs: request.phaseMs }, readStreamOrWhole),
    destroy: () => destroyed.abort(),
  };
}

interface Progress {
  onChunk(): void;
  onEnd(): void;
}

async function readWhole(response: Response, progress: Progress): Promise<Exchange> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of readChunks(response, progress)) chunks.push(chunk);
  const body = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    body.set(chunk, at);
    at += chunk.length;
  }
  return { kind: 'response', status: response.status, headers: Object.fromEntries(response.headers), body };
}

async function readStreamOrWhole(response: Response, progress: Progress): Promise<StreamExchange> {
  const headers = Object.fromEntries(response.headers);
  if (!isEventStream(response.status, headers) || response.body === null)
    return readWhole(response, progress);
  return { kind: 'streaming', headers, chunks: readChunks(response, progress) };
}

/** Not every browser can iterate over a `ReadableStream`. */
async function* readChunks({ body }: Response, progress: Progress): AsyncGenerator<Uint8Array> {
  try {
    if (body === null) return;
    const reader = (body as ReadableStream<Uint8Array>).getReader();
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      progress.onChunk();
      yield read.value;
    }
  } finally {
    progress.onEnd();
  }
}

/** A browser hides where a redirect leads, but any other answer of that node names its leader. */
async function revealRedirect(origin: string, signal: AbortSignal): Promise<Response> {
  const probe = await fetch(origin + OPERATIONS.livez.path, { ...COMMON, signal });
  return new Response(await probe.arrayBuffer(), { status: 307, headers: probe.headers });
}

/** A browser gives the same error for a node that is down, and for one that refuses this page. */
function explain(error: unknown): unknown {
  if (!(error instanceof TypeError)) return error;
  const { location } = globalThis as { location?: { origin: string } };
  if (location === undefined) return error.cause ?? error;
  return new Error(`${messageOf(error)} (is ${location.origin} listed in its http.cors?)`, { cause: error });
}

/** Calls to the node or manager that served this page. */

import { EventSourceParserStream } from 'eventsource-parser/stream';
import type { Problem } from '../../../api/errors.js';

/** The page is at `<base>/ui/`, and the API at `<base>/`. */
const BASE = new URL('../', document.baseURI);
const TOKEN_KEY = 'kv-token';
export const TIMEOUT_MS = 10_000;
/** Not `application/json`, which the body parser of an application would take from its node. */
const BODY_TYPE = 'application/vnd.quorumkv+json';

/** An error response, or no response at all. */
export class ApiError extends Error {
  readonly code: string;
  readonly problem: Problem | undefined;

  constructor(code: string, message: string, problem?: Problem) {
    super(message);
    this.code = code;
    this.problem = problem;
  }
}

export const apiErrorOf = (error: unknown): ApiError =>
  error instanceof ApiError ? error : new ApiError('failed', String(error));

/** Whether a write that failed with this error may still have been applied. */
export const isInDoubt = (error: unknown): boolean => apiErrorOf(error).problem?.outcome !== 'not-applied';

export const token = (): string => sessionStorage.getItem(TOKEN_KEY) ?? '';
export const setToken = (text: string): void => sessionStorage.setItem(TOKEN_KEY, text.trim());

interface CallOptions {
  readonly method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

function urlOf(path: string, query: CallOptions['query'] = {}): URL {
  const url = new URL(path, BASE);
  for (const [name, value] of Object.entries(query))
    if (value !== undefined) url.searchParams.set(name, String(value));
  return url;
}

function noAnswer(code: string, message: string, { method = 'GET' }: CallOptions): ApiError {
  const doubt = method === 'GET' ? '' : ': the change may have been applied, so check before you retry';
  return new ApiError(code, message + doubt);
}

async function request(path: string, options: CallOptions): Promise<Response> {
  const { method = 'GET', query, body, headers, signal } = options;
  if (/[^\x21-\x7e]/.test(token()))
    throw new ApiError('unauthenticated', 'the token contains invalid characters: copy it again');
  const response = await fetch(urlOf(path, query), {
    method,
    headers: {
      ...(token() !== '' && { Authorization: `Bearer ${token()}` }),
      ...(body !== undefined && { 'Content-Type': BODY_TYPE }),
      ...headers,
    },
    body: body === undefined ? null : JSON.stringify(body),
    signal: signal ?? null,
    cache: 'no-store',
    redirect: 'manual',
  }).catch((error: unknown) => {
    if (signal?.aborted === true) throw error;
    throw noAnswer('unreachable', `${BASE.host} is not responding`, options);
  });
  if (response.ok) return response;
  // With `http.onFollower: redirect`, a follower names the leader, which this page may not call.
  if (response.type === 'opaqueredirect' && method !== 'GET' && query?.['redirect'] === undefined)
    return request(path, { ...options, query: { ...query, redirect: false } });
  // The response of a proxy may not be JSON.
  const problem = (await response.json().catch(() => undefined)) as Problem | undefined;
  if (problem?.code === 'cross-site')
    throw new ApiError(
      problem.code,
      `the node doesn't recognize ${BASE.origin} as its own address: add it to http.cors`,
    );
  throw new ApiError(
    problem?.code ?? String(response.status),
    problem?.detail ?? describeForeignAnswer(response),
    problem,
  );
}

/** For an answer of the proxy or the application in front of the node. */
function describeForeignAnswer({ type, status, headers }: Response): string {
  if (token() !== '' && /^basic\b/i.test(headers.get('WWW-Authenticate') ?? ''))
    return (
      `${BASE.host} requires Basic authentication, which uses the same header as the token: have ` +
      'the proxy send the token, or turn off its password'
    );
  const remedy = 'if your login there has expired, sign in again in another tab';
  if (type === 'opaqueredirect') return `${BASE.host} redirected the request: ${remedy}`;
  const answer = `${BASE.host} returned status ${status}`;
  if (status === 415) return `${answer}: with Fastify, register handler.fastify instead of a route`;
  return status === 401 || status === 403 ? `${answer}: ${remedy}` : answer;
}

/**
 * Returns the parsed body of the response.
 *
 * @throws {ApiError}
 */
export async function call<T>(path: string, options: CallOptions = {}): Promise<T> {
  const signal = options.signal ?? AbortSignal.timeout(TIMEOUT_MS);
  try {
    return (await (await request(path, { ...options, signal })).json()) as T;
  } catch (error) {
    if (error instanceof DOMException && error.name === 'TimeoutError')
      throw noAnswer('timeout', `${BASE.host} did not respond in time`, options);
    throw error;
  }
}

export async function download(path: string, name: string): Promise<void> {
  saveFile(await (await request(path, {})).blob(), name);
}

export function saveFile(content: Blob, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), TIMEOUT_MS);
}

/** For one of several requests that `signal` ends together. */
export const withTimeout = (signal: AbortSignal): AbortSignal =>
  AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);

/** Reads server-sent events until `signal` is aborted. (`EventSource` can't send a token.) */
export async function stream(
  path: string,
  query: NonNullable<CallOptions['query']>,
  signal: AbortSignal,
  onEvent: (type: string, data: unknown) => void,
): Promise<void> {
  const { body } = await request(path, { query, signal, headers: { Accept: 'text/event-stream' } });
  if (body === null) return;
  const reader = body
    .pipeThrough(new TextDecoderStream())
    .pipeThrough(new EventSourceParserStream())
    .getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    onEvent(value.event ?? 'message', JSON.parse(value.data));
  }
}

/** HTTP requests to one specific node. Everything else uses the SDK. */

import { text as textOf } from 'node:stream/consumers';
import { messageOf } from '../../configs/problem.js';
import { PATHS } from '../../api/paths.js';
import { systemClock } from '../../client/clock.js';
import { countAddresses } from '../../client/transport/address-order.js';
import { createAgents, Timeouts } from '../../client/transport/http.js';
import { readFacts } from '../../client/nodes/node-facts.js';
import { chooseSender, type HttpResponse } from '../../client/transport/send.js';
import { withTimeout } from '../../client/transport/signals.js';
import type { Access, Context } from './context.js';
import { remedyOf, warn } from './output.js';

type RequestContext = Pick<Context, 'endpoints' | 'access' | 'timeoutMs' | 'signal' | 'clusterId'>;

/** @param endpoint with or without a scheme */
export function urlOf(endpoint: string, path: string, { tls }: Access): URL {
  const scheme = tls === undefined ? 'http' : 'https';
  const base = /^https?:\/\//.test(endpoint) ? endpoint : `${scheme}://${endpoint}`;
  return new URL(base.replace(/\/+$/, '') + path);
}

/** The address leads to another cluster than that of the command. */
export function describeOtherCluster(endpoint: string, clusterId: string): string {
  return `from this machine, ${endpoint} reaches a different cluster (${clusterId})`;
}

/** Reads the response to `openStream`, whatever its status. Rejects after `ms` without one. */
export async function getFrom(
  context: RequestContext,
  endpoint: string,
  path: string,
  ms = context.timeoutMs,
  posted?: object,
) {
  const access = await chooseAccess(context, endpoint, ms);
  const response = await openStream({ ...context, access }, urlOf(endpoint, path, access), ms, posted);
  const { id } = readFacts(response.headers);
  if (id === undefined || id === (context.clusterId ?? id))
    return { clusterId: id, ...(await readResponse(response, ms)) };
  response.destroy();
  throw new Error(describeOtherCluster(endpoint, id));
}

/** An address that a member advertises gets the token only after it has named the right cluster. */
async function chooseAccess(context: RequestContext, address: string, ms: number): Promise<Access> {
  const { access, clusterId, endpoints } = context;
  const url = urlOf(address, PATHS.livez, access);
  const isEndpoint = endpoints.some((endpoint) => urlOf(endpoint, '/', access).host === url.host);
  if (access.auth === undefined || clusterId === undefined || isEndpoint) return access;
  const anonymous = { ...access, auth: undefined };
  const response = await openStream({ ...context, access: anonymous }, url, ms);
  response.destroy();
  return readFacts(response.headers).id === clusterId ? access : anonymous;
}

/** `body` is the parsed text; undefined if it is not JSON, such as a proxy's error page. */
export async function readResponse(response: HttpResponse, stallMsMax: number) {
  const text = await textOf(bodyOf(response, stallMsMax));
  return { status: response.statusCode ?? 0, text, body: tryParseJson(text) };
}

/** Why a response is not the expected one. */
export function describeAnswer({
  status,
  body,
}: {
  readonly status: number;
  readonly body: unknown;
}): string {
  if (status === 200) return 'the response is not from a quorumkv node';
  return stringIn(body, 'detail') ?? `it returned status ${status}`;
}

/** A node has found a mistake in the request, which every other node would find as well. */
class RefusalError extends Error {}

const REFUSALS: readonly (string | undefined)[] = ['bad-request', 'membership-conflict'];

/**
 * Tries the endpoints in turn, each with its share of the timeout, and returns the first result. If
 * all fail, rejects with an `AggregateError`.
 */
export async function tryEndpoints<T>(
  context: RequestContext,
  failure: string,
  attempt: (endpoint: string, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const { endpoints, access, timeoutMs, signal } = context;
  const errors: unknown[] = [];
  const hostsByReason = new Map<string, string[]>();
  for (const endpoint of endpoints) {
    try {
      return await tryAddresses(context, endpoint, timeoutMs / endpoints.length, attempt);
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof RefusalError) throw error;
      errors.push(error);
      const reason = messageOf(error);
      hostsByReason.set(reason, [...(hostsByReason.get(reason) ?? []), urlOf(endpoint, '/', access).host]);
    }
  }
  const reasons = [...hostsByReason].map(([reason, hosts]) => `${hosts.join(', ')}: ${reason}`);
  throw new AggregateError(errors, `${failure}: ${reasons.join('; ')}`, { cause: errors.at(-1) });
}

/** An address is skipped if `/livez` takes this long, like the SDK's default attempt. */
const LIVEZ_MS_MAX = 3_000;

/**
 * Tries each address of the endpoint's name; a failure moves new connections to the next one. An
 * attempt may be slow, so it gets all of the remaining time, and a quick check precedes it instead.
 */
async function tryAddresses<T>(
  context: RequestContext,
  endpoint: string,
  timeoutMs: number,
  attempt: (endpoint: string, timeoutMs: number) => Promise<T>,
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  const remainingMs = (): number => Math.max(1, endMs - performance.now());
  const url = urlOf(endpoint, PATHS.livez, context.access);
  const counted = await withTimeout(systemClock, countAddresses(url.hostname), LIVEZ_MS_MAX, context.signal);
  if (!counted.settled || counted.value === 1) return attempt(endpoint, timeoutMs);
  for (let left = counted.value; left > 1; left -= 1) {
    try {
      (await openStream(context, url, Math.min(LIVEZ_MS_MAX, remainingMs() / left))).destroy();
      return await attempt(endpoint, remainingMs());
    } catch (error) {
      if (error instanceof RefusalError || context.signal.aborted || performance.now() >= endMs) throw error;
    }
  }
  return attempt(endpoint, remainingMs());
}

/**
 * GETs JSON from the first endpoint that succeeds, for routes that the SDK has no method for. With
 * `posted`, the request is a POST, which must be safe to repeat.
 */
export function getFromAny(context: RequestContext, path: string, posted?: object): Promise<unknown> {
  return tryEndpoints(context, 'no node could serve the request', async (endpoint, ms) => {
    const { status, body } = await getFrom(context, endpoint, path, ms, posted);
    if (status === 200 && body !== undefined) return body;
    const reason = describeAnswer({ status, body });
    throw new (REFUSALS.includes(stringIn(body, 'code')) ? RefusalError : Error)(reason, { cause: body });
  });
}

/** How long a command runs before it reports that no node is ready. */
const WARN_AFTER_MS = 1_000;

/**
 * Calls are retried silently until they time out, so this warns early on a terminal if no node is
 * ready. Returns a function to call when the command has ended.
 */
export function warnIfNotReady(context: Context): () => void {
  if (!process.stderr.isTTY) return () => undefined;
  const done = new AbortController();
  const signal = AbortSignal.any([context.signal, done.signal]);
  /** Why the node is not ready; undefined if it is, null if it does not respond. */
  const reasonAt = async (endpoint: string): Promise<string | null | undefined> => {
    try {
      const { body } = await getFrom({ ...context, signal }, endpoint, PATHS.readyz, WARN_AFTER_MS);
      return stringIn(body, 'reason');
    } catch (error) {
      const remedy = remedyOf(error);
      return remedy === undefined ? null : `${messageOf(error)}; ${remedy}`;
    }
  };
  const report = async (): Promise<void> => {
    const reasons = await Promise.all(context.endpoints.map(reasonAt));
    if (reasons.includes(undefined) || signal.aborted) return;
    const reason = reasons.find((given) => given !== null);
    const state =
      reason === undefined
        ? `is responding yet at ${context.endpoints.join(', ')}`
        : `is ready yet: ${reason}`;
    warn(`no node ${state}`);
  };
  const timer = setTimeout(() => void report(), WARN_AFTER_MS);
  return () => {
    clearTimeout(timer);
    done.abort();
  };
}

/** A string field of a JSON body, such as the `detail` of a problem document. */
export function stringIn(body: unknown, name: string): string | undefined {
  const value: unknown = typeof body === 'object' && body !== null ? Reflect.get(body, name) : undefined;
  return typeof value === 'string' ? value : undefined;
}

/** Parses JSON; undefined if it is invalid. */
export function tryParseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

/**
 * Sends a GET, or a POST of `posted`. Resolves with the response once its headers arrive; rejects
 * after `headMsMax`.
 */
export async function openStream(
  { access: { auth, tls, fastPath }, signal }: Pick<Context, 'access' | 'signal'>,
  url: URL,
  headMsMax: number,
  posted?: object,
): Promise<HttpResponse> {
  const headers = auth === undefined ? {} : { authorization: `Bearer ${auth.token}` };
  const send = chooseSender(fastPath);
  // Each request gets its own signal, since any number of requests may share the command's.
  const timeouts = new Timeouts({
    remainingMs: headMsMax,
    phaseMs: headMsMax,
    signal: AbortSignal.any([signal]),
  });
  try {
    const response = await send(
      createAgents({}, tls),
      posted === undefined
        ? { method: 'GET', url: url.href, headers }
        : {
            method: 'POST',
            url: url.href,
            headers: { 'content-type': 'application/json', ...headers },
            body: JSON.stringify(posted),
          },
      timeouts,
    );
    timeouts.clear();
    // A response of got that was read to its end does not close.
    return response.once('end', () => timeouts.end()).once('close', () => timeouts.end());
  } catch (error) {
    timeouts.end();
    const { timedOutMs } = timeouts.failure(error);
    throw timedOutMs === undefined ? error : new Error(`no response within ${Math.round(headMsMax)} ms`);
  }
}

/** Yields the body. Throws if the connection breaks, or a chunk takes more than `stallMsMax`. */
export async function* bodyOf(response: HttpResponse, stallMsMax: number): AsyncGenerator<Uint8Array> {
  const startTimer = () =>
    setTimeout(
      () => response.destroy(new Error(`nothing received for ${Math.round(stallMsMax / 1000)} s`)),
      stallMsMax,
    );
  let timer = startTimer();
  try {
    for await (const chunk of response as AsyncIterable<Uint8Array>) {
      clearTimeout(timer);
      yield chunk;
      timer = startTimer();
    }
  } finally {
    clearTimeout(timer);
  }
}

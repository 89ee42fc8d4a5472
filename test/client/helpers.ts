import type { ExecutionContext } from 'ava';
import { KVClient, KVError, type KVClientOptions, type RetryOptions } from 'quorumkv-client';
import { written, type Scripted, type Step } from './scripted-server.js';

/** Negligible backoff, and an attempt timeout that even a busy machine does not reach. */
export const QUICK = { backoffBaseMs: 1, backoffMaxMs: 5, attemptTimeoutMs: 20_000 } satisfies RetryOptions;

/**
 * For tests with a hung node. Not shorter: a healthy node on a busy machine must not be mistaken
 * for a hung one.
 */
export const SHORT_ATTEMPTS = { ...QUICK, attemptTimeoutMs: 800 } satisfies RetryOptions;

/** For tests that make a node wait on purpose. */
export const LONG_TIMEOUTS = { retry: { attemptTimeoutMs: 60_000 }, timeoutMs: 60_000 };

export const CLIENT_DEFAULTS = { retry: QUICK, timeoutMs: 20_000, autoPipeline: false };

/**
 * A client that is closed when the test ends; by default, it sends each call as a separate request.
 */
export function clientOf(
  t: ExecutionContext,
  endpoints: string | string[],
  options: Omit<KVClientOptions, 'endpoints'> = {},
): KVClient {
  const client = new KVClient({ endpoints, ...CLIENT_DEFAULTS, ...options });
  t.teardown(() => client.close(new Error('the test has ended')));
  return client;
}

/** The `KVError` that the call rejects with. */
export async function errorOf(t: ExecutionContext, call: Promise<unknown>): Promise<KVError> {
  const error = await t.throwsAsync(call);
  if (!(error instanceof KVError)) throw new Error(`rejected with ${String(error)}`, { cause: error });
  return error;
}

/** The `KV-Session` of every write that arrived. */
export const sessions = (node: Scripted) => node.seen.map(({ session }) => session);

/** Picks the step by the value that is written. */
export const byValue =
  (steps: Readonly<Record<string, Step>>): Step =>
  (response, seen, socket) =>
    (steps[(seen.body as { value: string }).value] ?? written())(response, seen, socket);

/** A step that waits until it is released. */
export function held(step: Step): { readonly step: Step; readonly release: () => void } {
  let release: () => void = () => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  return { step: (...rest) => void released.then(() => step(...rest)), release };
}

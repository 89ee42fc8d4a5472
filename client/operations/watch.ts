/** Watches: a stream of events that continues on another node after a failure. */

import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { PATHS } from '../../api/paths.js';
import { progressOf } from '../../api/watch-progress.js';
import { type ClientContext, stopError } from '../calls/call.js';
import { RetryState } from '../calls/retry-state.js';
import { createError, invalidArgument } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions, WatchOptions } from '../options.js';
import { checkOptions, checkFlag, checkKnownOptions } from '../settings.js';
import { recordOutcome } from '../transport/attempt.js';
import {
  badResponse,
  hintsOf,
  interpret,
  isRecord,
  stringField,
  decodingFailure,
  type ResponseBody,
  type Failure,
} from '../transport/response.js';
import { linkedController, now, sleep } from '../transport/signals.js';
import type { Exchange } from '../transport/transport.js';
import type { WatchEvent } from '../types.js';
import { checkRevision, decodeValue, entryOf, fullKey, innerKey } from './encoding.js';

/** A connection without data for this long is dead: the server sends a comment every 15 s. */
const KEEPALIVE_MS_MAX = 45_000;

/** While no data arrives, the node's liveness is probed at this interval. */
const PROBE_INTERVAL_MS = 10_000;

/** The longest `Retry-After` that is respected: a node may send a date, and clocks may be wrong. */
const RETRY_AFTER_MS_MAX = 60_000;

/**
 * The limit of one event: the largest value that a server can be configured for (64 MiB), with six
 * characters per byte (`\u0001`), and its key.
 */
const EVENT_CHARS_MAX = 400 << 20;

/** A key, or all keys with a prefix; an empty prefix means all keys. */
type WatchTarget = { readonly key: string } | { readonly prefix: string };

/** Determines the current revision at once, but connects only when the first event is requested. */
export function watch<V>(
  namespace: Namespace<V>,
  target: WatchTarget,
  options: WatchOptions,
): AsyncGenerator<WatchEvent<V>, void> {
  checkOptions('watch', options);
  checkRevision(options.fromRevision, 'fromRevision');
  const query = queryOf(namespace.prefix, target);
  if (checkFlag('previous', options.previous, false)) query.set('previous', 'true');
  const { fromRevision, signal } = options;
  const startRevision =
    fromRevision === undefined
      ? startOfWatch(namespace, target, { signal })
      : Promise.resolve(BigInt(fromRevision));
  // The error is reported with the first event.
  startRevision.catch(() => undefined);
  const returned = new AbortController();
  const events = async function* () {
    yield* new Watch(namespace, query, options, returned.signal).events(startRevision);
  };
  return interruptible(events(), () => returned.abort());
}

/** Makes `return()` call `stop` first. On its own, it would wait for the generator's next value. */
export function interruptible<T>(
  generator: AsyncGenerator<T, void>,
  stop: () => void,
): AsyncGenerator<T, void> {
  const end = generator.return.bind(generator);
  return Object.assign(generator, {
    return(value: void | PromiseLike<void>) {
      stop();
      return end(value);
    },
  });
}

class Watch<V> {
  readonly #namespace: Namespace<V>;
  readonly #query: URLSearchParams;
  readonly #signal: WatchOptions['signal'];
  readonly #returned: AbortSignal;
  readonly #stop: AbortController;
  /** The failures since the last event. */
  #retryState: RetryState;
  /** The watch fails if no connection succeeds before this time. */
  #deadlineMs = Infinity;
  /** The last event that was delivered; with `n: 0`, everything before the revision. */
  #last = { revision: 0n, n: 0 };

  constructor(
    namespace: Namespace<V>,
    query: URLSearchParams,
    { signal }: WatchOptions,
    returned: AbortSignal,
  ) {
    this.#namespace = namespace;
    this.#query = query;
    this.#signal = signal;
    this.#returned = returned;
    this.#stop = linkedController([...namespace.closed, signal, returned]);
    this.#retryState = this.#newRetryState();
  }

  #newRetryState(): RetryState {
    const retry = { ...this.#namespace.settings.retry, attemptsMax: Infinity };
    return new RetryState({ isWrite: false, route: 'any' }, retry, now());
  }

  async *events(startRevision: Promise<bigint>): AsyncGenerator<WatchEvent<V>, void> {
    const { closed, context, settings } = this.#namespace;
    const stopped = this.#stop.signal;
    try {
      this.#last = { revision: await startRevision, n: 0 };
      this.#query.set('fromRevision', String(this.#last.revision));
      this.#deadlineMs = now() + settings.timeoutMs;
      for (;;) {
        const origin = context.nodes.pick(this.#retryState.nodeRequest());
        const failure = yield* this.#connection(origin);
        if (!stopped.aborted) {
          const retryAfterMs = Math.min(failure.retryAfterMs ?? 0, RETRY_AFTER_MS_MAX);
          const failed = { origin, failure: { ...failure, retryAfterMs } };
          this.#retryState.recordFailure(failure);
          const nextMs = this.#retryState.nextAttemptMs(context.nodes, failed);
          if (nextMs === undefined || nextMs > this.#deadlineMs)
            throw createError({ ...failure, outcome: 'not-applied' });
          await sleep(nextMs - now(), stopped);
        }
        if (this.#returned.aborted) return;
        if (stopped.aborted) throw stopError({ closed, signal: this.#signal });
      }
    } finally {
      this.#stop.abort();
    }
  }

  /** Yields the events of one connection; returns why it ended. */
  async *#connection(origin: string): AsyncGenerator<WatchEvent<V>, Failure> {
    const { nodes, transport, retry } = this.#namespace.context;
    const keepalive = new KeepaliveTimer(this.#stop.signal, () => isHanging(this.#namespace.context, origin));
    const toFailure = (exchange: Exchange): Failure => {
      const result = interpret(origin, [], exchange);
      const failure = 'failure' in result ? result.failure : badResponse(`${origin} has no watches`);
      if (!this.#stop.signal.aborted) recordOutcome(nodes, origin, result, failure);
      return failure;
    };
    try {
      const exchange = await transport.stream({
        url: `${origin}${PATHS.watch}?${this.#query.toString()}`,
        // Takes precedence over `fromRevision`.
        headers: { 'last-event-id': `${this.#last.revision}.${this.#last.n}` },
        signal: keepalive.signal,
        phaseMs: retry.attemptTimeoutMs,
      });
      if (exchange.kind !== 'streaming') return toFailure(exchange);
      nodes.recordResponse(origin, hintsOf(exchange.headers), true);
      this.#deadlineMs = Infinity;
      const { messages, feed } = createEventReader();
      try {
        for await (const chunk of exchange.chunks) {
          // Nothing is read while the caller handles events, so the keepalive must not expire.
          keepalive.pause();
          feed(chunk);
          for (const message of messages.splice(0)) {
            const event = 'code' in message ? message : this.#eventOf(message, origin);
            if (event === undefined) continue;
            if ('code' in event) return event;
            this.#retryState = this.#newRetryState();
            yield event;
          }
          keepalive.resume();
        }
      } catch (cause) {
        return toFailure({ kind: 'failed', sent: true, timedOutMs: keepalive.expiredMs, cause });
      }
      // The node is stopping, or has lost contact with the others.
      return { code: 'unavailable', message: `${origin} ended the watch`, retryable: true };
    } finally {
      keepalive.end();
    }
  }

  /** The change in a message; undefined if it has none, or was already delivered. */
  #eventOf(
    { event, id = '', data }: EventSourceMessage,
    origin: string,
  ): WatchEvent<V> | Failure | undefined {
    const { codec, prefix } = this.#namespace;
    const [, revision = '', number] = /^(\d+)\.(\d+)$/.exec(id) ?? [];
    const position = { revision: BigInt(revision), n: Number(number) };
    const isChange = event === 'put' || event === 'delete';
    try {
      if (isChange && revision === '') throw new Error('its id is missing');
      const last = this.#last;
      const isDuplicate =
        position.revision === last.revision ? position.n <= last.n : position.revision < last.revision;
      if (isDuplicate) return undefined;
      // Without progress events, a watch without events would resume at a revision that is no
      // longer in the history. If the client was too slow, the server reports where to resume, and
      // ends the stream.
      if (isChange || event === 'progress' || event === 'cut-off') this.#last = position;
      if (!isChange) return undefined;
      const body: unknown = JSON.parse(data);
      if (!isRecord(body)) throw new Error('its data is not an object');
      const { of = 1, reason, previous } = body;
      const key = innerKey(prefix, body['key']);
      const change = {
        key,
        revision,
        n: position.n,
        of: Number(of),
        ...(previous !== undefined && { previous: entryOf(this.#namespace, previous) }),
      };
      return event === 'put'
        ? { type: event, ...change, value: decodeValue(codec, key, body) }
        : { type: event, ...change, ...(reason === 'expired' && { reason }) };
    } catch (error) {
      return decodingFailure(`an event from ${origin}`, error);
    }
  }
}

/** Whether the node fails to respond within `retry.attemptTimeoutMs`. Watches share the request. */
function isHanging({ livenessProbes, retry, transport }: ClientContext, origin: string): Promise<boolean> {
  const probe = async (): Promise<boolean> => {
    const exchange = await transport.exchange({
      method: 'GET',
      url: origin + PATHS.livez,
      headers: {},
      signal: new AbortController().signal,
      remainingMs: retry.attemptTimeoutMs,
      phaseMs: retry.attemptTimeoutMs,
    });
    livenessProbes.delete(origin);
    // A refused connection proves nothing: the node may be at its connection limit. If its process
    // has exited, the watch breaks anyway.
    return exchange.kind === 'failed' && exchange.timedOutMs !== undefined;
  };
  const check = livenessProbes.get(origin) ?? probe();
  livenessProbes.set(origin, check);
  return check;
}

/** Aborts a connection that receives nothing for too long, or while its node hangs. */
class KeepaliveTimer {
  readonly #controller: AbortController;
  readonly #isHanging: () => Promise<boolean>;
  #timer: NodeJS.Timeout | undefined;
  #probeTimer: NodeJS.Timeout | undefined;
  /** The time that ran out, if that ended the connection. */
  expiredMs: number | undefined;

  constructor(signal: AbortSignal, isHanging: () => Promise<boolean>) {
    this.#controller = linkedController([signal]);
    this.#isHanging = isHanging;
    this.resume();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  pause(): void {
    clearTimeout(this.#timer);
    clearTimeout(this.#probeTimer);
    this.#probeTimer = undefined;
  }

  /** Restarts both timers. */
  resume(): void {
    this.pause();
    this.#timer = setTimeout(() => this.#expire(KEEPALIVE_MS_MAX), KEEPALIVE_MS_MAX);
    this.#scheduleProbe();
  }

  end(): void {
    this.pause();
    this.#controller.abort();
  }

  #scheduleProbe(): void {
    const check = setTimeout(() => {
      void this.#isHanging().then((isHanging) => {
        // Data has arrived meanwhile, or the connection has ended.
        if (this.#probeTimer !== check) return;
        if (isHanging) this.#expire(PROBE_INTERVAL_MS);
        else this.#scheduleProbe();
      });
    }, PROBE_INTERVAL_MS);
    this.#probeTimer = check;
  }

  #expire(ms: number): void {
    this.expiredMs = ms;
    this.#controller.abort();
  }
}

function createEventReader() {
  const messages: (EventSourceMessage | Failure)[] = [];
  const decoder = new TextDecoder();
  const parser = createParser({
    maxBufferSize: EVENT_CHARS_MAX,
    onEvent: (message) => messages.push(message),
    onComment: (comment) => {
      const next = progressOf(comment);
      if (next !== undefined) messages.push({ event: 'progress', id: `${next}.0`, data: '' });
    },
    onError: ({ type, message }) => {
      if (type === 'max-buffer-size-exceeded') messages.push(badResponse(message));
    },
  });
  return { messages, feed: (chunk: Uint8Array) => parser.feed(decoder.decode(chunk, { stream: true })) };
}

function queryOf(namespace: string, target: WatchTarget): URLSearchParams {
  checkKnownOptions(target, ['key', 'prefix'], '');
  const { key, prefix }: { key?: unknown; prefix?: unknown } = target;
  if ((key === undefined) === (prefix === undefined)) {
    throw invalidArgument('key', 'a watch needs either { key } or { prefix }');
  }
  if (key !== undefined) return new URLSearchParams({ key: fullKey(namespace, key) });
  if (prefix === '') return new URLSearchParams({ prefix: namespace });
  return new URLSearchParams({ prefix: fullKey(namespace, prefix, 'prefix') });
}

/**
 * The first revision that a watch returns if it starts now. Read from the leader, since the node
 * that serves the watch may be behind.
 */
export async function startOfWatch(
  namespace: Namespace<unknown>,
  target: WatchTarget,
  options: CallOptions,
): Promise<bigint> {
  const watched = queryOf(namespace.prefix, target);
  const prefix = watched.get('prefix') ?? watched.get('key') ?? '';
  const page = new URLSearchParams({ limit: '1', keysOnly: 'true', ...(prefix !== '' && { prefix }) });
  const path = `${PATHS.kv}?${page.toString()}`;
  const read = (body: ResponseBody) => stringField(body, 'revision');
  return BigInt(await namespace.request({ method: 'GET', path, read }, options)) + 1n;
}

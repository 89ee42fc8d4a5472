/** The events of one watch, which continue on another node after a failure. */

import type { EventSourceMessage } from 'eventsource-parser';
import { OPERATIONS } from '../../../api/operations/table.js';
import { ATTEMPT_MIN_MS } from '../../calls/time-limit.js';
import { describeOutage } from '../../nodes/describe-outage.js';
import { stopError } from '../../calls/stop-error.js';
import { RetryState } from '../../calls/retry-state.js';
import { createError } from '../../errors.js';
import type { Namespace } from '../../namespace.js';
import { replacedFailure } from '../../nodes/known-cluster.js';
import { type Failure, isThrottle } from '../../transport/failure.js';
import { decodingFailure } from '../../transport/response.js';
import { onAbort, sleep } from '../../transport/signals.js';
import type { ResponseHeaders } from '../../transport/transport.js';
import type { WatchEvent } from '../../types.js';
import { bytesOf, entryOf, innerKey } from '../encoding.js';
import { recordFailure } from '../../calls/streams/shared-stream.js';
import { type Ending, Subscription, type WatchRequest } from '../../calls/streams/subscription.js';
import { ProgressTracker } from './progress.js';
import {
  formatCursor,
  type StreamItem,
  type StreamOptions,
  type StreamProgress,
  type WatchTarget,
} from './watch-source.js';
import { isRecord } from '../../json.js';

/** The longest `Retry-After` that is respected: a node may send a date, and clocks may be wrong. */
const RETRY_AFTER_MS_MAX = 60_000;

export interface StreamTraits {
  readonly canStartOver: boolean;
  /** Gets the headers of each connection, before its events. */
  readonly onHeaders: (headers: ResponseHeaders | undefined) => void;
}

export class EventStream {
  readonly #namespace: Namespace<Uint8Array>;
  readonly #watch: Omit<WatchRequest, 'lastEventId'>;
  readonly #signal: AbortSignal;
  readonly #traits: StreamTraits;
  readonly #hasOwnLimit: boolean;
  readonly #progress: ProgressTracker | undefined;
  /** The last refusal by a node whose history is too short, until another accepts the watch. */
  #miss: Failure | undefined;
  /** The failures since the last event. */
  #retryState: RetryState;
  /** The watch fails if no connection succeeds before this time. */
  #deadlineMs: number;
  /** The last event that was delivered; with `n: 0`, everything before the revision. */
  #last: { readonly revision: bigint; readonly n: number };

  constructor(
    namespace: Namespace<Uint8Array>,
    target: WatchTarget,
    { fromRevision, seen = 0, previous, progress = false, signal, timeoutMs }: StreamOptions,
    traits: StreamTraits,
  ) {
    this.#namespace = namespace;
    this.#watch = { ...target, ...(previous && { previous }), fromRevision: String(fromRevision) };
    this.#signal = signal;
    this.#traits = traits;
    this.#progress = progress ? new ProgressTracker(fromRevision, seen) : undefined;
    this.#last = { revision: fromRevision, n: seen };
    this.#deadlineMs = namespace.clock.nowMs() + (timeoutMs ?? namespace.settings.timeoutMs);
    this.#hasOwnLimit = timeoutMs !== undefined;
    this.#retryState = this.#newRetryState();
  }

  #newRetryState(): RetryState {
    const { context, clock } = this.#namespace;
    const { retry, node } = OPERATIONS.watch;
    const channel = { ...context, retry: { ...context.retry, attemptsMax: Infinity } };
    return new RetryState({ retry, route: node }, channel, clock.nowMs());
  }

  async *items(): AsyncGenerator<StreamItem, void> {
    const { closed, clock, context, settings } = this.#namespace;
    const signal = this.#signal;
    let reported: Failure | undefined;
    while (!signal.aborted) {
      const { cluster } = this.#namespace;
      if (cluster.isReplaced()) {
        const message = `${replacedFailure(cluster).message}; read the keys again, and watch from there`;
        throw createError({ code: 'revision-compacted', message });
      }
      const origin = context.nodes.pick({
        ...this.#retryState.nodeRequest(),
        preferred: context.streams.origin,
      });
      const failure = yield* this.#subscribe(origin);
      if (failure === 'cancelled' || this.#signal.aborted) break;
      if (failure === 'overflow' || cluster.isReplaced()) continue;
      if (failure.askAnotherNode === true) {
        if (this.#traits.canStartOver) throw createError(failure);
        // The other node may be unreachable from here for good.
        this.#deadlineMs = Math.min(this.#deadlineMs, clock.nowMs() + settings.timeoutMs);
        this.#miss = failure;
      }
      const retryAfterMs = Math.min(failure.retryAfterMs ?? 0, RETRY_AFTER_MS_MAX);
      const failed = { origin, failure: { ...failure, retryAfterMs } };
      this.#retryState.recordFailure(failure);
      const nextMs = this.#retryState.nextAttemptMs(failed);
      // Keep the previous failure if the deadline cut this attempt short: it explains more.
      const isCutShort = failure.code === 'timeout' && clock.nowMs() + ATTEMPT_MIN_MS > this.#deadlineMs;
      reported = (isCutShort ? reported : undefined) ?? failure;
      const error = createError({
        ...describeOutage(reported, context.nodes, false),
        outcome: 'not-applied',
      });
      if (nextMs === undefined) throw error;
      // As for a single call, the client's time limit starts anew after a refusal by a limit.
      if (isThrottle(failure) && !this.#hasOwnLimit)
        this.#deadlineMs = Math.max(this.#deadlineMs, nextMs + settings.timeoutMs);
      if (nextMs + ATTEMPT_MIN_MS > this.#deadlineMs)
        throw this.#miss === undefined ? error : createError(this.#miss);
      if (failure !== this.#miss) yield { type: 'disconnected', error };
      await sleep(clock, nextMs - clock.nowMs(), signal);
    }
    throw stopError({ closed, signal });
  }

  /** Yields the items of one subscription; returns why it ended. */
  async *#subscribe(origin: string): AsyncGenerator<StreamItem, Ending> {
    const { context, clock, cluster, settings } = this.#namespace;
    const lastEventId = `${this.#last.revision}.${this.#last.n}`;
    const subscription = new Subscription({ ...this.#watch, lastEventId });
    const stopListening = onAbort(this.#signal, () => subscription.cancel());
    const stopFollowing = onAbort(cluster.replaced, () => subscription.end(replacedFailure(cluster)));
    const waitMs = Math.max(1, this.#deadlineMs - clock.nowMs());
    const onTimeout = (): void =>
      subscription.end(
        recordFailure(context, origin, { kind: 'failed', sent: true, timedOutMs: waitMs, cause: undefined }),
      );
    const stopTimer = waitMs === Infinity ? undefined : clock.after(waitMs, onTimeout);
    try {
      // Behind a load balancer, a shared stream keeps its node, but a new one may find another.
      const isAlone = this.#miss !== undefined && this.#retryState.nodeRequest().misses?.has(origin) === true;
      context.streams.subscribe(origin, subscription, isAlone);
      const isOpen = await subscription.opened;
      stopTimer?.();
      if (isOpen) {
        if (settings.pin !== undefined) settings.pin.cluster ??= cluster;
        this.#deadlineMs = Infinity;
        this.#miss = undefined;
        this.#traits.onHeaders(subscription.headers);
        yield {
          type: 'connected',
          requestProgress: async (revision) =>
            (await subscription.publisher?.requestProgress(revision)) === true,
        };
      }
      for (;;) {
        if (isOpen && this.#progress !== undefined) yield* this.#progress.flush();
        const messages = await subscription.take();
        if (!Array.isArray(messages)) return messages;
        for (const message of messages) {
          if (message.event === 'erased') yield { type: 'erased' };
          const event = this.#eventOf(message, origin);
          if (event === undefined) continue;
          if ('code' in event) return event;
          if (event.type !== 'progress') this.#retryState = this.#newRetryState();
          if (this.#progress === undefined) yield event;
          else yield* this.#progress.add(event);
        }
      }
    } finally {
      stopListening();
      stopFollowing();
      subscription.cancel();
    }
  }

  /** The change or progress in a message; undefined if it has none, or was already delivered. */
  #eventOf(
    { event, id = '', data }: EventSourceMessage,
    origin: string,
  ): WatchEvent<Uint8Array> | StreamProgress | Failure | undefined {
    const { prefix } = this.#namespace;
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
      if (!isChange && event !== 'progress' && event !== 'cut-off') return undefined;
      this.#last = position;
      if (!isChange) return { type: 'progress', revision: position.revision - 1n };
      const body: unknown = JSON.parse(data);
      if (!isRecord(body)) throw new Error('its data is not an object');
      const { of = 1, reason, previous } = body;
      const key = innerKey(prefix, body['key']);
      const change = {
        key,
        revision,
        cursor: formatCursor(this.#namespace.cluster.id, id),
        n: position.n,
        of: Number(of),
        ...(previous !== undefined && { previous: entryOf(this.#namespace, previous) }),
      };
      return event === 'put'
        ? { type: event, ...change, value: bytesOf(body) }
        : { type: event, ...change, ...(reason === 'expired' && { reason }) };
    } catch (error) {
      return decodingFailure(`an event from ${origin}`, error);
    }
  }
}

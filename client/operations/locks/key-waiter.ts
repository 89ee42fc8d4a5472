/**
 * Waits for the keys of a lock or an election to change hands. All waiters of a client for the same
 * keys share one watch. If that fails, they poll.
 */

import { TIMER_MS_MAX } from '../../../api/limits.js';
import type { ClientContext } from '../../calls/context.js';
import type { TimeLimit } from '../../calls/time-limit.js';
import { codecs } from '../../codec.js';
import { CompactedError } from '../../errors.js';
import { Namespace } from '../../namespace.js';
import type { Duration, LockOptions } from '../../options.js';
import { checkDuration, toMs } from '../../settings.js';
import { onAbort } from '../../transport/signals.js';
import { createWatchSource } from '../watches/http-source.js';
import { fullTarget, type WatchTarget } from '../watches/watch-source.js';
import { watch } from '../watches/watch.js';

/** How often a held key is polled; less often while a watch would report its release. */
const POLL_MS_MIN = 25;
const POLL_MS_MAX = 500;
const POLL_MS_WHILE_WATCHING = 5_000;

/** How long to wait after a deletion for the rest of its write, which may be on other keys. */
const REST_OF_WRITE_MS = 50;

/** The latest change of a key. */
export interface KeyChange {
  /** With the prefix of the namespace. */
  readonly key: string;
  readonly revision: bigint;
  /** The revision at which the key got `value`. Renewals keep the value, so they don't count. */
  readonly since: bigint;
  /** Undefined if the key was deleted. */
  readonly value: string | undefined;
}

/** A place in the queue of a lock. */
export interface Place {
  /** The value that the lock's key gets when the lock is handed to this waiter. */
  readonly value: string;
  /** From 1; undefined if there is no queue, or it is full. */
  readonly position: number | undefined;
}

/** Validates `waitMs`, which unlike other durations may be 0. */
export function waitMsOf({ waitMs }: Pick<LockOptions, 'waitMs'>, fallback: number): number {
  return toMs('waitMs', waitMs) === 0 ? 0 : checkDuration('waitMs', waitMs, fallback);
}

export class KeyWaiter {
  readonly #namespace: Namespace<unknown>;
  readonly #target: WatchTarget;
  readonly #signal: LockOptions['signal'];
  #shared: SharedWatch | undefined;
  #polls = 0;
  /** Ends the current wait if the lock is worth requesting again, or if `isDue` is set. */
  #check: (isDue?: boolean) => void = () => undefined;
  readonly #listener = (isDue: boolean): void => this.#check(isDue);

  constructor(namespace: Namespace<unknown>, target: WatchTarget, signal: LockOptions['signal']) {
    this.#namespace = namespace;
    this.#target = target;
    this.#signal = signal;
  }

  /**
   * Resolves when it is worth asking again, at the latest after `ms`. If a key has got the value of
   * `place` since, it resolves with that change.
   *
   * @param seen a revision at which the last request has found the keys held by others
   */
  wait(seen: bigint, ms: number, place?: Place): Promise<KeyChange | undefined> {
    const own = place?.value;
    const isFirst = this.#shared === undefined;
    const shared = (this.#shared ??= joinWatch(this.#namespace, this.#target, seen + 1n, this.#listener));
    // The shared watch started after `seen` and may have missed a release, so ask again.
    if (isFirst && shared.from > seen + 1n) return Promise.resolve(undefined);
    const { closed, context } = this.#namespace;
    const intervalMs = shared.isFailed
      ? Math.min(POLL_MS_MAX, POLL_MS_MIN * 2 ** Math.min((this.#polls += 1) - 1, 10))
      : POLL_MS_WHILE_WATCHING;
    // Half of the interval is random, so that clients that wait for the same key do not all retry
    // at once.
    const pauseMs = Math.min(intervalMs * (0.5 + context.platform.random() / 2), ms);
    return new Promise((resolve) => {
      const signals = [...closed, this.#signal].filter((signal) => signal !== undefined);
      const removers = [context.clock.after(Math.max(0, pauseMs), () => this.#check(true))];
      if (own !== undefined) {
        const turn = shared.releases + (place?.position ?? Infinity);
        shared.queued.set(own, { listener: this.#listener, turn });
        removers.push(() => void shared.queued.delete(own));
      }
      this.#check = (isDue = false) => {
        const changes = [...shared.latest.values()].filter(({ revision }) => revision > seen);
        const handover = own === undefined ? undefined : changes.find(({ value }) => value === own);
        if (!isDue && handover === undefined && changes.every(({ value }) => value !== undefined)) return;
        this.#check = () => undefined;
        for (const remove of removers) remove();
        resolve(handover);
      };
      const isStopped = signals.some(({ aborted }) => aborted);
      if (!isStopped) removers.push(...signals.map((signal) => onAbort(signal, () => this.#check(true))));
      this.#check(isStopped);
    });
  }

  /**
   * The next request's timeout, so that `waitMs` holds during an outage too. It allows at least one
   * attempt. The first request gets at most the client's timeout, in case the address is wrong.
   */
  calculateTimeoutMs(options: LockOptions, limit: TimeLimit): Duration | undefined {
    if (options.timeoutMs !== undefined || limit.isDefault || waitMsOf(options, Infinity) === 0)
      return options.timeoutMs;
    const { settings } = this.#namespace;
    const isFirst = this.#shared === undefined;
    if (isFirst && waitMsOf(options, Infinity) >= settings.timeoutMs) return undefined;
    const leastMs = Math.min(settings.retry.attemptTimeoutMs, settings.timeoutMs);
    return Math.min(Math.max(limit.leftMs(), leastMs), TIMER_MS_MAX);
  }

  /** The latest change of a key, if it has given the key this value. */
  findHandover(value: string): KeyChange | undefined {
    return [...(this.#shared?.latest.values() ?? [])].find((change) => change.value === value);
  }

  /** Ends the waits of those waiters of the client that have one of the next `count` turns. */
  wakeNext(count: number): void {
    if (this.#shared === undefined) return;
    const { queued, releases } = this.#shared;
    for (const { listener, turn } of queued.values()) if (turn <= releases + count) listener(true);
  }

  end(): void {
    this.#shared?.leave(this.#listener);
  }
}

/** `isDue`: it must ask again in any case, as when changes may have been missed. */
type Listener = (isDue: boolean) => void;

const sharedWatches = new WeakMap<ClientContext, Map<string, SharedWatch>>();

function joinWatch(namespace: Namespace<unknown>, inner: WatchTarget, from: bigint, listener: Listener) {
  const { context, settings, prefix } = namespace;
  const target = fullTarget(prefix, inner);
  const name = JSON.stringify(target);
  const watches = sharedWatches.get(context) ?? new Map<string, SharedWatch>();
  sharedWatches.set(context, watches);
  // The watch uses the root namespace, since it outlives the namespace of its first waiter.
  const root = () => new Namespace({ ...settings, codec: codecs.bytes }, context);
  const shared = watches.get(name) ?? new SharedWatch(root(), target, from, () => watches.delete(name));
  watches.set(name, shared);
  shared.listeners.add(listener);
  return shared;
}

class SharedWatch {
  /** The first revision that it reports. */
  readonly from: bigint;
  readonly latest = new Map<string, KeyChange>();
  readonly listeners = new Set<Listener>();
  /**
   * The queued waiters, keyed by the value that each waits for, so that a handover takes constant
   * time. `turn` estimates the value of `releases` when the waiter gets the lock.
   */
  readonly queued = new Map<string, { readonly listener: Listener; readonly turn: number }>();
  /** The deletions that it has seen. */
  releases = 0;
  isFailed = false;
  readonly #stop = new AbortController();
  #cancelDelay: (() => void) | undefined;

  constructor(namespace: Namespace<Uint8Array>, target: WatchTarget, from: bigint, onEnd: () => void) {
    this.from = from;
    onAbort(this.#stop.signal, onEnd);
    this.#follow(namespace, target).catch(() => {
      this.isFailed = true;
      this.#notify(true);
    });
  }

  leave(listener: Listener): void {
    this.listeners.delete(listener);
    if (this.listeners.size === 0) this.#stop.abort();
  }

  async #follow(namespace: Namespace<Uint8Array>, target: WatchTarget): Promise<void> {
    const source = createWatchSource(namespace, { canStartOver: true });
    const limits = { signal: this.#stop.signal };
    const decoder = new TextDecoder();
    let { from } = this;
    for (;;) {
      try {
        for await (const event of watch(source, target, { fromRevision: String(from), ...limits })) {
          const value = event.type === 'put' ? decoder.decode(event.value) : undefined;
          const [revision, last] = [BigInt(event.revision), this.latest.get(event.key)];
          const since = last !== undefined && last.value === value ? last.since : revision;
          this.latest.set(event.key, { key: event.key, revision, since, value });
          if (value === undefined) this.releases += 1;
          else this.queued.get(value)?.listener(false);
          // A handover is a deletion and a put. Alone, the deletion would make every waiter ask.
          if ([...this.latest.values()].every((change) => change.value !== undefined)) this.#endDelay();
          else if (event.n === event.of) this.#notify(false);
          else this.#cancelDelay ??= namespace.clock.after(REST_OF_WRITE_MS, () => this.#notify(false), true);
        }
      } catch (error) {
        // The recorded changes may be from a replaced cluster, whose revisions no longer apply.
        this.latest.clear();
        if (!(error instanceof CompactedError)) throw error;
        // The key was set before the history begins, and may have been deleted since.
        from = await source.nextRevision(target, limits);
        this.#notify(true);
      }
    }
  }

  #endDelay(): void {
    this.#cancelDelay?.();
    this.#cancelDelay = undefined;
  }

  #notify(isDue: boolean): void {
    this.#endDelay();
    for (const listener of this.listeners) listener(isDue);
  }
}

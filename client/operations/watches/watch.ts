/** Watches: the current entries if they are wanted, and then the changes, with decoded values. */

import { stopError } from '../../calls/stop-error.js';
import type { Codec } from '../../codec.js';
import { invalidArgument } from '../../errors.js';
import type { WatchOptions } from '../../options.js';
import { checkDuration, checkFlag, checkOptions, toMs } from '../../settings.js';
import { linkedController } from '../../transport/signals.js';
import type { KeyWatch, Put, WatchEvent } from '../../types.js';
import { asyncOnly, refuseWildcard, tryDecode } from '../encoding.js';
import { createProgressEvent, type ProgressOptions, type WatchProgress } from './progress.js';
import {
  formatCursor,
  formatEntryPosition,
  fullTarget,
  parsePosition,
  readCurrent,
  readFirstPage,
  type Position,
  type RawPage,
  type WatchSource,
  type WatchTarget,
} from './watch-source.js';

type Options = WatchOptions & Partial<ProgressOptions>;
type Events<V, P = never> = AsyncGenerator<WatchEvent<V> | P, void> & KeyWatch<V, P>;

interface Start extends Position {
  /** The first page of the initial entries, if any are due, until it is taken. */
  readonly pages: RawPage[];
}

/** Determines the current revision at once, but connects only when the first event is requested. */
export function watch<V>(
  source: WatchSource<V>,
  given: WatchTarget,
  options: WatchOptions & ProgressOptions,
): Events<V, WatchProgress>;
export function watch<V>(source: WatchSource<V>, given: WatchTarget, options: WatchOptions): Events<V>;
export function watch<V>(
  unpinned: WatchSource<V>,
  given: WatchTarget,
  options: Options,
): Events<V, WatchProgress> {
  checkWatchOptions(options);
  const source = unpinned.pinned();
  const position = parsePosition(options);
  const target = innerTarget(source.prefix, given);
  if ('prefix' in target) refuseWildcard(source, target.prefix);
  const watcher = new Watcher(source, target, { ...options }, position);
  const end = (): void => watcher.end();
  const hasEntries = options.initial === true || position?.lastKey !== undefined;
  const entries = hasEntries ? interruptible(watcher.entries(), end) : undefined;
  return Object.assign(interruptible(watcher.events(entries), end), {
    async ready() {
      await watcher.start();
    },
    existing() {
      if (entries !== undefined) return entries;
      throw invalidArgument('initial', 'existing() needs a watch with initial: true');
    },
  });
}

class Watcher<V> {
  readonly #source: WatchSource<V>;
  readonly #target: WatchTarget;
  readonly #options: Options;
  readonly #position: Position | undefined;
  readonly #timeoutMs: number | undefined;
  readonly #ended = new AbortController();
  #start: Promise<Start> | undefined;
  /** Why the initial entries are incomplete. No changes may be yielded after a partial set. */
  #failure: { readonly error: unknown } | undefined;

  constructor(source: WatchSource<V>, target: WatchTarget, options: Options, position: Position | undefined) {
    this.#position = position;
    this.#source = source;
    this.#target = target;
    this.#options = options;
    this.#timeoutMs = toMs('timeoutMs', options.timeoutMs);
    // The entries are read when they are wanted, since their revision may leave the history. An
    // error is reported with the first event.
    if (options.initial !== true) this.start().catch(() => undefined);
  }

  start(): Promise<Start> {
    return (this.#start ??= this.#readStart());
  }

  end(): void {
    this.#ended.abort();
  }

  async *entries(): AsyncGenerator<Put<V>, void> {
    const { stop, limits } = this.#beginStep();
    try {
      const { pages, fromRevision, lastKey } = await this.start();
      if (pages.length === 0) return;
      // Taken out, since a watch may last for months, and must not keep its first page.
      for await (const page of readCurrent(this.#source, this.#target, limits, pages.pop()))
        for (const { key, value, revision } of page.entries) {
          stop.signal.throwIfAborted();
          if (key === lastKey) continue;
          const decoded = tryDecode(this.#source.codec, key, value, this.#options.onDecodeError);
          const cursor = formatCursor(this.#source.clusterId(), formatEntryPosition(fromRevision, key));
          if (decoded) yield { type: 'put', key, ...decoded, revision, cursor, n: 1, of: 1, initial: true };
        }
    } catch (error) {
      if (this.#ended.signal.aborted) return;
      this.#failure = { error: this.#explain(error, stop) };
      throw this.#failure.error;
    } finally {
      stop.abort();
    }
  }

  /** Yields the entries that nobody has taken yet, and then the changes. */
  async *events(
    entries: AsyncIterable<Put<V>> | undefined,
  ): AsyncGenerator<WatchEvent<V> | WatchProgress, void> {
    if (entries !== undefined) yield* entries;
    if (this.#failure !== undefined) throw this.#failure.error;
    const { previous = false, progress = false, onDecodeError } = this.#options;
    const { stop, limits } = this.#beginStep();
    try {
      const { fromRevision, seen } = await this.start();
      for await (const item of this.#source.stream(this.#target, {
        fromRevision,
        seen,
        previous,
        progress,
        ...limits,
      })) {
        if (progress && item.type === 'progress')
          yield createProgressEvent(this.#source.clusterId(), item.revision);
        const event = 'key' in item ? decodeEvent(this.#source.codec, item, onDecodeError) : undefined;
        if (event !== undefined) yield event;
      }
    } catch (error) {
      if (!this.#ended.signal.aborted) throw this.#explain(error, stop);
    } finally {
      stop.abort();
    }
  }

  /** Reads what fixes the first revision. It stops with the watch, since writes wait for it. */
  async #readStart(): Promise<Start> {
    const [source, target, position] = [this.#source, this.#target, this.#position];
    const { stop, limits } = this.#beginStep();
    try {
      if (position !== undefined) {
        if (position.clusterId !== undefined) await source.requireCluster(position.clusterId, target, limits);
        if (position.lastKey === undefined) return { ...position, pages: [] };
        const rest = { start: position.lastKey, revision: String(position.fromRevision - 1n) };
        return { ...position, pages: [await readFirstPage(source, target, limits, rest)] };
      }
      if (this.#options.initial !== true) {
        const fromRevision = await source.holdWrites(source.nextRevision(target, limits), stop.signal);
        return { fromRevision, seen: 0, pages: [] };
      }
      const page = await source.holdWrites(readFirstPage(source, target, limits, { isUnordered: true }));
      return { fromRevision: BigInt(page.revision) + 1n, seen: 0, pages: [page] };
    } catch (error) {
      throw this.#explain(error, stop);
    } finally {
      stop.abort();
    }
  }

  /** The caller aborts `stop` when its step has ended, which removes the listeners. */
  #beginStep() {
    const stop = linkedController([...this.#source.closed, this.#options.signal, this.#ended.signal]);
    return { stop, limits: { signal: stop.signal, timeoutMs: this.#timeoutMs } };
  }

  #explain(error: unknown, stop: AbortController): unknown {
    return stop.signal.aborted
      ? stopError({ closed: this.#source.closed, signal: this.#options.signal })
      : error;
  }
}

function checkWatchOptions(options: Options): void {
  checkOptions('watch', options);
  checkFlag('previous', options.previous, false);
  checkFlag('progress', options.progress, false);
  checkDuration('timeoutMs', options.timeoutMs, 0);
  if (checkFlag('initial', options.initial, false) && options.fromRevision !== undefined)
    throw invalidArgument('initial', "initial can't be combined with fromRevision");
}

/** A checked copy with exactly one field, since the caller may change or reuse its object. */
function innerTarget(namespace: string, target: WatchTarget): WatchTarget {
  const full = fullTarget(namespace, target);
  const { length } = namespace;
  return 'key' in full ? { key: full.key.slice(length) } : { prefix: full.prefix.slice(length) };
}

/** Undefined if the event is skipped. */
function decodeEvent<V>(
  codec: Codec<V>,
  event: WatchEvent<Uint8Array>,
  onError: WatchOptions['onDecodeError'],
): WatchEvent<V> | undefined {
  const { previous, ...change } = event;
  const before = previous && tryDecode(codec, event.key, previous.value, onError);
  const replaced = before && { previous: { ...previous, ...before } };
  if (change.type === 'delete') return { ...change, ...replaced };
  const decoded = tryDecode(codec, event.key, change.value, onError);
  return decoded && { ...change, ...decoded, ...replaced };
}

/** Makes `return()` call `stop` first. On its own, it would wait for the generator's next value. */
export function interruptible<T>(
  generator: AsyncGenerator<T, void>,
  stop: () => void,
): AsyncGenerator<T, void> {
  const end = generator.return.bind(generator);
  return Object.assign(asyncOnly(generator), {
    return(value: void | PromiseLike<void>) {
      stop();
      return end(value);
    },
  });
}

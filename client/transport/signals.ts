/** Waits for signals, promises and timers. */

import type { Clock } from '../clock.js';
import type { AbortSignalLike } from '../options.js';

interface Listeners {
  readonly callbacks: Set<() => void>;
  readonly onAbort: () => void;
}

const listenersOf = new WeakMap<AbortSignalLike, Listeners>();

/**
 * Calls back when the signal is aborted, or at once if it already is. Returns a function that
 * removes the listener. All calls share one listener on the signal; otherwise Node.js would warn of
 * a leak from the eleventh pending call on.
 */
export function onAbort(signal: AbortSignalLike, callback: () => void): () => void {
  // An aborted signal fires no further event.
  if (signal.aborted) {
    callback();
    return () => undefined;
  }
  const listeners = listenersOf.get(signal) ?? listenTo(signal);
  // The same function may be passed twice.
  const entry = () => callback();
  listeners.callbacks.add(entry);
  return () => {
    listeners.callbacks.delete(entry);
    if (listeners.callbacks.size > 0) return;
    signal.removeEventListener('abort', listeners.onAbort);
    listenersOf.delete(signal);
  };
}

function listenTo(signal: AbortSignalLike): Listeners {
  const callbacks = new Set<() => void>();
  const listeners = {
    callbacks,
    onAbort: () => {
      for (const callback of [...callbacks]) callback();
    },
  };
  signal.addEventListener('abort', listeners.onAbort);
  listenersOf.set(signal, listeners);
  return listeners;
}

/** A controller that is aborted with any of these signals. Aborting it removes all listeners. */
export function linkedController(signals: readonly (AbortSignalLike | undefined)[]): AbortController {
  const controller = new AbortController();
  const removers = signals.map((signal) => signal && onAbort(signal, () => controller.abort()));
  onAbort(controller.signal, () => {
    for (const remove of removers) remove?.();
  });
  return controller;
}

/** Resolves with true once the promise is settled, or with false if a signal is aborted first. */
export function settlesBefore(
  promise: Promise<unknown>,
  signals: readonly (AbortSignalLike | undefined)[],
): Promise<boolean> {
  const stop = linkedController(signals);
  return new Promise((resolve) => {
    const onSettled = (): void => {
      resolve(true);
      stop.abort();
    };
    onAbort(stop.signal, () => resolve(false));
    promise.then(onSettled, onSettled);
  });
}

/** Ends one request. An `AbortController` would take up to 8 µs, as much as a pipelined call. */
export class RequestSignal implements AbortSignalLike {
  aborted = false;
  readonly #listeners = new Set<() => void>();

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.add(listener);
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners.delete(listener);
  }

  abort(): void {
    if (this.aborted) return;
    this.aborted = true;
    for (const listener of this.#listeners) listener();
  }
}

/** The value of a promise, unless the wait ended first. */
type TimedResult<T> = { readonly settled: true; readonly value: T } | { readonly settled: false };

/**
 * Waits for a promise that never rejects, until `ms` have passed or the signal is aborted. With
 * `unref`, the timer does not keep the process alive.
 */
export function withTimeout<T>(
  clock: Clock,
  promise: Promise<T>,
  ms: number,
  signal: AbortSignalLike,
  unref = false,
): Promise<TimedResult<T>> {
  return new Promise((resolve) => {
    const finish = (result: TimedResult<T>) => {
      cancel();
      signal.removeEventListener('abort', onEnd);
      resolve(result);
    };
    const onEnd = () => finish({ settled: false });
    // The time may have passed already, and newer releases of Node.js warn of a negative delay.
    const cancel = clock.after(Math.max(0, ms), onEnd, unref);
    signal.addEventListener('abort', onEnd);
    if (signal.aborted) onEnd();
    void promise.then((value) => finish({ settled: true, value }));
  });
}

/** Resolves after `ms`, or when the signal is aborted. */
export async function sleep(
  clock: Clock,
  ms: number,
  signal: AbortSignalLike,
  unref?: boolean,
): Promise<void> {
  await withTimeout(clock, new Promise<never>(() => undefined), ms, signal, unref);
}

/** Calls back once `ms` have passed without a `restart`, which costs no new timer. */
export class SilenceTimer {
  cancel: () => void;
  readonly #clock: Clock;
  #restartMs: number | undefined;

  constructor(clock: Clock, ms: number, onSilence: () => void) {
    this.#clock = clock;
    const check = (): void => {
      const leftMs = (this.#restartMs ?? -Infinity) + ms - clock.nowMs();
      if (leftMs > 0) this.cancel = clock.after(leftMs, check);
      else onSilence();
      this.#restartMs = undefined;
    };
    this.cancel = clock.after(ms, check);
  }

  restart(): void {
    this.#restartMs = this.#clock.nowMs();
  }
}

const RUNNING_STEPS = 4;

/**
 * Like `clock.after`, but a pause of the event loop counts for a quarter of `ms` at most. Data that
 * arrived during the pause is read before the task runs, and can still cancel it.
 */
export function afterRunning(clock: Clock, ms: number, task: () => void): () => void {
  let cancel: () => void;
  const wait = (steps: number): void => {
    cancel =
      steps === 0 ? clock.after(1, task) : clock.after(Math.ceil(ms / RUNNING_STEPS), () => wait(steps - 1));
  };
  wait(RUNNING_STEPS);
  return () => cancel();
}

/**
 * A promise that knows whether anything waits for it. By ECMA-262 (PromiseResolve), `await` reads
 * its `constructor`. `Promise.race` and its like read that too, and then call `then`: a race with
 * the same `resolve` for all its promises, and `Promise.all` with the same `reject`.
 */

import { rejectQuietly } from '../../../platform.js';

/** How long an idle-looking job is kept if its handler may be busy, and if it probably is. */
export const DOUBT_MS = 5000;
export const STRONG_DOUBT_MS = 60_000;

/** An `await`, or one call of `Promise.race` or its like. */
interface Waiter {
  /** How many step promises it awaits. A combinator with only one also awaits other promises. */
  size: number;
  pending: number;
  kind: 'await' | 'all' | 'race';
  /** Whether a rejection ends the combinator, which is not so for `Promise.any`. */
  endsOnError?: boolean;
  /** The earliest journal position among its promises that had already settled. */
  first: number;
}

/** What the promises of one run share. */
export class Observer {
  /** The handler's pending awaits. `latest` is the newest, unless a branch has resumed since. */
  readonly waiters = new Set<Waiter>();
  latest: Waiter | undefined;
  /** The position of the last outcome of a step or a wait that was handed to the handler. */
  position = 0;
  /** Resumes the outcomes that had settled before their race, and yielded to an earlier one. */
  readonly losers: (() => void)[] = [];
  readonly onAwait: () => void;

  constructor(onAwait: () => void) {
    this.onAwait = onAwait;
  }

  /** How long to keep an idle-looking run. The weaker the signs of idleness, the longer. */
  get doubtMs(): number {
    if (this.latest === undefined) return STRONG_DOUBT_MS;
    return this.latest.kind === 'await' || this.latest.size > 1 ? 0 : DOUBT_MS;
  }

  /** Resumes the `losers`, and returns whether there were any. */
  resumeLosers(): boolean {
    return this.losers.splice(0).map((resume) => resume()).length > 0;
  }
}

type Callback<T, R> = ((value: T) => R | PromiseLike<R>) | null | undefined;

const combinators = new WeakMap<object, Waiter>();

export class StepPromise<T> extends Promise<T> {
  readonly #observer: Observer;
  readonly #source: StepPromise<unknown> | undefined;
  readonly #settle: (result: PromiseSettledResult<T>) => void;
  readonly #waiters: Waiter[] = [];
  readonly #derived: StepPromise<unknown>[] = [];
  /** The place of its outcome in the journal, once it is settled. */
  #position: number | undefined;
  #isCaught = false;
  /** Who has just read `constructor`. */
  #reader: 'self' | 'other' | undefined;

  static {
    Reflect.defineProperty(this.prototype, 'constructor', {
      get(this: object) {
        if (#reader in this && this.#reader !== 'self') {
          this.#reader = 'other';
          void Promise.resolve().then(() => (this.#reader = undefined));
          this.#addAwait();
        }
        return Promise;
      },
    });
  }

  constructor(observer: Observer, source?: StepPromise<unknown>) {
    let settle: ((result: PromiseSettledResult<T>) => void) | undefined;
    super((resolve, reject) => {
      settle = (result) =>
        result.status === 'fulfilled' ? resolve(result.value) : reject(result.reason as Error);
    });
    this.#settle = (result) => settle?.(result);
    this.#observer = observer;
    this.#source = source;
    // No error of a job may end the process.
    void this.#subscribe(undefined, () => undefined);
  }

  settle(result: PromiseSettledResult<T>): void {
    this.#position = this.#observer.position;
    for (const waiter of this.#waiters) if (waiter.kind === 'await') this.#resume(waiter, true);
    this.#settle(result);
  }

  /** Settles it so that no async function in between is left with an unhandled rejection. */
  deliver(result: PromiseSettledResult<T>): void {
    if (result.status === 'fulfilled') this.settle(result);
    else rejectQuietly(() => this.settle(result));
  }

  /** Whether the handler awaits this promise, or has attached a callback that nothing awaits. */
  get isWanted(): boolean {
    return this.#some(
      (one) =>
        one.#waiters.some(({ pending }) => pending > 0) ||
        (one !== this && one.#waiters.length + one.#derived.length === 0),
    );
  }

  /** Whether its error would reach the handler. */
  get isHandled(): boolean {
    return this.#some((one) => one.#isCaught || one.#waiters.length > 0);
  }

  /** Whether its outcome goes only to races that are over. */
  get hasLost(): boolean {
    return (
      this.isHandled &&
      !this.isWanted &&
      !this.#some((one) => one.#waiters.some(({ kind }) => kind !== 'race'))
    );
  }

  // oxlint-disable-next-line unicorn/no-thenable
  override then<A = T, B = never>(onValue?: Callback<T, A>, onError?: Callback<unknown, B>): Promise<A | B> {
    if (typeof onValue !== 'function' || typeof onError !== 'function') return this.#derive(onValue, onError);
    if (this.#reader === 'other') return this.#combine(onValue, onError);
    // An async function has returned this promise, which counts as awaiting it.
    this.#addAwait();
    return this.#derive(onValue, onError);
  }

  override finally(onEnd?: (() => unknown) | null): Promise<T> {
    return this.#follow(
      this.#subscribe<T, never>(undefined, undefined).finally(onEnd && (() => this.#watch(onEnd()))),
    );
  }

  #some(test: (promise: StepPromise<unknown>) => boolean): boolean {
    return test(this as StepPromise<unknown>) || this.#derived.some((one) => one.#some(test));
  }

  #findPosition(): number {
    return this.#position ?? (this.#source === undefined ? Infinity : this.#source.#findPosition());
  }

  #subscribe<A, B>(onValue: Callback<T, A>, onError: Callback<unknown, B>): Promise<A | B> {
    this.#reader = 'self';
    const next = super.then(onValue, onError);
    this.#reader = undefined;
    return next;
  }

  #addAwait(): void {
    const waiter: Waiter = { kind: 'await', size: 1, pending: 1, first: Infinity };
    this.#addWaiter(waiter);
    if (this.#position !== undefined) this.#resume(waiter, true);
    this.#observer.onAwait();
  }

  #addWaiter(waiter: Waiter): void {
    this.#waiters.push(waiter);
    this.#observer.waiters.add((this.#observer.latest = waiter));
  }

  #resume(waiter: Waiter, isOver: boolean): void {
    if (waiter.pending === 0) return;
    waiter.pending = isOver ? 0 : waiter.pending - 1;
    if (waiter.pending === 0 && this.#observer.waiters.delete(waiter)) this.#observer.latest = undefined;
  }

  #combine<A, B>(
    onValue: NonNullable<Callback<T, A>>,
    onError: NonNullable<Callback<unknown, B>>,
  ): Promise<A | B> {
    const [race, all] = [combinators.get(onValue), combinators.get(onError)];
    const waiter: Waiter = race ?? all ?? { kind: 'all', size: 0, pending: 0, first: Infinity };
    const position = this.#findPosition();
    combinators.set(onValue, waiter).set(onError, waiter);
    if (race !== undefined) waiter.kind = 'race';
    waiter.endsOnError = all !== undefined;
    waiter.size += 1;
    waiter.pending += 1;
    waiter.first = Math.min(waiter.first, position);
    // The read of `constructor` was no `await` after all.
    for (const read of this.#waiters.splice(-1)) this.#resume(read, true);
    this.#addWaiter(waiter);
    const pass = <R>(isOver: boolean, callback: () => R | PromiseLike<R>) => {
      const go = () => (this.#resume(waiter, isOver), callback());
      // If several outcomes had settled before their race began, the earliest one wins.
      const yields = isOver && position > waiter.first && position < Infinity;
      return yields ? new Promise<void>((resume) => void this.#observer.losers.push(resume)).then(go) : go();
    };
    return this.#subscribe(
      (value) => pass(waiter.kind === 'race', () => onValue(value)),
      (error) => pass(waiter.endsOnError === true, () => onError(error)),
    );
  }

  #derive<A, B>(onValue: Callback<T, A>, onError: Callback<unknown, B>): Promise<A | B> {
    const wrap = <V, R>(callback: Callback<V, R>) =>
      typeof callback === 'function' ? (value: V) => this.#watch(callback(value)) : undefined;
    this.#isCaught ||= typeof onError === 'function';
    return this.#follow(this.#subscribe(wrap(onValue), wrap(onError)));
  }

  /** A callback that returns a promise may continue with work that the observer can't see. */
  #watch<R>(returned: R): R {
    if (returned instanceof Promise) this.#observer.latest = undefined;
    return returned;
  }

  #follow<R>(native: Promise<R>): Promise<R> {
    const next = new StepPromise<R>(this.#observer, this as StepPromise<unknown>);
    this.#derived.push(next as StepPromise<unknown>);
    native.then(
      (value) => next.settle({ status: 'fulfilled', value }),
      (reason: unknown) => next.settle({ status: 'rejected', reason }),
    );
    this.#observer.onAwait();
    return next;
  }
}

/** A new one each time, so that whatever awaits it can be collected as garbage. */
export function never(): Promise<never> {
  return new Promise(() => undefined);
}

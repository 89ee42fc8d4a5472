/**
 * A promise that knows whether anything waits for it. By ECMA-262 (PromiseResolve), `await` reads
 * its `constructor`. `Promise.race` and its like read that too, and then call `then`.
 */

/**
 * The resolving functions that have been called. `Promise.race` passes the same ones to all its
 * promises (ECMA-262, PerformPromiseRace), so this tells its losers.
 */
const spent = new WeakSet();
/** How many promises have each function for their values. `Promise.all` gives each its own. */
const uses = new WeakMap<object, number>();

interface Reaction {
  readonly callbacks: readonly unknown[];
  readonly next: StepPromise<unknown>;
}

export class StepPromise<T> extends Promise<T> {
  readonly #reactions: Reaction[] = [];
  /** The reads of `constructor` that no call of `then` has followed. */
  #awaits = 0;
  #onObserved: (() => void) | undefined;

  static {
    Reflect.defineProperty(this.prototype, 'constructor', {
      get(this: object) {
        if (#awaits in this) {
          this.#awaits += 1;
          this.#onObserved?.();
        }
        return Promise;
      },
    });
  }

  /** Its rejection never counts as unhandled, since no error of a job may end the process. */
  static follow<T>(source: Promise<T>, onObserved: () => void): StepPromise<T> {
    const promise = new StepPromise<T>((resolve) => resolve(source));
    void Promise.prototype.then.call(promise, undefined, () => undefined);
    promise.#awaits = 0;
    promise.#onObserved = onObserved;
    return promise;
  }

  /** Whether its outcome reaches the handler at all. */
  get isObserved(): boolean {
    return this.#awaits + this.#reactions.length > 0;
  }

  /** Whether it is awaited, also through a chain of `then`, and not only by a race that is over. */
  get isAwaited(): boolean {
    if (this.#awaits > 0) return true;
    return this.#reactions.some(({ callbacks, next }) =>
      next.isObserved ? next.isAwaited : !callbacks.some((callback) => spent.has(callback as object)),
    );
  }

  /** Whether its outcome goes only to races that are over. */
  get hasLost(): boolean {
    if (!this.isObserved || this.isAwaited) return false;
    return this.#reactions.every(({ callbacks: [onValue], next }) =>
      next.isObserved ? next.hasLost : (uses.get(onValue as object) ?? 0) > 1,
    );
  }

  /**
   * The resolving functions that get its error. The promises of one `Promise.all` have the same.
   */
  get catchers(): unknown[] {
    return this.#reactions.flatMap(({ callbacks: [, onError], next }) =>
      typeof onError !== 'function' ? next.catchers : onError.name === '' ? onError : [],
    );
  }

  // oxlint-disable-next-line unicorn/no-thenable
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    const awaits = Math.max(0, this.#awaits - 1);
    if (typeof onValue === 'function') uses.set(onValue, (uses.get(onValue) ?? 0) + 1);
    const derived = super.then(spendOnCall(onValue), spendOnCall(onError));
    this.#awaits = awaits;
    const next = new StepPromise<A | B>((resolve) => resolve(derived));
    next.#onObserved = this.#onObserved;
    this.#reactions.push({ callbacks: [onValue, onError], next });
    return next;
  }
}

/** Resolving functions have no name, unlike one that a program passes to several promises. */
function spendOnCall<T, R>(callback: ((value: T) => R) | null | undefined) {
  if (callback?.name !== '') return callback;
  return (value: T): R => {
    spent.add(callback);
    return callback(value);
  };
}

/** A new one each time, so that whatever awaits it can be collected as garbage. */
export function never(): Promise<never> {
  return new Promise(() => undefined);
}

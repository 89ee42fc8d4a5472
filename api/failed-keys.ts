/**
 * Operations on one key keep their order, so after one has failed, the later ones are skipped. The
 * keys of a skipped one count as failed too: if a set of `a` fails, a transaction on `a` and `b` is
 * skipped, and so is a later set of `b`.
 */

/** The keys and queues that an operation names. One with a range is ordered with `all` others. */
export type OrderKeys = readonly string[] | 'all';

export class FailedKeys<Failure> {
  readonly #byKey = new Map<string, Failure>();
  #first: Failure | undefined;
  #ofAll: Failure | undefined;

  /** While no operation has failed, none is skipped, so a caller need not find their keys. */
  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  add(keys: OrderKeys, failure: Failure): void {
    this.#first ??= failure;
    if (keys === 'all') this.#ofAll ??= failure;
    else for (const key of keys) if (!this.#byKey.has(key)) this.#byKey.set(key, failure);
  }

  /** The earlier failure for which the next operation is skipped; undefined if it may run. */
  skip(keys: OrderKeys): Failure | undefined {
    const failure = this.#find(keys);
    if (failure !== undefined) this.add(keys, failure);
    return failure;
  }

  #find(keys: OrderKeys): Failure | undefined {
    if (keys === 'all') return this.#first;
    for (const key of keys) if (this.#byKey.has(key)) return this.#byKey.get(key);
    return this.#ofAll;
  }
}

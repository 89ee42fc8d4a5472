/** What a codec is. `codec.ts` has the built-in ones. */

/**
 * Converts values of type `V` to the bytes that are stored, and back.
 *
 * @typeParam I what writes accept besides `V`, such as the input of a schema.
 */
export interface Codec<V, I = never> {
  /**
   * Encodes a value; a string is stored as UTF-8. If it throws, the call rejects, and nothing is
   * sent.
   */
  encode(value: V | I): string | Uint8Array;
  /**
   * Decodes stored bytes. If it throws, the read rejects with an `InternalError` (`bad-response`).
   */
  decode(bytes: Uint8Array): V;
  /**
   * Returns the codec for one `update` or one run of `transact`, which write back values that they
   * read. Implement this only to reject values that a round trip through the codec would alter.
   */
  forUpdate?(): Codec<V, I>;
}

/** The type of `codecs.json`. The first form applies if `V` contains a `Date`. */
export interface JsonCodecFactory {
  <V = unknown>(
    ...none: [V] extends [ReplaceDates<V, string>] ? [never] : []
  ): Codec<ReplaceDates<V, string>, ReplaceDates<V, Date | string>>;
  // A type parameter of the caller gets this form too, so that generic code compiles.
  <V = unknown>(): Codec<V>;
}

type JsonData =
  | string
  | number
  | boolean
  | null
  | undefined
  | readonly JsonData[]
  | { readonly [name: string]: JsonData };

/** `T` with `D` instead of each `Date`. */
export type ReplaceDates<T, D> = unknown extends T
  ? T
  : T extends Date
    ? D
    : T extends
          | JsonData
          | ((...values: never[]) => unknown)
          | { toJSON(): unknown }
          | ReadonlyMap<unknown, unknown>
          | ReadonlySet<unknown>
          | ArrayBufferView
      ? T
      : T extends readonly (infer Item)[]
        ? Item[] extends T
          ? T extends unknown[]
            ? ReplaceDates<Item, D>[]
            : readonly ReplaceDates<Item, D>[]
          : { [K in keyof T]: ReplaceDates<T[K], D> }
        : { [K in keyof T]: ReplaceDates<T[K], D> };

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

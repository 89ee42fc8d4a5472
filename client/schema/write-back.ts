/** The codecs with which `update` and `transact` write back values that they have read. */

import type { Codec } from '../codec-types.js';
import { invalidArgument, messageOf } from '../errors.js';
import { ReadNumbers } from './exact-numbers.js';

/** What `forUpdate` returns. Only the built-in codecs have these members. */
export interface WriteBackCodec<V, I = never> extends Codec<V, I> {
  /** Equal for codecs that drop the same fields. */
  readonly schema?: object | undefined;
  /** A codec for one key of a transaction. Long numbers keep their digits between keys. */
  forKey?(): WriteBackCodec<V, I>;
  /** Throws if writing back the value that it has decoded last would lose stored data. */
  checkWriteBack?(): void;
}

interface SchemaCheck {
  readonly schema: object | undefined;
  /** Throws if writing back the value of this stored text would lose data. */
  readonly check: (stored: string) => void;
}

const utf8 = new TextDecoder();

export function createWriteBackCodec<V, I>(
  inner: Codec<V, I>,
  schemaCheck?: SchemaCheck,
  numbers = new ReadNumbers(),
): WriteBackCodec<V, I> {
  let stored: string | undefined;
  let checked: string | undefined;
  const checkWriteBack = (): void => {
    if (stored !== undefined && stored !== checked) schemaCheck?.check(stored);
    checked = stored;
  };
  return {
    schema: schemaCheck?.schema,
    forKey: () => createWriteBackCodec(inner, schemaCheck, numbers),
    checkWriteBack,
    decode(bytes) {
      const value = inner.decode(bytes);
      stored = utf8.decode(bytes);
      numbers.add(value, stored);
      return value;
    },
    encode(value) {
      checkWriteBack();
      const encoded = inner.encode(value);
      return typeof encoded === 'string' ? numbers.restore(value, encoded, stored) : encoded;
    },
  };
}

/** The codec for one `update`, or for one run of `transact`. */
export function openWriteBack<V>(codec: Codec<V>): WriteBackCodec<V> {
  const opened = codec.forUpdate?.() ?? codec;
  refuseReplacing(opened);
  return opened;
}

/** Ignoring the method would silently lose the data that it was written to keep. */
export function refuseReplacing(codec: object): void {
  if ('replacing' in codec)
    throw invalidArgument(
      'codec',
      'codec.replacing is not supported; remove it, and make decode return every stored field',
    );
}

/** Throws an `InvalidArgumentError` if writing back what was read from `key` would lose data. */
export function checkWriteBack(codec: WriteBackCodec<unknown>, key: string): void {
  try {
    codec.checkWriteBack?.();
  } catch (cause) {
    throw invalidArgument('value', `can't write back ${JSON.stringify(key)}: ${messageOf(cause)}`, cause);
  }
}

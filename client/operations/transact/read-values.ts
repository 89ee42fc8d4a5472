/** The keys whose values a run has read, and the rule for writing them back. */

import type { Codec } from '../../codec.js';
import type { Namespace } from '../../namespace.js';
import { checkWriteBack, openWriteBack, type WriteBackCodec } from '../../schema/write-back.js';
import { decodeValue, encodeBytes } from '../encoding.js';

/** For each codec of a namespace, the one that stands in for it. */
type Codecs = Map<Codec<unknown>, WriteBackCodec<unknown>>;

export class ReadValues {
  /** One for all namespaces with the same codec, since a value may move between them. */
  readonly #opened: Codecs = new Map();
  /** The codecs that have decoded each key. Keys include the prefix of their namespace. */
  readonly #readers = new Map<string, Codecs>();
  /** The schemas with which the run has set keys. */
  readonly #writers = new Set<object>();

  has(key: string): boolean {
    return this.#readers.has(key);
  }

  decode<V>({ prefix, codec }: Namespace<V>, key: string, bytes: Uint8Array): V {
    const reader = this.#createKeyCodec(codec);
    const value = decodeValue(reader, key, bytes);
    this.#readers.set(prefix + key, (this.#readers.get(prefix + key) ?? new Map()).set(codec, reader));
    return value;
  }

  /** Throws if the value would overwrite stored data that the run has not been shown. */
  encode<V>(codec: Codec<V>, key: string, value: V): Uint8Array {
    const readers = this.#readers.get(key);
    const own = readers?.get(codec);
    for (const reader of own === undefined ? (readers?.values() ?? []) : [own]) checkWriteBack(reader, key);
    const writer = own ?? this.#createKeyCodec(codec);
    const bytes = encodeBytes(writer, value);
    if (writer.schema !== undefined) this.#writers.add(writer.schema);
    return bytes;
  }

  /** Throws if the run may have moved the value of this key elsewhere without all of its data. */
  checkDeleted(key: string): void {
    for (const reader of this.#readers.get(key)?.values() ?? [])
      if (reader.schema !== undefined && this.#writers.has(reader.schema)) checkWriteBack(reader, key);
  }

  #createKeyCodec<V>(codec: Codec<V>): WriteBackCodec<V> {
    const opened = (this.#opened.get(codec) ?? openWriteBack(codec)) as WriteBackCodec<V>;
    this.#opened.set(codec, opened);
    return opened.forKey?.() ?? opened;
  }
}

/**
 * Decompresses the field blocks of one connection (RFC 7541 §6). The work is linear in the size of
 * a block: an indexed field shares its strings with the table.
 */

import { compressionError, decodeHuffman } from './huffman.js';
import { Table, type Field } from './table.js';

/** Four bytes after the prefix hold more than any index or length that is valid here (§5.1). */
const INTEGER_SHIFT_MAX = 21;
const EMPTY = Buffer.alloc(0);

export class Decoder {
  readonly #table = new Table();
  #block: Buffer = EMPTY;
  #at = 0;

  /** Passes on the fields in their order. Throws `ConnectionError`, and is useless afterwards. */
  decode(block: Buffer, onField: (field: Field) => void): void {
    this.#block = block;
    this.#at = 0;
    // Changes of the table's size precede the fields (§4.2).
    while ((block[this.#at] ?? 0) >> 5 === 0b001) this.#table.resize(this.#readInteger(5));
    while (this.#at < block.length) onField(this.#readField());
    this.#block = EMPTY;
  }

  #readField(): Field {
    const first = this.#peek();
    if (first & 0x80) return this.#table.get(this.#readInteger(7));
    const isAdded = (first & 0x40) !== 0;
    if (!isAdded && first & 0x20) throw compressionError('a table size update follows a field');
    // "Never indexed" (§6.2.3) differs from "without indexing" only for a proxy.
    const index = this.#readInteger(isAdded ? 6 : 4);
    const name = index === 0 ? this.#readString() : this.#table.get(index)[0];
    const field: Field = [name, this.#readString()];
    if (isAdded) this.#table.add(field);
    return field;
  }

  /** §5.1. */
  #readInteger(prefixBits: number): number {
    const prefixMax = (1 << prefixBits) - 1;
    let value = this.#peek() & prefixMax;
    this.#at += 1;
    if (value < prefixMax) return value;
    for (let shift = 0; shift <= INTEGER_SHIFT_MAX; shift += 7) {
      const byte = this.#peek();
      this.#at += 1;
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw compressionError('an integer is too long');
  }

  /** §5.2. */
  #readString(): string {
    const isHuffman = this.#peek() >= 0x80;
    const length = this.#readInteger(7);
    const start = this.#at;
    this.#at += length;
    if (this.#at > this.#block.length) throw compressionError('a field block ends in the middle of a string');
    return isHuffman
      ? decodeHuffman(this.#block, start, this.#at)
      : this.#block.toString('latin1', start, this.#at);
  }

  #peek(): number {
    const byte = this.#block[this.#at];
    if (byte === undefined) throw compressionError('a field block ends in the middle of a field');
    return byte;
  }
}

/** The Huffman code of HPACK (RFC 7541 §5.2). */

import { ConnectionError } from '../frames.js';

/**
 * The length in bits of the code of each byte, and of the end of string (Appendix B). The code is
 * canonical: those of one length are consecutive in the order of their symbols, and follow the
 * shorter ones. So the lengths determine it.
 */
const LENGTHS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28,
  28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7,
  8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19,
  13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13,
  28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21,
  22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23,
  22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
  19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25,
  25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30,
];
const END_OF_STRING = 256;
const LENGTH_MIN = 5;

/** The symbols in the order of their codes. */
const SYMBOLS = Uint16Array.from(
  [...LENGTHS.entries()].toSorted(([, a], [, b]) => a - b),
  ([symbol]) => symbol,
);
/** The number of codes of each length. */
const COUNTS = Uint8Array.from(
  { length: Math.max(...LENGTHS) + 1 },
  (_, length) => LENGTHS.filter((other) => other === length).length,
);

/** Returns one character for each byte. Throws `ConnectionError`. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  const text = Buffer.allocUnsafe(Math.floor(((end - start) * 8) / LENGTH_MIN));
  let textLength = 0;
  // The bits of the current code, and their number.
  let [code, length] = [0, 0];
  // The first code of that length, and its place in `SYMBOLS`.
  let [firstCode, firstIndex] = [0, 0];
  for (let at = start; at < end; at += 1) {
    const byte = bytes[at] ?? 0;
    for (let shift = 7; shift >= 0; shift -= 1) {
      code = (code << 1) | ((byte >> shift) & 1);
      length += 1;
      const count = COUNTS[length] ?? 0;
      if (code - firstCode < count) {
        const symbol = SYMBOLS[firstIndex + code - firstCode] ?? END_OF_STRING;
        if (symbol === END_OF_STRING) throw compressionError('a string contains the EOS symbol');
        text[textLength++] = symbol;
        code = length = firstCode = firstIndex = 0;
      } else {
        firstCode = (firstCode + count) << 1;
        firstIndex += count;
      }
    }
  }
  if (length > 7 || code !== (1 << length) - 1) throw compressionError('a string has invalid padding');
  return text.toString('latin1', 0, textLength);
}

export function compressionError(message: string): ConnectionError {
  return new ConnectionError('COMPRESSION_ERROR', message);
}

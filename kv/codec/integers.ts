/** Big-endian integers of eight bytes. They avoid bigint, since every row has several. */

export const INTEGER_BYTES = 8;

const HIGH = 2 ** 32;

/** Writes `value`, 0 to 2^53 - 1, and returns the offset after it. */
export function writeInteger(out: Buffer, value: number, at: number): number {
  return out.writeUInt32BE(value % HIGH, out.writeUInt32BE(Math.floor(value / HIGH), at));
}

/** The inverse of `writeInteger`. Above 2^53 the result is inexact, and not a safe integer. */
export function readInteger(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * HIGH + bytes.readUInt32BE(at + 4);
}

/** The same bytes as a latin1 string, for use in row keys. */
export function integerToLatin1(value: number): string {
  const high = Math.floor(value / HIGH);
  const low = value % HIGH;
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  );
}

/** The inverse of `integerToLatin1`, reading at offset `at`. */
export function integerFromLatin1(text: string, at: number): number {
  let value = 0;
  for (let i = at; i < at + INTEGER_BYTES; i += 1) value = value * 256 + text.charCodeAt(i);
  return value;
}

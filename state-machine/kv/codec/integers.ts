/** Big-endian integers of eight bytes. They avoid bigint, since every row has several. */

export const INTEGER_BYTES = 8;

const HIGH = 2 ** 32;

/** Writes `value`, 0 to 2^53 - 1, and returns the offset after it. */
export function writeInteger(out: Buffer, value: number, at: number): number {
  return out.writeUInt32BE(value >>> 0, out.writeUInt32BE(Math.floor(value / HIGH), at));
}

/** The inverse of `writeInteger`. Above 2^53 the result is inexact, and not a safe integer. */
export function readInteger(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * HIGH + bytes.readUInt32BE(at + 4);
}

/** The same bytes as a latin1 string, for use in row keys. */
export function integerToLatin1(value: number): string {
  const high = Math.floor(value / HIGH);
  const low = value >>> 0;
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

/** A signed integer of 64 bits. It is a bigint only if it is not a safe integer, so `===` works. */
export type Int64 = number | bigint;

/** Any `Int64` but 0, which stands for no lease. */
export type LeaseId = Int64;

export function toInt64(value: bigint): Int64 {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** Whether `writeInteger` can write the value. Other integers need state format 5 or later. */
export function isPlainInteger(value: Int64): boolean {
  return typeof value === 'number' && value >= 0;
}

/** Writes two's complement. For non-negative safe integers, the bytes match `writeInteger`'s. */
export function writeInt64(out: Buffer, value: Int64, at: number): number {
  return isPlainInteger(value)
    ? writeInteger(out, Number(value), at)
    : out.writeBigInt64BE(BigInt(value), at);
}

export function readInt64(bytes: Buffer, at: number): Int64 {
  const value = readInteger(bytes, at);
  return Number.isSafeInteger(value) ? value : toInt64(bytes.readBigInt64BE(at));
}

export function int64ToLatin1(value: Int64): string {
  if (isPlainInteger(value)) return integerToLatin1(Number(value));
  const bytes = Buffer.allocUnsafe(INTEGER_BYTES);
  writeInt64(bytes, value, 0);
  return bytes.toString('latin1');
}

export function int64FromLatin1(text: string, at: number): Int64 {
  const value = integerFromLatin1(text, at);
  return Number.isSafeInteger(value) ? value : readInt64(Buffer.from(text, 'latin1'), at);
}

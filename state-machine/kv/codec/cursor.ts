/**
 * Reads the fields of an encoded command in sequence. It is strict, so that all nodes either read
 * the same or fail.
 */

import { isUtf8 } from 'node:buffer';
import { KEY_BYTES_MAX, TTL_MS_MAX } from '../../../api/limits.js';
import { INTEGER_BYTES, readInt64, readInteger, type Int64, type LeaseId } from './integers.js';

/** The bytes are not a valid command. */
export class CommandFormatError extends Error {
  override readonly name = 'CommandFormatError';
}

/** A Buffer that shares memory with `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Every method throws if the input ends before the field does. */
export class Cursor {
  readonly #input: Buffer;
  #at: number;

  constructor(input: Buffer, at: number) {
    this.#input = input;
    this.#at = at;
  }

  /** The offset of the next byte to read. */
  get at(): number {
    return this.#at;
  }

  /** The number of unread bytes. */
  get remaining(): number {
    return this.#input.length - this.#at;
  }

  uint8(): number {
    return this.#input.readUInt8(this.#skip(1));
  }

  uint16(): number {
    return this.#input.readUInt16BE(this.#skip(2));
  }

  uint32(): number {
    return this.#input.readUInt32BE(this.#skip(4));
  }

  /** An integer of eight bytes. */
  integer(): number {
    if (this.remaining < INTEGER_BYTES)
      throw new CommandFormatError('a command ends in the middle of a number');
    const integer = readInteger(this.#input, this.#skip(INTEGER_BYTES));
    if (integer > Number.MAX_SAFE_INTEGER) throw new CommandFormatError(`${integer} is beyond 2^53`);
    return integer;
  }

  ttlMs(): number {
    const ttlMs = this.integer();
    if (ttlMs < 1 || ttlMs > TTL_MS_MAX) throw new CommandFormatError(`invalid time to live ${ttlMs}`);
    return ttlMs;
  }

  int64(): Int64 {
    if (this.remaining < INTEGER_BYTES)
      throw new CommandFormatError('a command ends in the middle of a number');
    return readInt64(this.#input, this.#skip(INTEGER_BYTES));
  }

  leaseId(): LeaseId {
    const id = this.int64();
    if (id === 0) throw new CommandFormatError('invalid lease id 0');
    return id;
  }

  /** A byte of flags, of which only those in `known` may be set. */
  flags(known: number): number {
    const flags = this.uint8();
    if ((flags & ~known) !== 0) throw new CommandFormatError(`unknown flags ${flags}`);
    return flags;
  }

  /** Shares memory with the command. */
  bytes(length: number): Buffer {
    if (length < 0 || length > this.remaining)
      throw new CommandFormatError('a command ends in the middle of its bytes');
    const at = this.#skip(length);
    return this.#input.subarray(at, at + length);
  }

  key(): string {
    const length = this.uint16();
    if (length === 0 || length > KEY_BYTES_MAX)
      throw new CommandFormatError(`invalid key length of ${length} bytes`);
    return this.text(length);
  }

  /** UTF-8. */
  text(length: number): string {
    if (length > this.remaining) throw new CommandFormatError('a command ends in the middle of its key');
    const at = this.#skip(length);
    const text = this.#input.toString('utf8', at, at + length);
    // `toString` turns invalid UTF-8 into U+FFFD, so only text with that character needs a check.
    if (text.includes('\ufffd') && !isUtf8(this.#input.subarray(at, at + length)))
      throw new CommandFormatError('a key is not UTF-8');
    return text;
  }

  /** Throws if there are unread bytes; `what` names the input in the message. */
  end(what: string): void {
    if (this.remaining > 0) throw new CommandFormatError(`${what} has trailing bytes`);
  }

  #skip(length: number): number {
    const at = this.#at;
    this.#at += length;
    return at;
  }
}

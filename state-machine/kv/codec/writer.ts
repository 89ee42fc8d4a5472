/** Writes the fields of a command or record in sequence: the counterpart of `Cursor`. */

/** Large enough for the longest key. */
const BUFFER_BYTES = 16 * 1024;

/**
 * Collects encoded fields in one reused buffer. Allocating a buffer for each field would take
 * several times as long as writing the field.
 */
export class Writer {
  readonly buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES);
  #length = 0;
  /** Bytes that were written before the current content of `buffer`. */
  #parts: Uint8Array[] = [];

  /** Returns the offset in `buffer` at which the caller must write a field of this size now. */
  reserve(bytes: number): number {
    if (bytes > BUFFER_BYTES) throw new RangeError(`a field of ${bytes} bytes must be pushed`);
    if (this.#length + bytes > BUFFER_BYTES) this.#parts.push(this.#takeBuffered());
    this.#length += bytes;
    return this.#length - bytes;
  }

  uint8(value: number): void {
    this.buffer[this.reserve(1)] = value;
  }

  /** @param bytes its length in UTF-8 */
  text(text: string, bytes: number): void {
    if (bytes > BUFFER_BYTES) this.push(Buffer.from(text));
    else this.buffer.write(text, this.reserve(bytes));
  }

  /** The bytes must not change before `finish`. */
  push(bytes: Uint8Array): void {
    if (this.#length + bytes.length > BUFFER_BYTES) this.#parts.push(this.#takeBuffered(), bytes);
    else this.buffer.set(bytes, this.reserve(bytes.length));
  }

  /** Returns a copy of all that was written, and starts over. */
  finish(): Buffer {
    const last = this.#takeBuffered();
    return this.#parts.length === 0 ? last : Buffer.concat([...this.#parts.splice(0), last]);
  }

  #takeBuffered(): Buffer {
    const bytes = Buffer.allocUnsafe(this.#length);
    this.buffer.copy(bytes, 0, 0, this.#length);
    this.#length = 0;
    return bytes;
  }
}

/** The shared writer; undefined while in use. If `write` throws, the writer is discarded. */
let idleWriter: Writer | undefined;

/** The bytes that `write` writes. */
export function writeBytes(write: (out: Writer) => void): Buffer {
  const out = idleWriter ?? new Writer();
  idleWriter = undefined;
  write(out);
  idleWriter = out;
  return out.finish();
}

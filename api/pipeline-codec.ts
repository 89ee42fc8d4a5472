/**
 * The binary form of `POST /pipeline`, sent as `application/octet-stream`. For small operations,
 * JSON would cost more than everything else.
 *
 * A request begins with the session of its writes: client id (8 bytes), lowest pending number (8).
 * Each operation has a kind (1), its number above the lowest pending one (2), the length of the key
 * (2), the length of the value (4), the key and the value. Each result has a kind (1), a revision
 * (8), a length (4) and that many bytes. Integers are big-endian, text is UTF-8.
 */

import { isUtf8 } from 'node:buffer';
import { PIPELINE_OPS_MAX } from './limits.js';

/**
 * The kind of an operation. `json`: the value is the operation as in the JSON form, with its
 * session and without its key.
 */
export const OP_KINDS = Object.freeze({ json: 0, get: 1, set: 2, delete: 3 });

/**
 * The kind of a result. `found`: the bytes are the value; `missing`: a read found no key; `absent`:
 * a delete found no key; `json`: the bytes are the result as in the JSON form.
 */
export const RESULT_KINDS = Object.freeze({ json: 0, set: 1, deleted: 2, absent: 3, found: 4, missing: 5 });

export type OpKind = (typeof OP_KINDS)[keyof typeof OP_KINDS];
export type ResultKind = (typeof RESULT_KINDS)[keyof typeof RESULT_KINDS];

const SESSION_BYTES = 16;
const OP_HEADER_BYTES = 9;
const RESULT_HEADER_BYTES = 13;
const UINT32_RANGE = 2 ** 32;

/** A UTF-16 unit takes at most this many bytes in UTF-8. */
const UNIT_BYTES_MAX = 3;

/** A body up to this size is written here, and copied out at the end. */
const SCRATCH = Buffer.allocUnsafeSlow(256 * 1024);

/** Writes one body. Writers share scratch memory, so there must be no `await` before `end`. */
export class BinaryWriter {
  #bytes = SCRATCH;
  #end = 0;

  /** Writes the start of a request; zeros if it contains no write. */
  session(clientId: number, lowestPending: number): void {
    this.#writeUInt64(clientId, 0);
    this.#writeUInt64(lowestPending, 8);
    this.#end = SESSION_BYTES;
  }

  /** @param number for a write, its sequence number minus the lowest pending one */
  op(kind: OpKind, number: number, key: string, value: string | Uint8Array): void {
    const start = this.#end;
    this.#ensureCapacity(OP_HEADER_BYTES + UNIT_BYTES_MAX * key.length + bytesMaxOf(value));
    const keyBytes = this.#write(key, start + OP_HEADER_BYTES);
    const valueBytes = this.#write(value, start + OP_HEADER_BYTES + keyBytes);
    this.#bytes[start] = kind;
    this.#bytes.writeUInt16BE(number, start + 1);
    this.#bytes.writeUInt16BE(keyBytes, start + 3);
    this.#bytes.writeUInt32BE(valueBytes, start + 5);
    this.#end = start + OP_HEADER_BYTES + keyBytes + valueBytes;
  }

  result(kind: ResultKind, revision: number, value: string | Uint8Array): void {
    const start = this.#end;
    this.#ensureCapacity(RESULT_HEADER_BYTES + bytesMaxOf(value));
    const valueBytes = this.#write(value, start + RESULT_HEADER_BYTES);
    this.#bytes[start] = kind;
    this.#writeUInt64(revision, start + 1);
    this.#bytes.writeUInt32BE(valueBytes, start + 9);
    this.#end = start + RESULT_HEADER_BYTES + valueBytes;
  }

  /** Returns the body. */
  end(): Buffer {
    const body = this.#bytes.subarray(0, this.#end);
    return this.#bytes === SCRATCH ? Buffer.from(body) : body;
  }

  #writeUInt64(value: number, at: number): void {
    this.#bytes.writeUInt32BE(
      value % UINT32_RANGE,
      this.#bytes.writeUInt32BE(Math.floor(value / UINT32_RANGE), at),
    );
  }

  #write(value: string | Uint8Array, at: number): number {
    if (value.length === 0) return 0;
    if (typeof value === 'string') return this.#bytes.write(value, at, 'utf8');
    this.#bytes.set(value, at);
    return value.length;
  }

  #ensureCapacity(bytes: number): void {
    if (this.#end + bytes <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafeSlow(2 * (this.#end + bytes));
    larger.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = larger;
  }
}

function bytesMaxOf(value: string | Uint8Array): number {
  return typeof value === 'string' ? UNIT_BYTES_MAX * value.length : value.length;
}

/** An operation as received, unchecked. */
export interface BinaryOp {
  readonly kind: number;
  /** For a write, its sequence number minus the lowest pending one. */
  readonly number: number;
  /** Undefined if it is not UTF-8. */
  readonly key: string | undefined;
  /** Shares memory with the body. */
  readonly value: Buffer;
}

/** A request as received, unchecked. */
export interface BinaryRequest {
  readonly clientId: number;
  readonly lowestPending: number;
  /** At most one more than `PIPELINE_OPS_MAX`; the rest of the body is not parsed. */
  readonly ops: readonly BinaryOp[];
}

/** Undefined if the body is malformed. */
export function readRequest(body: Buffer): BinaryRequest | undefined {
  if (body.length < SESSION_BYTES) return undefined;
  const ops: BinaryOp[] = [];
  let at = SESSION_BYTES;
  while (at < body.length && ops.length <= PIPELINE_OPS_MAX) {
    const keyAt = at + OP_HEADER_BYTES;
    if (keyAt > body.length) return undefined;
    const valueAt = keyAt + body.readUInt16BE(at + 3);
    const end = valueAt + body.readUInt32BE(at + 5);
    if (end > body.length) return undefined;
    ops.push({
      kind: body.readUInt8(at),
      number: body.readUInt16BE(at + 1),
      key: utf8At(body, keyAt, valueAt),
      value: body.subarray(valueAt, end),
    });
    at = end;
  }
  return { clientId: readUInt64(body, 0), lowestPending: readUInt64(body, 8), ops };
}

/** A result as received. */
export interface BinaryResult {
  readonly kind: number;
  readonly revision: number;
  /** Shares memory with the body. */
  readonly bytes: Buffer;
}

/** Undefined if the body is malformed. */
export function readResults(body: Buffer): readonly BinaryResult[] | undefined {
  const results: BinaryResult[] = [];
  let at = 0;
  while (at < body.length) {
    const start = at + RESULT_HEADER_BYTES;
    if (start > body.length) return undefined;
    const end = start + body.readUInt32BE(at + 9);
    if (end > body.length) return undefined;
    const revision = readUInt64(body, at + 1);
    const bytes = end === start ? EMPTY : body.subarray(start, end);
    results.push({ kind: body.readUInt8(at), revision, bytes });
    at = end;
  }
  return results;
}

const EMPTY = Buffer.alloc(0);

/** The bytes as text; undefined if they are not UTF-8. */
export function utf8At(bytes: Buffer, start: number, end: number): string | undefined {
  const text = bytes.toString('utf8', start, end);
  // Invalid UTF-8 decodes to U+FFFD, which is cheaper to find than checking all bytes. Valid text
  // may contain it as well.
  return text.includes('\ufffd') && !isUtf8(bytes.subarray(start, end)) ? undefined : text;
}

function readUInt64(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * UINT32_RANGE + bytes.readUInt32BE(at + 4);
}

/**
 * The binary form of `POST /pipeline`, sent as `application/octet-stream`. For small operations,
 * JSON would cost more than everything else.
 *
 * A request begins with the session of its writes: client id (8 bytes), lowest pending number (8).
 * Each operation has a kind (1), its number above the lowest pending one (2), the length of the key
 * (2), the length of the value (4), the key and the value. Each result has a kind (1), a revision
 * (8), a length (4) and that many bytes. Integers are big-endian, text is UTF-8.
 */

import { PIPELINE_OPS_MAX } from './limits.js';

/**
 * The kind of an operation. `json`: the value is the operation as in the JSON form, with its
 * session and without its key. An operation that has no key, such as a transaction, gives an empty
 * one.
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
const SCRATCH = new Uint8Array(256 * 1024);
const SCRATCH_VIEW = viewOf(SCRATCH);

const ENCODER = new TextEncoder();

/** Writes one body. Writers share scratch memory, so there must be no `await` before `end`. */
export class BinaryWriter {
  #bytes = SCRATCH;
  #view = SCRATCH_VIEW;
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
    this.#view.setUint16(start + 1, number);
    this.#view.setUint16(start + 3, keyBytes);
    this.#view.setUint32(start + 5, valueBytes);
    this.#end = start + OP_HEADER_BYTES + keyBytes + valueBytes;
  }

  result(kind: ResultKind, revision: number, value: string | Uint8Array): void {
    const start = this.#end;
    this.#ensureCapacity(RESULT_HEADER_BYTES + bytesMaxOf(value));
    const valueBytes = this.#write(value, start + RESULT_HEADER_BYTES);
    this.#bytes[start] = kind;
    this.#writeUInt64(revision, start + 1);
    this.#view.setUint32(start + 9, valueBytes);
    this.#end = start + RESULT_HEADER_BYTES + valueBytes;
  }

  /** Returns the body, which lies at the start of its `buffer`. */
  end(): Uint8Array {
    return this.#bytes === SCRATCH ? SCRATCH.slice(0, this.#end) : this.#bytes.subarray(0, this.#end);
  }

  #writeUInt64(value: number, at: number): void {
    this.#view.setUint32(at, Math.floor(value / UINT32_RANGE));
    this.#view.setUint32(at + 4, value % UINT32_RANGE);
  }

  #write(value: string | Uint8Array, at: number): number {
    if (value.length === 0) return 0;
    if (typeof value === 'string') return ENCODER.encodeInto(value, this.#bytes.subarray(at)).written;
    this.#bytes.set(value, at);
    return value.length;
  }

  #ensureCapacity(bytes: number): void {
    if (this.#end + bytes <= this.#bytes.length) return;
    const larger = new Uint8Array(2 * (this.#end + bytes));
    larger.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = larger;
    this.#view = viewOf(larger);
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
  const view = viewOf(body);
  return { clientId: readUInt64(view, 0), lowestPending: readUInt64(view, 8), ops };
}

/** A result as received. */
export interface BinaryResult {
  readonly kind: number;
  readonly revision: number;
  /** Shares memory with the body. */
  readonly bytes: Uint8Array;
}

/** Undefined if the body is malformed. */
export function readResults(body: Uint8Array): readonly BinaryResult[] | undefined {
  const view = viewOf(body);
  const results: BinaryResult[] = [];
  let at = 0;
  while (at < body.length) {
    const start = at + RESULT_HEADER_BYTES;
    if (start > body.length) return undefined;
    const end = start + view.getUint32(at + 9);
    if (end > body.length) return undefined;
    const revision = readUInt64(view, at + 1);
    const bytes = end === start ? EMPTY : body.subarray(start, end);
    results.push({ kind: view.getUint8(at), revision, bytes });
    at = end;
  }
  return results;
}

const EMPTY = new Uint8Array();

/** The bytes as text; undefined if they are not UTF-8. */
export function utf8At(bytes: Buffer, start: number, end: number): string | undefined {
  const text = bytes.toString('utf8', start, end);
  // Invalid UTF-8 decodes to U+FFFD, which is cheaper to find than checking all bytes. Valid text
  // may contain it as well.
  return text.includes('\ufffd') && !isUtf8(bytes.subarray(start, end)) ? undefined : text;
}

/** Not that of `node:buffer`, since browsers load this file. */
function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

function viewOf({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

function readUInt64(view: DataView, at: number): number {
  return view.getUint32(at) * UINT32_RANGE + view.getUint32(at + 4);
}

/** Messages as Protocol Buffers. protobufjs generates the code for each when it is first needed. */

import protobuf from 'protobufjs/light.js';
import { ENUMS, LISTS, MESSAGES, fieldsOf, isMessage, type InPieces, type MessageName } from './messages.js';

// Without `Long`, integers are decoded as numbers instead of objects.
Reflect.deleteProperty(protobuf.util, 'Long');
protobuf.configure();

// For a field of a scalar type, the generated code calls the method of that name.
for (const table of [protobuf.types.basic, protobuf.types.long, protobuf.types.defaults])
  Object.assign(table, { id64: table.int64 });

class Reader extends protobuf.BufferReader {
  id64(): number | bigint {
    const start = this.pos;
    const rounded = Number(this.int64());
    if (Number.isSafeInteger(rounded)) return rounded;
    const groups = this.buf.subarray(start, this.pos);
    const bits = groups.reduceRight((high, byte) => (high << 7n) | BigInt(byte & 0x7f), 0n);
    return BigInt.asIntN(64, bits);
  }
}

/** A message can hold millions of fields, which take seconds to decode. */
export interface FieldLimit {
  /** At every depth together. */
  readonly fieldsMax: number;
  readonly createError: () => Error;
}

class BoundedReader extends Reader {
  readonly #limit: FieldLimit;
  fieldCount = 0;

  constructor(bytes: Buffer, limit: FieldLimit) {
    super(bytes);
    this.#limit = limit;
  }

  override tag(): number {
    this.fieldCount += 1;
    if (this.fieldCount <= this.#limit.fieldsMax) return super.tag();
    throw this.#limit.createError();
  }
}

class Writer extends protobuf.BufferWriter {
  id64(id: number | bigint): protobuf.Writer {
    return this.int64(typeof id === 'number' ? id : toLong(id));
  }
}

/** The form in which any field of 64 bits is encoded exactly. */
export function toLong(integer: bigint): protobuf.Long {
  const [low, high] = [Number(BigInt.asIntN(32, integer)), Number(BigInt.asIntN(32, integer >> 32n))];
  return { low, high, unsigned: false };
}

const root = new protobuf.Root();
const types = new Map<MessageName, protobuf.Type>();
for (const [name, values] of Object.entries(ENUMS)) root.add(new protobuf.Enum(name, values));
for (const name of Object.keys(MESSAGES).filter(isMessage)) {
  const type = new protobuf.Type(name);
  for (const { name: field, id, type: of, isRepeated } of fieldsOf(name))
    type.add(new protobuf.Field(field, id, of, isRepeated ? 'repeated' : undefined));
  root.add(type);
  types.set(name, type);
}
for (const name of Object.keys(LISTS).filter(isMessage)) appendPieces(typeOf(name));

/** Extends the generated encoder, so that a message may have pieces inside a transaction too. */
function appendPieces(type: protobuf.Type): void {
  const encodeFields = type.setup().encode.bind(type);
  type.encode = (message: InPieces, given) => {
    const writer = encodeFields(message, given);
    for (const piece of message.pieces ?? []) writer.raw(piece);
    return writer;
  };
}

function typeOf(name: MessageName): protobuf.Type {
  return types.get(name) ?? root.lookupType(name);
}

/** A new writer would copy a message each time that it doubles its buffer, so one is kept. */
let spareWriter: Writer | undefined;
const SPARE_BYTES_MAX = 2 * 1024 * 1024;

/** @param message a `Message` of this name */
export function encode(name: MessageName, message: object): Uint8Array {
  const writer = spareWriter ?? new Writer();
  // If encoding throws, the writer is left in the middle of a message.
  spareWriter = undefined;
  const bytes = typeOf(name).encode(message, writer).finish();
  writer.reset();
  if (bytes.length <= SPARE_BYTES_MAX) spareWriter = writer;
  return bytes;
}

/** Like `encode`, but leaves the pieces of the message as they are, instead of copying them. */
export function encodeInPieces(name: MessageName, message: object & InPieces): readonly Uint8Array[] {
  const { pieces } = message;
  if (pieces === undefined) return [encode(name, message)];
  return [encode(name, { ...message, pieces: undefined }), ...pieces];
}

/** Returns a `Received`, which shares memory with `bytes`. Throws if they are invalid. */
export function decode(name: MessageName, bytes: Uint8Array, limit?: FieldLimit): object {
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return typeOf(name).decode(limit === undefined ? new Reader(buffer) : new BoundedReader(buffer, limit));
}

/**
 * protobufjs does not promise what this file relies on, so package.json names its exact version. An
 * application can override that, and a node must not lose the limit on fields unnoticed.
 *
 * @throws if an addition of this file has no effect
 */
export function checkProtobuf(): void {
  try {
    tryAdditions();
  } catch (cause) {
    const remedy = "install the version listed in quorumkv's package.json, without an override";
    throw new Error(`the etcd API can't use this version of protobufjs: ${remedy}`, { cause });
  }
}

function tryAdditions(): void {
  const lease = { ID: 2n ** 62n + 1n, TTL: 2 ** 40 };
  const limit = { fieldsMax: Infinity, createError: () => new Error('too many fields') };
  const reader = new BoundedReader(Buffer.from(encode('LeaseGrantRequest', lease)), limit);
  const { ID, TTL } = typeOf('LeaseGrantRequest').decode(reader) as { ID?: unknown; TTL?: unknown };
  if (ID !== lease.ID || TTL !== lease.TTL) throw new Error('protobufjs decodes integers differently');
  if (reader.fieldCount === 0) throw new Error("protobufjs does not count a message's fields");
  const wrap = (range: object) => encode('TxnResponse', { responses: [{ response_range: range }] });
  const pieces = [encode('RangeResponse', { count: 1 })];
  if (Buffer.compare(wrap({ pieces }), wrap({ count: 1 })) !== 0)
    throw new Error('protobufjs omits the pre-encoded parts of a nested message');
}

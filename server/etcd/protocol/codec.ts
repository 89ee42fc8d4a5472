/**
 * Messages as Protocol Buffers, and in the JSON format of etcd's gateway: bytes in base64, 64-bit
 * integers as strings, field names as in the definition, defaults omitted. Input may also have
 * names in camelCase, integers as numbers, and unknown fields.
 *
 * protobufjs generates the code that encodes and decodes a message, when it is first needed.
 */

import protobuf from 'protobufjs/light.js';
import {
  ENUMS,
  LISTS,
  MESSAGES,
  fieldsOf,
  hasList,
  isEnum,
  isMessage,
  type FieldType,
  type InPieces,
  type MessageName,
} from './messages.js';
import { FIELDS_MAX, requestTooLarge, tooManyOperations } from './request-size.js';
import { EtcdError } from './status.js';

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

/** Counts fields at every depth: a message can hold millions, which take seconds to decode. */
class BoundedReader extends Reader {
  readonly #name: MessageName;
  #fieldCount = 0;

  constructor(name: MessageName, bytes: Buffer) {
    super(bytes);
    this.#name = name;
  }

  override tag(): number {
    this.#fieldCount += 1;
    if (this.#fieldCount <= FIELDS_MAX) return super.tag();
    throw this.#name === 'TxnRequest' ? tooManyOperations() : requestTooLarge();
  }
}

class Writer extends protobuf.BufferWriter {
  id64(id: number | bigint): protobuf.Writer {
    if (typeof id === 'number') return this.int64(id);
    const [low, high] = [Number(BigInt.asIntN(32, id)), Number(BigInt.asIntN(32, id >> 32n))];
    return this.int64({ low, high, unsigned: false });
  }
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

/**
 * Returns a `Received`, which shares memory with `bytes`. Throws if they are invalid, and an
 * `EtcdError` if a request has too many fields.
 */
export function decode(name: MessageName, bytes: Uint8Array): object {
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  // A field takes at least one byte.
  const isBounded = bytes.length > FIELDS_MAX && !name.endsWith('Response');
  return typeOf(name).decode(isBounded ? new BoundedReader(name, buffer) : new Reader(buffer));
}

type JsonObject = Readonly<Record<string, unknown>>;

export function toJson(name: MessageName, message: object & InPieces): JsonObject {
  const json: Record<string, unknown> = {};
  const isInPieces = hasList(name) && message.pieces !== undefined;
  const values: JsonObject = { ...(isInPieces ? decode(name, encode(name, message)) : message) };
  for (const { name: field, type } of fieldsOf(name)) {
    const value = values[field];
    if (isDefault(value)) continue;
    json[field] = Array.isArray(value)
      ? value.map((one) => fieldToJson(type, one))
      : fieldToJson(type, value);
  }
  return json;
}

function isDefault(value: unknown): boolean {
  const isEmpty = value instanceof Uint8Array || Array.isArray(value) ? value.length === 0 : false;
  return isEmpty || value === undefined || value === null || value === 0 || value === false || value === '';
}

function fieldToJson(type: string, value: unknown): unknown {
  if (isMessage(type)) return typeof value === 'object' && value !== null ? toJson(type, value) : {};
  if (isEnum(type)) return Object.entries(ENUMS[type]).find(([, number]) => number === value)?.[0] ?? value;
  if (value instanceof Uint8Array)
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
  return type.endsWith('64') ? String(value) : value;
}

/** Returns a `Received` of this name; throws an `EtcdError` that names the field. */
export function fromJson(name: MessageName, json: unknown): object {
  // Encoding and decoding it gives the same result as a gRPC request.
  return decode(name, encode(name, messageFromJson(name, json, name)));
}

function messageFromJson(name: MessageName, json: unknown, parent: string): JsonObject {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw badField(parent, 'an object');
  const given: JsonObject = { ...json };
  const message: Record<string, unknown> = {};
  for (const field of fieldsOf(name)) {
    const value = given[field.name] ?? given[camelCase(field.name)];
    if (value === undefined || value === null) continue;
    const path = `${parent}.${field.name}`;
    if (!field.isRepeated) message[field.name] = fieldFromJson(field, value, path);
    else if (Array.isArray(value)) message[field.name] = value.map((one) => fieldFromJson(field, one, path));
    else throw badField(path, 'an array');
  }
  return message;
}

function fieldFromJson({ type }: FieldType, value: unknown, path: string): unknown {
  if (isMessage(type)) return messageFromJson(type, value, path);
  if (isEnum(type)) {
    const values: Readonly<Record<string, number>> = ENUMS[type];
    const number = typeof value === 'string' && Object.hasOwn(values, value) ? values[value] : value;
    if (Object.values(values).some((known) => known === number)) return number;
    throw badField(path, `one of ${Object.keys(values).join(', ')}`);
  }
  switch (type) {
    case 'bytes':
      if (typeof value === 'string' && BASE64.test(value)) return Buffer.from(value, 'base64');
      throw badField(path, 'bytes in base64');
    case 'string':
      if (typeof value === 'string') return value;
      throw badField(path, 'a string');
    case 'bool':
      if (typeof value === 'boolean') return value;
      throw badField(path, 'true or false');
    default:
      if ((typeof value !== 'string' && typeof value !== 'number') || !/^-?\d{1,19}$/.test(String(value)))
        throw badField(path, 'a whole number, in a string');
      return type === 'id64' ? parseId(String(value), path) : Number(value);
  }
}

function parseId(digits: string, path: string): bigint {
  const id = BigInt(digits);
  if (id !== BigInt.asIntN(64, id)) throw badField(path, 'a signed integer of 64 bits');
  return id;
}

/** Accepts both the standard and the URL-safe alphabet. */
const BASE64 = /^[\w+/-]*={0,2}$/;

function camelCase(name: string): string {
  return name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function badField(path: string, what: string): EtcdError {
  return new EtcdError('INVALID_ARGUMENT', `${path} must be ${what}`);
}

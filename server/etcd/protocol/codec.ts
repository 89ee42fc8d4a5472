/**
 * Messages as Protocol Buffers, and in the JSON format of etcd's gateway: bytes in base64, 64-bit
 * integers as strings, field names as in the definition, defaults omitted. Input may also have
 * names in camelCase, integers as numbers, and unknown fields.
 */

import protobuf from 'protobufjs/light.js';
import {
  ENUMS,
  MESSAGES,
  fieldsOf,
  isEnum,
  isMessage,
  type FieldType,
  type MessageName,
} from './messages.js';
import { FIELDS_MAX, requestTooLarge, tooManyOperations } from './request-size.js';
import { EtcdError } from './status.js';

// Without `Long`, integers are decoded as numbers instead of objects.
Reflect.deleteProperty(protobuf.util, 'Long');
protobuf.configure();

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

function typeOf(name: MessageName): protobuf.Type {
  return types.get(name) ?? root.lookupType(name);
}

/** @param message a `Message` of this name */
export function encode(name: MessageName, message: object): Uint8Array {
  return typeOf(name).encode(message).finish();
}

/**
 * Returns a `Received`, which shares memory with `bytes`. Throws if they are invalid, and an
 * `EtcdError` if they have too many fields.
 */
export function decode(name: MessageName, bytes: Uint8Array): object {
  // A field takes at least one byte.
  return typeOf(name).decode(bytes.length > FIELDS_MAX ? boundedReader(name, bytes) : bytes);
}

/** Counts fields at every depth: a message can hold millions, which take seconds to decode. */
function boundedReader(name: MessageName, bytes: Uint8Array): protobuf.Reader {
  const reader = protobuf.Reader.create(bytes);
  const readTag = reader.tag.bind(reader);
  let fields = 0;
  reader.tag = () => {
    fields += 1;
    if (fields > FIELDS_MAX) throw name === 'TxnRequest' ? tooManyOperations() : requestTooLarge();
    return readTag();
  };
  return reader;
}

type JsonObject = Readonly<Record<string, unknown>>;

export function toJson(name: MessageName, message: object): JsonObject {
  const json: Record<string, unknown> = {};
  const values: JsonObject = { ...message };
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
  return type === 'int64' || type === 'uint64' ? String(value) : value;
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
      if (/^-?\d{1,19}$/.test(String(value)) && typeof value !== 'object') return Number(value);
      throw badField(path, 'a whole number, in a string');
  }
}

/** Accepts both the standard and the URL-safe alphabet. */
const BASE64 = /^[\w+/-]*={0,2}$/;

function camelCase(name: string): string {
  return name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function badField(path: string, what: string): EtcdError {
  return new EtcdError('INVALID_ARGUMENT', `${path} must be ${what}`);
}

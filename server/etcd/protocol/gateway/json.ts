/**
 * Messages in the JSON format of etcd's gateway: bytes in base64, 64-bit integers as strings, field
 * names as in the definition, defaults omitted. Input may have every spelling that the JSON mapping
 * of Protocol Buffers allows. As in etcd, unknown fields and unknown names of enums are ignored.
 */

import { quoteLongNumbers } from '../../../../api/json/scan.js';
import { decode, encode, toLong } from '../../../../api/etcd/codec.js';
import {
  ENUMS,
  fieldsOf,
  hasList,
  isEnum,
  isMessage,
  type FieldType,
  type InPieces,
  type MessageName,
} from '../../../../api/etcd/messages.js';
import { parseJsonObject } from '../../../http/body.js';
import { decodeBounded } from '../request-size.js';
import { EtcdError } from '../status.js';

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

/** As `fromJson`, for the text of a request. A blank one is a request without fields. */
export function parseRequest(name: MessageName, body: Buffer): object {
  // No byte of a longer character looks like a quote or a digit.
  const text = body.toString('latin1');
  if (/^[ \t\r\n]*$/.test(text)) return fromJson(name, {});
  const json = parseJsonObject(body);
  const exact = quoteLongNumbers(text);
  return fromJson(name, exact.length === text.length ? json : parseJsonObject(Buffer.from(exact, 'latin1')));
}

/** Returns a `Received` of this name; throws an `EtcdError` that names the field. */
export function fromJson(name: MessageName, json: unknown): object {
  // Encoding and decoding it gives the same result as a gRPC request.
  return decodeBounded(name, encode(name, messageFromJson(name, json, name)));
}

function messageFromJson(name: MessageName, json: unknown, parent: string): JsonObject {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw badField(parent, 'an object');
  const given: JsonObject = { ...json };
  const message: Record<string, unknown> = {};
  for (const field of fieldsOf(name)) {
    const path = `${parent}.${field.name}`;
    const alias = camelCase(field.name);
    if (alias !== field.name && field.name in given && alias in given)
      throw badField(path, 'given only once');
    const value = given[field.name] ?? given[alias];
    if (value === undefined || value === null) continue;
    if (!field.isRepeated) message[field.name] = fieldFromJson(field, value, path);
    else if (Array.isArray(value))
      message[field.name] = value.flatMap((one) => fieldFromJson(field, one, path) ?? []);
    else throw badField(path, 'an array');
  }
  return message;
}

/** Undefined if the value is to be ignored. */
function fieldFromJson({ type }: FieldType, value: unknown, path: string): unknown {
  if (isMessage(type)) return messageFromJson(type, value, path);
  if (isEnum(type)) {
    const values: Readonly<Record<string, number>> = ENUMS[type];
    if (typeof value === 'string') return Object.hasOwn(values, value) ? values[value] : undefined;
    if (typeof value === 'number' && value === (value | 0)) return value;
    throw badField(path, `one of ${Object.keys(values).join(', ')}`);
  }
  switch (type) {
    case 'bytes':
      if (typeof value === 'string' && isBase64(value)) return Buffer.from(value, 'base64');
      throw badField(path, 'bytes in base64');
    case 'string':
      if (typeof value === 'string') return value;
      throw badField(path, 'a string');
    case 'bool':
      if (typeof value === 'boolean') return value;
      throw badField(path, 'true or false');
    default:
      return integerFromJson(type, value, path);
  }
}

function integerFromJson(type: string, value: unknown, path: string): unknown {
  const integer =
    typeof value === 'string' || typeof value === 'number' ? parseInteger(String(value)) : undefined;
  if (integer === undefined) throw badField(path, 'a whole number');
  const isSigned = !type.startsWith('u');
  if (integer !== (isSigned ? BigInt.asIntN(64, integer) : BigInt.asUintN(64, integer)))
    throw badField(path, `${isSigned ? 'a signed' : 'an unsigned'} integer of 64 bits`);
  return type === 'id64' ? integer : toLong(integer);
}

/** The lengths keep the arithmetic cheap, and are far above those of any integer of 64 bits. */
const NUMBER = /^(-?\d{1,99})(?:\.(\d{1,99}))?(?:[eE]([+-]?\d{1,3}))?$/;

/** Reads `10`, `10.0` and `1e1`; undefined if the text is no whole number. */
function parseInteger(text: string): bigint | undefined {
  const [, whole, fraction = '', exponent = '0'] = NUMBER.exec(text) ?? [];
  if (whole === undefined) return undefined;
  const digits = BigInt(whole + fraction);
  const shift = BigInt(Number(exponent) - fraction.length);
  if (shift >= 0n) return digits * 10n ** shift;
  return digits % 10n ** -shift === 0n ? digits / 10n ** -shift : undefined;
}

/** In the standard or the URL-safe alphabet, and with the line breaks of the program `base64`. */
function isBase64(text: string): boolean {
  const [, digits] = /^([\w+/-]*)={0,2}$/.exec(text.replace(/[\r\n]/g, '')) ?? [];
  // One digit is less than a byte.
  return digits !== undefined && digits.length % 4 !== 1;
}

function camelCase(name: string): string {
  return name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function badField(path: string, what: string): EtcdError {
  return new EtcdError('INVALID_ARGUMENT', `${path} must be ${what}`);
}
